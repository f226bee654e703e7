package team

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/policy"
)

// A change of the starter needs an entry in ruleUpdates, or setup takes published rules for edits.
func TestReleasedStarterIsUnchanged(t *testing.T) {
	const want = "11143f486fa79843fdf62d0f4988cd7702453b482799441e0f0a76dae1c4ea7b"
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(releasedStarter().Soft))); got != want {
		t.Errorf("got the digest %s, want that of release 0.6", got)
	}
}

func TestOnlyUneditedRulesAreUpdated(t *testing.T) {
	published, first, err := share(&policy.Source{Hard: authz.DefaultHard}, nil)
	if err != nil {
		t.Fatal(err)
	}
	soft := strings.Replace(first.adaptToRuns(published.Soft, false), `"go vet",`, `"go vet", "bazel test",`, 1)
	s := new(sharing)
	updated := s.updateRules(soft)
	if want := []string{"infrastructure-and-data", "local-loss", "destructive-git", "publishing", pushRule}; !slices.Equal(s.updated, want) {
		t.Errorf("got updates of %q, want %q", s.updated, want)
	}
	if len(s.kept) != 1 || !strings.Contains(s.kept[0], "unlisted-command was edited") || !strings.Contains(updated, `"bazel test"`) {
		t.Errorf("got %q, want the edit to stay and be named", s.kept)
	}
	if again := new(sharing).updateRules(updated); again != updated {
		t.Error("a second update changed the rules again")
	}
}

func TestUpdateChangesTheReasonsOfUneditedRules(t *testing.T) {
	published, first := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	list := splitRules(new(sharing).updateRules(first.adaptToRuns(published.Soft, false)))
	for _, u := range ruleUpdates {
		if i := list.index(u.id); u.effect == "" {
			list[i] = u.released(list[i])
		}
	}
	released := list.String()
	for _, c := range []struct {
		soft string
		want []string
	}{
		{released, []string{"destructive-git", "publishing", pushRule}},
		{edited(t, released, `"git-delete-remote", `, ""), []string{"publishing", pushRule}},
	} {
		s := new(sharing)
		updated := s.updateRules(c.soft)
		if !slices.Equal(s.updated, c.want) || len(s.kept) > 0 {
			t.Errorf("got updates of %q and the notes %q, want only updates of %q", s.updated, s.kept, c.want)
		}
		if !strings.Contains(updated, "makes code public") {
			t.Errorf("got the rules\n%s\nwant the new reason", updated)
		}
		again := new(sharing)
		if again.updateRules(updated) != updated || len(again.updated)+len(again.kept) > 0 {
			t.Errorf("a second run updated %q, with the notes %q", again.updated, again.kept)
		}
	}
}

func TestUpdateExplainsWhyAPushWithACredentialWaits(t *testing.T) {
	published, first := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	s := new(sharing)
	list := splitRules(s.updateRules(first.adaptToRuns(published.Soft, true)))
	got := list[list.index(pushRule)].text
	if !slices.Contains(s.updated, pushRule) || !strings.Contains(got, "may publish a credential") || strings.Contains(got, callerteam.EnforceCondition) {
		t.Errorf("got updates of %q and the rule\n%s\nwant the new reason for every team", s.updated, got)
	}
}
