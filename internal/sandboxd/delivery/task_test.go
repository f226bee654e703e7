package delivery

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/sandboxd/forge"
)

func TestUnverifiedWritersAreNamed(t *testing.T) {
	thread := &forge.Thread{URL: "https://issue", Posts: []forge.Post{{Author: "eve"}}, Unverified: []string{"ben", "eve"}}
	notices := strings.Join(threadNotices(thread), "; ")
	wantText(t, notices, "may only have read access: ben, eve")
	wantText(t, notices, "read:organization")
	_, source := describe(thread)
	wantText(t, strings.Join(source.Unverified, ", "), "ben, eve")
}
