package sandbox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/sandbox/run"
)

// maxShownCommand is how many characters of the command approvers get.
const maxShownCommand = 1000

var taskFlags = []string{"issue", "branch", "review", "base", "pull-request", "public-answer", "wait"}

// branchSyntax refuses what git does, as far as a name could be taken for an option or a revision.
var branchSyntax = regexp.MustCompile(`^[^-\x00-\x20~^:?*[\\][^\x00-\x20~^:?*[\\]{0,200}$`)

func addTaskFlags(f *pflag.FlagSet, t *run.Task) {
	f.Uint32Var(&t.Issue, "issue", 0, "give the agent this issue of --repo, by its number")
	f.StringVar(&t.Branch, "branch", "", "continue this branch of --repo, and give the agent its review comments; implies --wait")
	f.Uint32Var(&t.Review, "review", 0, "continue this pull request of --repo, by its number, with its issue and open comments; implies --wait")
	f.StringVar(&t.Base, "base", "", "start from this branch of --repo, and open the pull request against it (default: the default branch)")
	f.BoolVar(&t.PublicAnswer, "public-answer", false, "post the agent's answer on the pull request also if the repository is public or internal")
	f.BoolVar(&t.PullRequest, "pull-request", false, "open a draft pull request for the run's commits; implies --wait")
	f.BoolVar(&t.Wait, "wait", false, "wait for a free place; with --repo, push the work to a branch at the end, and wait for pushes that need approval")
}

func parseTask(f *pflag.FlagSet, t *run.Task, repo string, args []string) error {
	for _, name := range taskFlags {
		if f.Changed(name) && repo == "" && name != "wait" {
			return exit.UsageError(fmt.Errorf("--%s requires --repo", name))
		}
	}
	if f.Changed("issue") && t.Issue == 0 {
		return exit.UsageError(errors.New("--issue must be the number of an issue"))
	}
	if f.Changed("review") && t.Review == 0 {
		return exit.UsageError(errors.New("--review must be the number of a pull request"))
	}
	for _, name := range []string{"branch", "base"} {
		if value := f.Lookup(name).Value.String(); f.Changed(name) && (!branchSyntax.MatchString(value) || strings.Contains(value, "..")) {
			return exit.UsageError(fmt.Errorf("--%s %q is not the name of a branch", name, value))
		}
	}
	if (t.Base != "" || t.PublicAnswer) && !t.Waits() {
		return exit.UsageError(errors.New("--base and --public-answer require --pull-request, --review, --branch or --wait"))
	}
	t.Command = fmt.Sprintf("%.*s", maxShownCommand, strings.Join(cmdenv.Map(args, shellword.Quote), " "))
	return nil
}
