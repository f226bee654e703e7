package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// A taskReader completes a task from the git host.
type taskReader struct {
	*Run
	*task
	request    *cretov1.BeginRunRequest
	repository *forge.Repository
	notices    []string
}

func (r *taskReader) note(format string, args ...any) {
	r.notices = append(r.notices, valid(fmt.Sprintf(format, args...)))
}

// needsPush reports whether the run is of no use without a push. Other runs can be meant to change nothing.
func (r *taskReader) needsPush() bool { return r.pullRequest || r.request.GetReview() != 0 }

// read returns the threads that the agent gets.
func (r *taskReader) read(ctx context.Context) (threads []*forge.Thread, err error) {
	needsAPI := r.issueNumber != 0 || r.continues != "" || r.pullRequest || r.request.GetReview() != 0
	if r.forge, err = r.Sandbox.Forge(); err != nil && !needsAPI {
		return nil, nil // approvers get no comparison, and are told so
	} else if err != nil {
		return nil, err
	}
	// This also finds a wrong token before the run has cost anything.
	if r.repository, err = r.forge.Repository(ctx); err != nil {
		return nil, err
	}
	r.defaultBranch = r.repository.DefaultBranch
	r.private = r.repository.IsPrivate()
	if r.defaultBranch == "" && r.pullRequest {
		return nil, errors.New("the repository has no commits, so a pull request has no base; push a first commit")
	}
	review, err := r.readPullRequest(ctx)
	if err == nil {
		err = r.readIssue(ctx)
	}
	if err != nil {
		return nil, err
	}
	if r.base = cmp.Or(r.base, r.defaultBranch); r.pullRequest || r.pull != nil {
		r.merge = &runspec.MergeRule{Base: r.base}
		if approvals, err := r.forge.RequiredApprovals(ctx, r.base); err != nil {
			r.merge.Unknown = valid(err.Error())
		} else {
			r.merge.Approvals = approvals
		}
	}
	return slices.DeleteFunc([]*forge.Thread{r.issue, review}, func(t *forge.Thread) bool { return t == nil }), nil
}

// readPullRequest finds the pull request that the run continues, if there is one.
func (r *taskReader) readPullRequest(ctx context.Context) (review *forge.Thread, err error) {
	number := int64(r.request.GetReview())
	if number != 0 {
		r.pull, err = r.forge.PullRequest(ctx, number)
	} else if r.continues != "" {
		r.pull, err = r.forge.FindPullRequest(ctx, r.continues)
	}
	if err != nil || r.pull == nil {
		if err == nil && r.continues != "" {
			r.note("%s has no open pull request, so the agent gets no review comments", r.continues)
		}
		return nil, err
	}
	_, base := r.pull.Describe()
	if r.base != "" && r.base != base {
		return nil, fmt.Errorf("%s goes into %s, not into %s; leave out --base", r.pull.URL(), base, r.base)
	}
	r.base, r.continues = base, r.pull.Branch()
	if review, err = r.forge.Review(ctx, r.pull); err != nil {
		return nil, err
	}
	for _, commit := range earlierCommits(review) {
		if contains, err := r.contains(ctx, origin+r.continues, commit); err != nil {
			return nil, fmt.Errorf("cannot check %s for removed commits: %w", r.continues, err)
		} else if !contains {
			r.removed = append(r.removed, commit)
		}
	}
	if r.start != "" && r.start != base {
		return review, nil
	}
	r.start = r.continues
	if branch, from := unfinishedBranch(review); branch != "" {
		if err := r.resume(ctx, branch, from); err != nil {
			return nil, fmt.Errorf("cannot check the last round's unfinished work on %s: %w", branch, err)
		}
	}
	return review, nil
}

// resume starts from the work of a failed round, unless the pull request has changed since. That work
// would lack its new commits, or bring back removed ones.
func (r *taskReader) resume(ctx context.Context, branch, from string) error {
	work, err := r.resolve(ctx, origin+branch)
	if err != nil {
		return err
	}
	if work == "" {
		r.note("the last round's unfinished work is left out, because %s is gone", branch)
		return nil
	}
	now, err := r.resolve(ctx, origin+r.continues)
	if now == "" { // the command reports a missing branch
		return err
	}
	contains, err := r.isAncestor(ctx, now, work)
	if err != nil {
		return err
	}
	switch removed, err := r.findRemoved(ctx, r.task, work); {
	case err != nil:
		return err
	case removed != "":
		r.note("the last round's unfinished work on %s is left out, because it has commits that somebody has removed from the pull request", branch)
	case !contains || now != from:
		r.note("the last round's unfinished work is left out, because the pull request has changed; to use it, tell the agent to merge origin/%s", branch)
	default:
		r.start = branch
		r.note("the run continues the last round's unfinished work on %s", branch)
	}
	return nil
}

// readIssue reads that of --issue, or else that of the pull request of --review.
func (r *taskReader) readIssue(ctx context.Context) (err error) {
	if r.issueNumber == 0 {
		if r.request.GetReview() == 0 || r.pull.Issue() == 0 {
			return nil
		}
		issue, err := r.forge.IssueOf(ctx, r.repository, r.pull)
		switch {
		case err != nil:
			r.note("the agent does not get the pull request's issue: %v", err)
		case issue.Confidential:
			r.note("the agent does not get the pull request's issue, because that is confidential")
		default:
			r.issue = issue
		}
		return nil
	}
	if r.issue, err = r.forge.Issue(ctx, r.repository, int64(r.issueNumber)); err != nil {
		return err
	}
	if r.isConfidential() && r.needsPush() {
		return fmt.Errorf("issue %d is confidential, and everybody who can read the project would see the run's work; "+
			"leave out --pull-request and --review to have the work saved on your machine, or move the issue to a private project", r.issueNumber)
	} else if r.isConfidential() {
		r.note("warning: issue %d is confidential, so Creto pushes and posts nothing, and the agent's own pushes need approval; "+
			"do not push its work to this project", r.issueNumber)
	}
	if !r.pullRequest || r.pull != nil {
		return nil
	}
	others, _ := r.forge.PullRequestsOf(ctx, int64(r.issueNumber)) // only for a notice
	for _, other := range others {
		number, _ := other.Describe()
		r.note("%s is already open for this issue; to continue it instead, use --review %d", other.URL(), number)
	}
	return nil
}

// checkClone finds a wrong branch or a token that cannot push.
func (r *taskReader) checkClone(ctx context.Context) (err error) {
	if !r.delivers() {
		return nil
	}
	if err := r.checkStart(ctx); err != nil {
		return fmt.Errorf("cannot check the branch %s: %w", r.continues, err)
	}
	if base := r.request.GetBase(); base != "" {
		if commit, err := r.resolve(ctx, origin+base); err != nil {
			return fmt.Errorf("cannot check the branch %s: %w", base, err)
		} else if commit == "" {
			return fmt.Errorf("--base: the repository has no branch %s", base)
		}
	}
	if err = r.checkWriteAccess(ctx); err == nil && r.repository != nil && r.repository.ReadOnly {
		err = fmt.Errorf("the run cannot push to %s, because the user of its git secret can only read it", r.clone.URL)
	}
	if err != nil && !r.needsPush() {
		r.note("warning: %v", err)
		return nil
	}
	return err
}

// checkStart notes where the continued branch is, and warns if the run starts without its commits.
// The command reports a missing branch.
func (r *taskReader) checkStart(ctx context.Context) (err error) {
	if r.continues == "" {
		return nil
	}
	if r.continued, err = r.resolve(ctx, origin+r.continues); r.continued == "" || r.start == r.continues {
		return err
	}
	start, err := r.resolve(ctx, origin+r.start)
	if start == "" {
		return err
	}
	contains, err := r.isAncestor(ctx, r.continued, start)
	if err == nil && !contains {
		r.note("warning: %s lacks commits of the pull request; unless the agent merges them, the run asks an approver to discard them", r.start)
	}
	return err
}
