package delivery

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/forge"
)

func TestRecordHasCaveatsAndNoConfidentialTitle(t *testing.T) {
	thread := &forge.Thread{Title: "Login bypass", Confidential: true, Unverified: []string{"rita"}, Posts: []forge.Post{{Author: "wendy"}, {Author: "rita"}}}
	text, source := describe(thread)
	if !strings.Contains(text, thread.Title) {
		t.Errorf("the agent gets %q, want the title", text)
	}
	if !strings.HasPrefix(source.Title, "Confidential issue") {
		t.Errorf("the record has the title %q, want a warning", source.Title)
	}
	if got, want := strings.Join(source.MarkedAuthors(), ", "), "wendy, rita (write access not verified)"; got != want {
		t.Errorf("got the authors %q, want %q", got, want)
	}
}

func TestUnverifiedWritersAreNamed(t *testing.T) {
	thread := &forge.Thread{URL: "https://issue", Posts: []forge.Post{{Author: "eve"}}, Unverified: []string{"ben", "eve"}}
	notices := strings.Join(threadNotices(thread), "; ")
	wantText(t, notices, "may only have read access: ben, eve")
	wantText(t, notices, "read:organization")
	_, source := describe(thread)
	wantText(t, strings.Join(source.Unverified, ", "), "ben, eve")
}
