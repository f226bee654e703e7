package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

// fetchedView is a run's saved work on this machine.
type fetchedView struct {
	Directory string         `json:"directory"`
	Saved     cmdenv.Instant `json:"saved"`
	Final     bool           `json:"final"` // it was saved at the run's end
	Problems  []string       `json:"problems,omitempty"`
}

func (v fetchedView) QuietID() string { return v.Directory }

func newFetchCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "fetch ID [DIR]", Short: "Fetch the saved work of a run",
		Long: `Fetch the commits and files of a run that its git host lacks, and print the commands that restore them.
The servers keep them for a week, however the run has ended. Only the run's owner and the starter of its
CI job can fetch them. DIR must be new or empty. The default is a new directory in ~/.local/state/creto/runs.`,
		Example: "  creto sandbox fetch 120",
		Args:    argsBetween(1, "ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			dir := optionalArg(args, 1, "")
			if dir != "" {
				if err := checkEmptyDir(dir); err != nil {
					return exit.LocalError(err, "choose a new or empty directory whose parent exists")
				}
			}
			return asAgent(c.Context(), env, func(a *agentClient) error { return fetchWork(c.Context(), a, id, dir) })
		},
	}
}

// fetchCommand returns the command that fetches a run's work with the token that started it. agent is
// that of --agent, or nil.
func fetchCommand(id uint64, agent *agents.Profile) string {
	command := fmt.Sprint("creto sandbox fetch ", id)
	if agent != nil {
		command += " --agent " + shellword.Quote(agent.Name)
	}
	return command
}

func fetchWork(ctx context.Context, a *agentClient, id uint64, dir string) (err error) {
	file, err := os.CreateTemp("", "creto-work-")
	if err != nil {
		return exit.LocalError(err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	var work *cretov1.SavedWork
	read := func(req *cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error) {
		return cretov1.NewRunServiceClient(a.conn).ReadRunWork(ctx, req)
	}
	for part, err := range savedwork.Parts(a.tenant, id, read) {
		if err != nil {
			return err
		}
		if _, err := file.Write(part.GetData()); err != nil {
			return exit.LocalError(err)
		}
		work = part.GetWork()
	}
	if dir, err = makeWorkDir(a.env, id, dir); err != nil {
		return exit.LocalError(err)
	}
	manifest, err := savedwork.Unpack(file, int64(work.GetSizeBytes()), dir)
	if err != nil {
		return exit.LocalError(fmt.Errorf("unpack the saved work in %s: %w", dir, err))
	}
	if !work.GetFinal() {
		a.env.Infof("warning: this is the run's work at %s, before its end", time.Unix(0, work.GetSavedNs()).Local().Format("15:04:05 MST"))
	}
	problems := cmdenv.Map(manifest.Problems, oneLine)
	for _, problem := range problems {
		a.env.Infof("warning: %s", problem)
	}
	if a.env.Settings.Output != "table" {
		return a.env.PrintObject(fetchedView{dir, cmdenv.InstantNs(work.GetSavedNs()), work.GetFinal(), problems})
	}
	describeWork(a.env.Out, dir, manifest, id)
	return nil
}

// makeWorkDir returns an absolute path. Its default avoids the current directory, which can be a checkout.
func makeWorkDir(env *cmdenv.Env, id uint64, dir string) (string, error) {
	if dir != "" {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
			return "", err
		}
		return filepath.Abs(dir)
	}
	name := fmt.Sprintf("run-%d-", id)
	if state := cmdenv.StateDir(env.Getenv); state != "" {
		parent := filepath.Join(state, "creto", "runs")
		_ = os.MkdirAll(parent, 0o700) // the next call fails too
		if dir, err := os.MkdirTemp(parent, name); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", "creto-"+name)
}

// describeWork prints the commands that restore the work.
func describeWork(w io.Writer, dir string, m savedwork.Manifest, id uint64) {
	remote := fmt.Sprintf("run-%d/", id)
	quote := func(name string) string { return shellword.Quote(filepath.Join(dir, name)) }
	fmt.Fprintf(w, "The work of run %d is in %s. It is untrusted, so review it before you run or push it.\n", id, dir)
	for _, b := range m.Bundles {
		clone := "an up-to-date clone"
		if b.File != savedwork.MainBundle {
			clone = "the repository that was in " + oneLine(b.Repository)
		}
		fmt.Fprintf(w, "To get %s, run this in %s:\n", firstNames(remote, b.Refs), clone)
		fmt.Fprintf(w, "  git fetch %s '%s:refs/remotes/%s*'\n", quote(b.File), savedwork.Refspec, remote)
		if m.LFSObjects > 0 { // the checkout needs them
			fmt.Fprintf(w, "  cp -R %s \"$(git rev-parse --git-common-dir)\"\n", quote(savedwork.LFSDir))
		}
		fmt.Fprintf(w, "  git switch --no-track --create run-%d %s\n", id, oneLine(shellword.Quote(remote+b.Checkout)))
	}
	if m.Files > 0 {
		fmt.Fprintf(w, "The new and changed files are in %s.\n", quote(savedwork.FilesDir))
	}
	if len(m.Deleted) > 0 {
		fmt.Fprintf(w, "The run deleted %s.\n", firstNames("", m.Deleted))
	}
}

// firstNames lists a few names from the sandbox, each with a prefix.
func firstNames(prefix string, names []string) string {
	const maxShown = 5
	text := prefix + strings.Join(names[:min(len(names), maxShown)], ", "+prefix)
	if len(names) > maxShown {
		text += fmt.Sprintf(" and %d more", len(names)-maxShown)
	}
	return oneLine(text)
}
