package sandbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/run"
	"github.com/creto-systems/creto/sandbox/runspec"
)

var errRunEnded = errors.New("the run ended while this command could not reach it")

// show prints an event of the run.
func (r *agentRun) show(e run.Event) {
	switch {
	case e.Urgent:
		fmt.Fprint(r.env.Err, notice(e.Text, cmdenv.IsTerminal(r.env.Err), r.isFullScreen()))
	case e.Err != nil:
		r.env.Infof("%s: %s", oneLine(e.Text), cmdenv.Explain(e.Err).Text())
	default:
		r.env.Infof("%s", oneLine(e.Text))
	}
	if e.Started != 0 {
		r.started(e.Started)
	}
}

// isFullScreen reports whether the program draws on the terminal and keeps track of the cursor.
func (r *agentRun) isFullScreen() bool {
	return r.Options.HookClient != "" && r.Command.Terminal != nil && !r.Prints()
}

// notice formats a line for an output that the program also writes to.
func notice(line string, terminal, fullScreen bool) string {
	const saveCursor, restoreCursor, topLeft, eraseRest = "\x1b7", "\x1b8", "\x1b[H", "\x1b[K"
	line = oneLine(line)
	switch {
	case !terminal:
		return line + "\n"
	case fullScreen: // the space keeps a link at the right margin from losing its last character
		return saveCursor + topLeft + line + " " + eraseRest + restoreCursor
	}
	return "\r\n" + line + " " + eraseRest + "\r\n" // it can be in raw mode, and in the middle of a line
}

// explain gives a failure of the run its exit code and hints.
func (r *agentRun) explain(ctx context.Context, err error) error {
	switch e := err.(type) {
	case run.ExitError:
		return exitWith(ctx, int(e), nil)
	case *run.SetupError:
		return exit.LocalError(errors.New(oneLine(e.Error())), e.Hints...)
	case run.UndeliveredError:
		return &exit.Failure{Code: exit.Undelivered, Err: errors.New(oneLine(e.Error()))}
	case *run.GoneError:
		return r.explainGone(e)
	}
	if errors.Is(err, run.ErrStopped) {
		return &exit.Failure{Code: exit.Refused, Err: err}
	}
	return exitWith(ctx, 0, err)
}

// explainGone says where the work is.
func (r *agentRun) explainGone(gone *run.GoneError) error {
	failure := &exit.Failure{Code: exit.Refused, Err: errRunEnded}
	switch {
	case gone.Record.GetStoppedBy() != "":
		failure.Err = fmt.Errorf("%w: %s stopped it", errRunEnded, oneLine(gone.Record.GetStoppedBy()))
	case gone.Ended:
	case gone.TokenFailure != nil:
		failure = cmdenv.Explain(gone.TokenFailure)
	default:
		failure.Err = gone
	}
	switch branches := gone.Record.GetBranches(); {
	case !r.Delivers():
	case len(branches) > 0:
		failure.Hints = append(failure.Hints, "its work is on "+oneLine(strings.Join(branches, ", ")))
	case gone.Ended || gone.TokenFailure == nil:
		failure.Hints = append(failure.Hints, "`creto sandbox runs` shows the run's branch, if the node has pushed its work")
	}
	failure.Hints = append(failure.Hints, cmdenv.Map(gone.Record.GetUndelivered(), oneLine)...)
	return failure
}

// reportWork says how to get the work that the git host lacks. It returns an error if some is lost.
// record is nil if its end is unknown.
func (r *agentRun) reportWork(record *cretov1.Run, id uint64) error {
	work := record.GetSavedWork()
	fetch := "its owner or starter can get it with: " + fetchCommand(id, r.env.Settings.Agent)
	switch until := time.Unix(0, work.GetExpiresNs()).Local().Format(time.DateOnly); {
	case !r.outcome.ProgramStarted:
		return nil
	case record == nil:
		r.env.Infof("creto: the node saves any work that is not pushed; %s", fetch)
	case work.GetFinal() && !work.GetIncomplete():
		r.env.Infof("creto: work that is not pushed is saved until %s; %s", until, fetch)
	case work.GetFinal():
		r.env.Infof("warning: only a part of the work that is not pushed is saved, until %s; %s", until, fetch)
	case work != nil:
		at := time.Unix(0, work.GetSavedNs()).Local().Format("15:04:05 MST")
		r.env.Infof("warning: the work up to %s is saved until %s; %s", at, until, fetch)
	}
	if strings.Contains(r.outcome.Sandbox.GetReason(), runspec.Unsaved) && !r.outcome.Downloaded {
		return &exit.Failure{Code: exit.Undelivered, Err: errors.New(runspec.Unsaved), Hints: []string{"the log of its sandbox node has the cause"}}
	}
	return nil
}

// oneLine keeps text from the sandbox or the git host from adding lines that look like creto's.
func oneLine(text string) string { return cmdenv.Visible(strings.Join(strings.Fields(text), " ")) }

// summarize prints the branch, the pull request and the cost.
func (r *agentRun) summarize(usage *cretov1.SandboxRun) error {
	cost := unresolved.Qualify(usage.GetCost(), usage.GetUnresolvedCost())
	if usage.GetBudget() != "" {
		cost += ", of a budget of " + usage.GetBudget()
	} else if usage.GetModelCalls() == 0 {
		cost = ""
	}
	for _, line := range [][2]string{{"branch", r.outcome.Delivered.GetBranch()}, {"pull request", r.outcome.Delivered.GetPullRequest()}, {"model calls", cost}} {
		if line[1] != "" {
			r.env.Infof("creto: %s: %s", line[0], oneLine(line[1]))
		}
	}
	if r.result == nil {
		return nil
	}
	r.result.Branch, r.result.PullRequest = r.outcome.Delivered.GetBranch(), r.outcome.Delivered.GetPullRequest()
	r.result.WorkSaved = r.outcome.Record.GetSavedWork() != nil
	return r.env.PrintObject(*r.result)
}
