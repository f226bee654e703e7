package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	// minWait lets a run that is out of time still send a push that has been approved.
	minWait = 10 * time.Second
	// abandonTime is how long a run that has lost its command may take to save its work.
	abandonTime = 2 * time.Minute
	// spareTime is how long delivery may go on after the run's timeout. The sandbox lasts two minutes
	// more, for the command's download.
	spareTime = 3 * time.Minute
)

// Finish delivers the work after the program has ended. Repeat it until the response says done.
func (r *Run) Finish(req *cretov1.FinishRunRequest) *cretov1.FinishRunResponse {
	r.mu.Lock()
	t := r.task
	r.finishAsked = true
	r.facts = t.publishable(req.GetFacts()) // the cost grows until the last call is settled
	r.mu.Unlock()
	if !t.delivers() {
		r.Sandbox.EndModelCalls()
		return &cretov1.FinishRunResponse{Done: true}
	}
	resp := new(cretov1.FinishRunResponse)
	if r.finishing.await(pollWait, r.finisher(t, req)) {
		result := r.finishing.result
		resp = &cretov1.FinishRunResponse{Done: true, Branch: result.Branch, PullRequest: result.PullRequest, Undelivered: result.Undelivered}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	resp.Notices = slices.Clone(r.notices)
	return resp
}

// Abandon pushes the work of a run whose command is gone, if it asked for that. It waits for no approval.
func (r *Run) Abandon() {
	r.stopWaiting()
	r.mu.Lock()
	t := r.task
	r.mu.Unlock()
	if t.delivers() {
		r.finishing.await(abandonTime, r.finisher(t, new(cretov1.FinishRunRequest)))
	}
}

// abandonAfter keeps the work from ending with the sandbox if the command is gone or asleep.
func (r *Run) abandonAfter(wait time.Duration) {
	if ctxtime.Sleep(r.alive, wait) != nil {
		return
	}
	r.mu.Lock()
	asked := r.finishAsked
	r.mu.Unlock()
	if !asked {
		r.Sandbox.EndAbandoned()
	}
}

// A finisher is the state of the one attempt to deliver.
type finisher struct {
	*Run
	*task
	waiting context.Context // ends when the run waits for no more approvals
	result  runspec.Result
	opened  int64 // the number of the pull request that it has opened or updated
	// withholdsWork is set if something that can be the run's change is only in its saved work.
	withholdsWork bool
}

func (r *Run) finisher(t *task, req *cretov1.FinishRunRequest) func() (runspec.Result, error) {
	return func() (runspec.Result, error) {
		wait := time.Duration(req.GetWaitSeconds()) * time.Second
		waiting, stopWaiting := context.WithTimeout(r.patience, max(wait, minWait))
		defer stopWaiting()
		ctx, cancel := context.WithTimeout(r.alive, wait+spareTime)
		defer cancel()
		f := &finisher{Run: r, task: t, waiting: waiting, result: runspec.Result{Sandbox: r.Claim, Template: r.Template}}
		f.finish(ctx, req.GetSucceeded(), req.GetAnswer())
		if err := f.act(r.alive, kind.ActionResult, f.result, 0, nil); err != nil {
			f.notify("the ledger did not record the run's result: %v", err)
		}
		return f.result, nil
	}
}

func (f *finisher) finish(ctx context.Context, succeeded bool, answer string) {
	f.Sandbox.EndModelCalls()
	f.mu.Lock()
	f.retryUntil = time.Time{} // an outage during the run has not used up that time
	f.mu.Unlock()
	head := f.saveWork(ctx)
	if head != "" {
		f.pushHead(ctx, head)
	}
	if succeeded && f.continues != "" && f.isComplete() {
		f.checkContinuation(ctx, head)
	}
	// Work that is not complete must not reach reviewers as if it were.
	proposed := succeeded && f.isComplete() && (head == "" || f.result.Branch == f.branch())
	if proposed {
		f.propose(ctx, head)
	}
	finished := proposed && f.isComplete() && (f.continues == "" || f.result.Branch == f.continues)
	f.sendWaiting(f.waiting, "")
	f.result.Undelivered = append(f.undelivered(), f.result.Undelivered...)
	f.removeSpareBranches(ctx)
	if f.result.Branch == f.branch() && !f.has(f.branch(), head) {
		f.result.Branch = f.branchOf(head)
	}
	f.postAnswer(ctx, answer, finished)
	if !f.private { // a job's log does not have it either
		f.result.Answer = strings.ToValidUTF8(answer[:min(len(answer), maxAnswer)], "")
	}
}

// isComplete reports whether all the work so far is saved.
func (f *finisher) isComplete() bool { return len(f.result.Undelivered) == 0 }

func (f *finisher) lose(format string, args ...any) {
	f.result.Undelivered = append(f.result.Undelivered, valid(fmt.Sprintf(format, args...)))
}

// deliver reports whether a push has arrived, at once or after an approval. err is its first result.
func (f *finisher) deliver(branch, commit string, err error) bool {
	f.sendWaiting(f.waiting, branch)
	if f.has(branch, commit) {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case slices.ContainsFunc(f.pushes, func(p *push) bool { return slices.Contains(p.arguments.Refs, heads+branch) }): // undelivered describes it
	case moved.MatchString(fmt.Sprint(err)):
		f.lose("the push to %s did not arrive, because the branch has somebody's newer commits; "+
			"repeat the run, and tell the agent to merge the branch with this run's work", branch)
	default:
		f.lose("the push to %s did not arrive: %v", branch, err)
	}
	return false
}

// pushHead puts the run's work on its own branch, or else on a new one.
func (f *finisher) pushHead(ctx context.Context, head string) {
	pushed := f.branchOf(head)
	if pushed != "" && !f.pullRequest && pushed == cmp.Or(f.continues, pushed) && errors.Is(f.checkIssue(ctx), errConfidential) {
		f.result.Branch = pushed // an approver has let the agent push all of it
		return
	}
	if f.waiting.Err() != nil { // nobody could approve it any more
		if err := f.checkFindings(ctx, head); err != nil {
			f.lose("the run's work is not pushed: %v", err)
			return
		}
	}
	if f.deliver(f.branch(), head, f.pushOwn(ctx, head, f.branch())) {
		f.result.Branch = f.branch()
	} else if f.waiting.Err() == nil {
		f.result.Branch, _ = f.keep(ctx, head) // deliver has reported the loss
	}
}

// propose adds the run's commits to the branch that it continues, and opens or updates the pull request.
func (f *finisher) propose(ctx context.Context, head string) {
	if f.continues != "" {
		if head != "" && !f.deliver(f.continues, head, f.pushContinued(ctx, head)) {
			return
		}
		if head == "" {
			f.notify("the run made no commits, so %s is unchanged", f.continues)
		}
		f.result.Branch = f.continues
	}
	switch {
	case f.pullRequest && f.result.Branch == "":
		f.notify("the run made no commits, so there is no pull request")
	case f.pullRequest:
		if err := f.openPullRequest(ctx); err != nil {
			f.lose("the pull request for %s was not opened or updated: %v", f.result.Branch, err)
		}
	case f.pull != nil:
		switch pull, err := f.forge.FindPullRequest(ctx, f.continues); {
		case err != nil:
			f.notify("cannot check that %s is still open: %v", f.pull.URL(), err)
		case pull != nil:
			f.result.PullRequest = pull.URL()
		case head != "":
			f.lose("%s was merged or closed during the run, so it can lack the run's commits; they are on %s", f.pull.URL(), f.continues)
		}
	}
}

// removeSpareBranches deletes the branches that this package has made and whose commit has since
// reached another branch, except that of the pull request.
func (f *finisher) removeSpareBranches(ctx context.Context) {
	f.mu.Lock()
	commits := map[string]string{}
	for _, branch := range f.kept {
		commits[branch] = f.refs[heads+branch]
	}
	f.mu.Unlock()
	var leases, refspecs []string
	for branch, commit := range commits {
		_, ours := commits[f.branchOf(commit)]
		if commit != "" && !ours && (branch != f.result.Branch || !f.pullRequest) {
			leases = append(leases, "--force-with-lease="+heads+branch+":"+commit) // somebody can have added commits
			refspecs = append(refspecs, ":"+heads+branch)
		}
	}
	if len(refspecs) > 0 {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		_ = f.gitPush(ctx, leases, f.clone.URL, refspecs...) // a spare branch does no harm
	}
}
