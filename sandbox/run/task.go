package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	taskFile = guest.Home + "/task.md"
	// finishGrace is how long after the timeout the node pushes the work without this command.
	finishGrace = time.Minute
)

// A Task is what the node reads from the git host for a run, and delivers there. Its fields are the flags
// of the same names.
type Task struct {
	Issue, Review     uint32
	Branch, Base      string
	PullRequest, Wait bool
	PublicAnswer      bool
	Command           string // as the user typed it
}

// Waits reports whether the run has --wait, or a flag that implies it.
func (t *Task) Waits() bool { return t.Wait || t.PullRequest || t.Branch != "" || t.Review != 0 }

// beginTask has the node read the task, gives it to the program, and switches to the run's branch.
func (r *run) beginTask(ctx context.Context, s *creto.Sandbox) error {
	t, tenant := &r.Task, r.tenant
	if t.Issue == 0 && !r.Delivers() {
		return nil
	}
	req := &cretov1.BeginRunRequest{
		Tenant: tenant[:], Claim: s.ID(), Command: t.Command, Issue: t.Issue, Branch: t.Branch, PullRequest: t.PullRequest, Deliver: r.Delivers(),
		Review: t.Review, Base: t.Base, PublicAnswer: t.PublicAnswer,
		FinishWithinSeconds: uint32((max(time.Until(r.deadline), 0) + finishGrace).Seconds()),
	}
	resp, err := pollNode(ctx, func() (*cretov1.BeginRunResponse, error) {
		return cretov1.NewRunDeliveryServiceClient(r.Client).BeginRun(ctx, req)
	})
	if err != nil {
		return err
	}
	if resp.GetStart() == "" && (t.Review != 0 || t.Base != "") {
		return setupError(errors.New("--review and --base need a newer sandbox node"))
	}
	t.Review = resp.GetReview()
	r.showNotices(resp.GetNotices())
	r.Command.Env["CRETO_RUN_PERSON"] = resp.GetFacts().GetPerson()
	var file, branch string
	if resp.GetTask() != "" {
		file, r.Command.Env["CRETO_TASK_FILE"] = taskFile, taskFile
		if err := s.Upload(ctx, file, strings.NewReader(resp.GetTask()), 0o600); err != nil {
			return fmt.Errorf("write %s: %w", file, err)
		}
	}
	if r.Delivers() {
		branch = resp.GetBranch()
		args := []string{"git", "checkout", "--quiet", "--no-track", "-b", branch}
		if start := cmp.Or(resp.GetStart(), t.Branch); start != "" {
			args = append(args, "refs/remotes/origin/"+start)
		}
		if _, err := r.git(ctx, s, args...); err != nil {
			return explainGit(err, "create the run's branch", "--branch and --base must name a branch of --repo")
		}
	}
	r.Program.DescribeTask(file, branch)
	return nil
}

// finishTask has the node deliver the work, and says where it is.
func (r *run) finishTask(ctx context.Context, s *creto.Sandbox, succeeded bool, wait time.Duration) error {
	tenant, shown := r.tenant, 0
	req := &cretov1.FinishRunRequest{Tenant: tenant[:], Claim: s.ID(), Succeeded: succeeded, WaitSeconds: uint32(max(wait, 0).Seconds()), Answer: r.answer()}
	resp, err := pollNode(ctx, func() (*cretov1.FinishRunResponse, error) {
		resp, err := cretov1.NewRunDeliveryServiceClient(r.Client).FinishRun(ctx, req)
		if notices := resp.GetNotices(); len(notices) > shown {
			r.showNotices(notices[shown:])
			shown = len(notices)
		}
		return resp, err
	})
	if err != nil {
		return fmt.Errorf("the run's work may not be delivered: %w", err)
	}
	r.Delivered = resp
	switch branch := resp.GetBranch(); {
	case succeeded || branch == "":
	case r.Task.Review != 0:
		r.infof("creto: the program did not finish; to continue its work in the same pull request, use --review %d", r.Task.Review)
	default:
		r.infof("creto: the program did not finish; to continue its work, repeat the command with --branch %s", branch)
	}
	if len(resp.GetUndelivered()) == 0 {
		return nil
	}
	return UndeliveredError(resp.GetUndelivered())
}

// pollNode repeats a call until the node is done. It outlasts a lost connection for as long as the run does.
func pollNode[T interface{ GetDone() bool }](ctx context.Context, call func() (T, error)) (T, error) {
	for answered := time.Now(); ; {
		resp, err := call()
		switch {
		case err == nil && !resp.GetDone():
			answered = time.Now()
		case !creto.Unavailable(err) || time.Since(answered) > AbandonedAfter:
			return resp, err
		}
		if err := ctxtime.Sleep(ctx, 100*time.Millisecond); err != nil {
			return resp, err
		}
	}
}

func (r *run) showNotices(notices []string) {
	for _, text := range notices {
		r.infof("creto: %s", text)
	}
}
