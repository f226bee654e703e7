package delivery

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// issueCheckAge is how long an answer about the issue holds. One answer covers a push and its way
// through the proxy.
var issueCheckAge = 10 * time.Second

var errConfidential = errors.New("the issue is confidential, so Creto pushes nothing itself; push its work only to a private project")

// checkIssue returns an error unless the repository's readers can read the run's issue now. An issue
// that has been confidential counts as such for the rest of the run.
func (r *Run) checkIssue(ctx context.Context) error {
	r.mu.Lock()
	t := r.task
	r.mu.Unlock()
	if t == nil || t.issue == nil {
		return nil
	}
	last := &r.issueCheck
	last.Lock()
	defer last.Unlock()
	if errors.Is(last.err, errConfidential) || time.Since(last.at) < issueCheckAge {
		return last.err
	}
	if r.patience.Err() != nil { // an abandoned run has little time
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, abandonTime/8)
		defer cancel()
	}
	confidential, err := t.forge.IsConfidential(ctx, t.issue)
	if ctx.Err() == nil || r.patience.Err() != nil { // otherwise the next caller can have more time
		last.at = time.Now()
	}
	switch last.err = nil; {
	case err != nil:
		last.err = fmt.Errorf("cannot check that the issue has not become confidential: %w", err)
	case confidential:
		last.err = errConfidential
	}
	if confidential && !t.isConfidential() {
		r.notify("warning: %s has become confidential or is gone, so Creto pushes and posts no more; what the run has pushed stays on the host", t.issue.URL)
	}
	return last.err
}
