package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/internal/sandbox/runspec"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// minWait lets a run that is out of time still send a push that has been approved.
	minWait = 10 * time.Second
	// abandonTime is how long a run that has lost its command may take to save its work.
	abandonTime = 2 * time.Minute
)

var commitID = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// Finish delivers the work after the program has ended. Repeat it until the response says done.
func (r *Run) Finish(req *cretov1.FinishRunRequest) (*cretov1.FinishRunResponse, error) {
	r.mu.Lock()
	t := r.task
	r.facts = req.GetFacts() // the cost grows until the last call is settled
	r.mu.Unlock()
	if !t.delivers() {
		return nil, errors.New("the run was not begun with a request to deliver its work")
	}
	resp := new(cretov1.FinishRunResponse)
	if r.finishing.await(pollWait, r.finisher(t, req.GetSucceeded(), time.Duration(req.GetWaitSeconds())*time.Second)) {
		result := r.finishing.result
		resp = &cretov1.FinishRunResponse{Done: true, Branch: result.Branch, PullRequest: result.PullRequest, Undelivered: result.Undelivered}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	resp.Notices = slices.Clone(r.notices)
	return resp, nil
}

// Abandon saves the work of a run whose command is gone, if it asked for that. It waits for no approval.
func (r *Run) Abandon() {
	r.stopWaiting()
	r.mu.Lock()
	t := r.task
	r.mu.Unlock()
	if t.delivers() {
		r.finishing.await(abandonTime, r.finisher(t, false, 0))
	}
}

// A finisher is the state of the one attempt to deliver.
type finisher struct {
	*Run
	*task
	waiting context.Context // ends when the run waits for no more approvals
	result  runspec.Result
}

func (r *Run) finisher(t *task, succeeded bool, wait time.Duration) func() (runspec.Result, error) {
	return func() (runspec.Result, error) {
		waiting, cancel := context.WithTimeout(r.patience, max(wait, minWait))
		defer cancel()
		f := &finisher{Run: r, task: t, waiting: waiting, result: runspec.Result{Sandbox: r.Claim, Template: r.Template}}
		f.finish(r.alive, succeeded)
		return f.result, nil
	}
}

func (f *finisher) finish(ctx context.Context, succeeded bool) {
	f.Sandbox.EndModelCalls()
	head := f.saveWork(ctx)
	if head != "" && f.deliver(f.branch(), head, f.pushOwn(ctx, head, f.branch())) {
		f.result.Branch = f.branch()
	}
	// A failed program's work must not reach reviewers as if it were complete.
	proposed := succeeded && f.result.Branch != ""
	if name := f.continues; name != "" {
		proposed = succeeded && (head == "" || proposed && f.deliver(name, head, f.push(ctx, head, name)))
		if proposed {
			f.result.Branch = name
		}
	}
	switch {
	case !f.pullRequest:
	case proposed:
		if err := f.openPullRequest(ctx); err != nil {
			f.lose("the pull request for %s was not opened or updated: %v", f.result.Branch, err)
		}
	case succeeded && head == "" && len(f.result.Undelivered) == 0:
		f.notify("the run made no commits, so there is no pull request")
	}
	f.sendWaiting(f.waiting, "")
	f.result.Undelivered = append(f.undelivered(), f.result.Undelivered...)
	f.removeSpareBranches(ctx)
	if f.result.Branch == f.branch() && !f.has(f.branch(), head) {
		f.result.Branch = f.branchOf(head)
	}
	if err := f.act(ctx, kind.ActionResult, f.result, 0, nil); err != nil {
		f.notify("the ledger did not record the run's result: %v", err)
	}
}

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
	if !slices.ContainsFunc(f.pushes, func(p *push) bool { return slices.Contains(p.arguments.Refs, heads+branch) }) {
		f.lose("the push to %s did not arrive: %v", branch, err) // undelivered describes the others
	}
	return false
}

// saveWork commits what the program has left, and keeps its other unpushed branches. It returns the
// commit with the run's work, or "" if there is none.
func (f *finisher) saveWork(ctx context.Context) (head string) {
	if f.isDenied() {
		f.lose("work that the run had not pushed is not saved: %v", errDenied)
		return ""
	}
	if err := f.commitChanges(ctx); err != nil {
		f.lose("some uncommitted changes are not saved: %v", err)
	}
	f.mu.Lock()
	candidates := []string{"HEAD", heads + f.branch(), cmp.Or(f.latest, "HEAD")} // the agent can have left its branch
	f.mu.Unlock()
	for _, candidate := range candidates {
		commit, err := f.git(ctx, "rev-list", "-1", "--ignore-missing", candidate, "^refs/remotes/origin/"+cmp.Or(f.continues, "HEAD"), "--")
		if err != nil {
			f.lose("the run's commits are not saved: %v", err)
			return ""
		}
		if commitID.MatchString(commit) {
			head = commit
			break
		}
	}
	if err := f.keepOtherBranches(ctx, head); err != nil {
		f.lose("the run's other branches are not saved: %v", err)
	}
	return head
}

func (f *finisher) commitChanges(ctx context.Context) error {
	_ = f.Sandbox.Remove(ctx, f.clone.Dir+"/.git/index.lock") // a killed git leaves one
	changes, err := f.git(ctx, "status", "--porcelain", "--untracked-files=normal")
	if err != nil || changes == "" {
		return err
	}
	// Both can fail for a part of the changes, such as those in a submodule. The last command finds those.
	_, _ = f.git(ctx, "add", "--all", "--ignore-errors")
	_, err = f.git(ctx, "commit", "--quiet", "--no-verify", "--no-gpg-sign", "--message", fmt.Sprintf("Save the uncommitted work of run %d", f.Claim))
	if changes, failure := f.git(ctx, "status", "--porcelain", "--untracked-files=normal"); changes != "" || failure != nil {
		return errors.Join(failure, fmt.Errorf("git status shows %.300q", changes))
	}
	return err
}

// keepOtherBranches pushes each local branch that has commits which are neither on the host nor in head.
func (f *finisher) keepOtherBranches(ctx context.Context, head string) error {
	unpushed, err := f.git(ctx, "rev-list", "--ignore-missing", "--branches", "--not", "--remotes", cmp.Or(head, "HEAD"), "--")
	if err != nil || unpushed == "" {
		return err
	}
	tips, err := f.git(ctx, "for-each-ref", "--format=%(objectname) %(refname:short)", heads)
	for line := range strings.Lines(tips) {
		commit, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !commitID.MatchString(commit) || !strings.Contains(unpushed, commit) {
			continue
		}
		branch, err := f.keep(ctx, commit)
		if err != nil {
			return err
		}
		f.notify("the local branch %q is saved as %s", name, branch)
	}
	return err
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
	var refspecs []string
	for branch, commit := range commits {
		_, ours := commits[f.branchOf(commit)]
		if commit != "" && !ours && (branch != f.result.Branch || !f.pullRequest) {
			refspecs = append(refspecs, ":"+heads+branch)
		}
	}
	if len(refspecs) > 0 {
		ctx, cancel := context.WithTimeout(ctx, minWait)
		defer cancel()
		_ = f.gitPush(ctx, nil, f.clone.URL, refspecs...) // a spare branch does no harm
	}
}
