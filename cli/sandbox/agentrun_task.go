package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/shellword"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	taskFile = guest.Home + "/task.md"
	// maxShownCommand is how many characters of the command approvers get.
	maxShownCommand = 1000
	// finishGrace is how long after the timeout the node pushes the work without this command.
	finishGrace = time.Minute
)

var taskFlags = []string{"issue", "branch", "review", "base", "pull-request", "public-answer", "wait"}

// branchSyntax refuses what git does, as far as a name could be taken for an option or a revision.
var branchSyntax = regexp.MustCompile(`^[^-\x00-\x20~^:?*[\\][^\x00-\x20~^:?*[\\]{0,200}$`)

// A runTask is what the node reads from the git host for a run, and delivers there.
type runTask struct {
	issue, review     uint32
	branch, base      string
	pullRequest, wait bool
	publicAnswer      bool
	hasRepo           bool
	command           string // as the user typed it
}

func (t *runTask) flags(f *pflag.FlagSet) {
	f.Uint32Var(&t.issue, "issue", 0, "give the agent this issue of --repo, by its number")
	f.StringVar(&t.branch, "branch", "", "continue this branch of --repo, and give the agent its review comments; implies --wait")
	f.Uint32Var(&t.review, "review", 0, "continue this pull request of --repo, by its number, with its issue and open comments; implies --wait")
	f.StringVar(&t.base, "base", "", "start from this branch of --repo, and open the pull request against it (default: the default branch)")
	f.BoolVar(&t.publicAnswer, "public-answer", false, "post the agent's answer on the pull request also if the repository is public or internal")
	f.BoolVar(&t.pullRequest, "pull-request", false, "open a draft pull request for the run's commits; implies --wait")
	f.BoolVar(&t.wait, "wait", false, "wait for a free place; with --repo, push the work to a branch at the end, and wait for pushes that need approval")
}

func (t *runTask) parse(f *pflag.FlagSet, repo string, args []string) error {
	t.hasRepo = repo != ""
	for _, name := range taskFlags {
		if f.Changed(name) && !t.hasRepo && name != "wait" {
			return exit.UsageError(fmt.Errorf("--%s requires --repo", name))
		}
	}
	if f.Changed("issue") && t.issue == 0 {
		return exit.UsageError(errors.New("--issue must be the number of an issue"))
	}
	if f.Changed("review") && t.review == 0 {
		return exit.UsageError(errors.New("--review must be the number of a pull request"))
	}
	for _, name := range []string{"branch", "base"} {
		if value := f.Lookup(name).Value.String(); f.Changed(name) && (!branchSyntax.MatchString(value) || strings.Contains(value, "..")) {
			return exit.UsageError(fmt.Errorf("--%s %q is not the name of a branch", name, value))
		}
	}
	if (t.base != "" || t.publicAnswer) && !t.waits() {
		return exit.UsageError(errors.New("--base and --public-answer require --pull-request, --review, --branch or --wait"))
	}
	t.command = fmt.Sprintf("%.*s", maxShownCommand, strings.Join(cmdenv.Map(args, shellword.Quote), " "))
	return nil
}

// waits reports whether the run has --wait, or a flag that implies it.
func (t *runTask) waits() bool { return t.wait || t.pullRequest || t.branch != "" || t.review != 0 }

// delivers reports whether the node pushes for the run.
func (t *runTask) delivers() bool { return t.waits() && t.hasRepo }

// beginTask has the node read the task, gives it to the program, and switches to the run's branch.
func (r *agentRun) beginTask(ctx context.Context, a *agentClient, s *creto.Sandbox) error {
	t, tenant := &r.task, a.Tenant()
	if t.issue == 0 && !t.delivers() {
		return nil
	}
	req := &cretov1.BeginRunRequest{
		Tenant: tenant[:], Claim: s.ID(), Command: t.command, Issue: t.issue, Branch: t.branch, PullRequest: t.pullRequest, Deliver: t.delivers(),
		Review: t.review, Base: t.base, PublicAnswer: t.publicAnswer,
		FinishWithinSeconds: uint32((max(time.Until(r.deadline), 0) + finishGrace).Seconds()),
	}
	resp, err := pollNode(ctx, func() (*cretov1.BeginRunResponse, error) {
		return cretov1.NewRunDeliveryServiceClient(a.conn).BeginRun(ctx, req)
	})
	if err != nil {
		return err
	}
	if resp.GetStart() == "" && (t.review != 0 || t.base != "") {
		return exit.LocalError(errors.New("--review and --base need a newer sandbox node"))
	}
	t.review = resp.GetReview()
	r.showNotices(resp.GetNotices())
	r.command.Env["CRETO_RUN_PERSON"] = resp.GetFacts().GetPerson()
	var file, branch string
	if resp.GetTask() != "" {
		file, r.command.Env["CRETO_TASK_FILE"] = taskFile, taskFile
		if err := s.Upload(ctx, file, strings.NewReader(resp.GetTask()), 0o600); err != nil {
			return fmt.Errorf("write %s: %w", file, err)
		}
	}
	if t.delivers() {
		branch = resp.GetBranch()
		args := []string{"git", "checkout", "--quiet", "--no-track", "-b", branch}
		if start := cmp.Or(resp.GetStart(), t.branch); start != "" {
			args = append(args, "refs/remotes/origin/"+start)
		}
		if _, err := r.git(ctx, s, args...); err != nil {
			return explainGit(err, "create the run's branch", "--branch and --base must name a branch of --repo")
		}
	}
	r.program.DescribeTask(file, branch)
	return nil
}

// finishTask has the node deliver the work, and says where it is.
func (r *agentRun) finishTask(ctx context.Context, a *agentClient, s *creto.Sandbox, succeeded bool, wait time.Duration) error {
	tenant, shown := a.Tenant(), 0
	req := &cretov1.FinishRunRequest{Tenant: tenant[:], Claim: s.ID(), Succeeded: succeeded, WaitSeconds: uint32(max(wait, 0).Seconds()), Answer: r.answer()}
	resp, err := pollNode(ctx, func() (*cretov1.FinishRunResponse, error) {
		resp, err := cretov1.NewRunDeliveryServiceClient(a.conn).FinishRun(ctx, req)
		if notices := resp.GetNotices(); len(notices) > shown {
			r.showNotices(notices[shown:])
			shown = len(notices)
		}
		return resp, err
	})
	if err != nil {
		return fmt.Errorf("the run's work may not be delivered: %w", err)
	}
	r.delivered = resp
	switch branch := oneLine(resp.GetBranch()); {
	case succeeded || branch == "":
	case r.task.review != 0:
		r.env.Infof("creto: the program did not finish; to continue its work in the same pull request, use --review %d", r.task.review)
	default:
		r.env.Infof("creto: the program did not finish; to continue its work, repeat the command with --branch %s", branch)
	}
	if len(resp.GetUndelivered()) == 0 {
		return nil
	}
	return &exit.Failure{Code: exit.Undelivered, Err: errors.New(oneLine(strings.Join(resp.GetUndelivered(), "; also, ")))}
}

// pollNode repeats a call until the node is done. It outlasts a lost connection for as long as the run does.
func pollNode[T interface{ GetDone() bool }](ctx context.Context, call func() (T, error)) (T, error) {
	for answered := time.Now(); ; {
		resp, err := call()
		switch {
		case err == nil && !resp.GetDone():
			answered = time.Now()
		case !creto.Unavailable(err) || time.Since(answered) > abandonedAfter:
			return resp, err
		}
		if err := ctxtime.Sleep(ctx, 100*time.Millisecond); err != nil {
			return resp, err
		}
	}
}

func (r *agentRun) showNotices(notices []string) {
	for _, text := range notices {
		r.env.Infof("creto: %s", oneLine(text))
	}
}

// oneLine keeps text from the sandbox or the git host from adding lines that look like creto's.
func oneLine(text string) string { return cmdenv.Visible(strings.Join(strings.Fields(text), " ")) }

// summarize prints the branch, the pull request and the cost.
func (r *agentRun) summarize(run *cretov1.SandboxRun) error {
	cost := unresolved.Qualify(run.GetCost(), run.GetUnresolvedCost())
	if run.GetBudget() != "" {
		cost += ", of a budget of " + run.GetBudget()
	} else if run.GetModelCalls() == 0 {
		cost = ""
	}
	for _, line := range [][2]string{{"branch", r.delivered.GetBranch()}, {"pull request", r.delivered.GetPullRequest()}, {"model calls", cost}} {
		if line[1] != "" {
			r.env.Infof("creto: %s: %s", line[0], oneLine(line[1]))
		}
	}
	if r.result == nil {
		return nil
	}
	r.result.Branch, r.result.PullRequest = r.delivered.GetBranch(), r.delivered.GetPullRequest()
	r.result.WorkSaved = r.saved
	return r.env.PrintObject(*r.result)
}
