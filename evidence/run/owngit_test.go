package run

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/runspec"
)

func TestSplitCommandsFoldsOnlyOwnGit(t *testing.T) {
	command := func(line string) *Action {
		return &Action{Decision: Allowed, Outcome: Executed, Arguments: must(json.Marshal(runspec.Command{Argv: strings.Fields(line)}))}
	}
	clone := command("git clone -- https://git.test/app app")
	program := command("claude -p fix")
	own := command("git rev-list -1 --max-age=5 HEAD")
	approved := command("git lfs pull")
	approved.Decision = Approved
	failed := command("git lfs pull")
	failed.Outcome = Failed
	erased := &Action{Decision: Allowed}
	for name, c := range map[string]struct{ commands, want []*Action }{
		"a run with --repo":  {[]*Action{clone, program, own}, []*Action{clone, own}},
		"without a clone":    {[]*Action{program, own}, nil},
		"git as the program": {[]*Action{clone, command("git lfs pull")}, nil},
		"somebody's git":     {[]*Action{clone, program, command("git push --force"), command("git status"), command("git")}, []*Action{clone}},
		"a second clone":     {[]*Action{clone, program, command("git clone -- https://other.test/x x")}, []*Action{clone}},
		"not routine":        {[]*Action{clone, approved, failed, erased}, []*Action{clone}},
	} {
		got := SplitCommands(c.commands)
		if !slices.Equal(got.OwnGit, c.want) {
			t.Errorf("%s: got %d folded commands, want %d", name, len(got.OwnGit), len(c.want))
		}
		if len(got.Shown)+len(got.OwnGit) != len(c.commands) {
			t.Errorf("%s: a command is missing", name)
		}
	}
}
