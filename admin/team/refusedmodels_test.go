package team

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/policy"
)

func TestRefusedModels(t *testing.T) {
	parent, child, other := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	names := []string{"claude-haiku", "claude-opus", "claude-opus-20260101", "gpt-5"}
	hard := policy.ForbidModels(Models.rules(map[nhi.ID]string{parent: "claude-*"}).String(), child, []string{"claude-opus"}, names)
	for _, tt := range []struct {
		accounts []nhi.ID
		want     []string
	}{{[]nhi.ID{other}, nil}, {[]nhi.ID{parent}, names[3:]}, {[]nhi.ID{child, parent}, names[1:]}} {
		if got := RefusedModels(hard, tt.accounts, names); !slices.Equal(got, tt.want) {
			t.Errorf("%v: got %q, want %q", tt.accounts, got, tt.want)
		}
	}
}
