package team

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/oversight/policy"
	"github.com/creto-systems/creto/nhi/authz"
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
	if want := []string{"infrastructure-and-data", "local-loss"}; !slices.Equal(s.updated, want) {
		t.Errorf("got updates of %q, want %q", s.updated, want)
	}
	if len(s.kept) != 1 || !strings.Contains(s.kept[0], "unlisted-command was edited") || !strings.Contains(updated, `"bazel test"`) {
		t.Errorf("got %q, want the edit to stay and be named", s.kept)
	}
	if again := new(sharing).updateRules(updated); again != updated {
		t.Error("a second update changed the rules again")
	}
}
