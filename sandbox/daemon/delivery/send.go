package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// stallTime ends a request of git that transfers nothing. The proxy holds a push for less.
	stallTime = 100 * time.Second
	// Failed pushes are repeated for retryTime. The pauses double from firstPause.
	retryTime  = 2 * time.Minute
	firstPause = time.Second
)

const refusedToken = `Authentication failed|could not read Username|(error:|HTTP|status) 40[134]\b`

// What git and git-lfs say about a failed push.
var (
	noAccess  = regexp.MustCompile(refusedToken)
	refusal   = regexp.MustCompile(refusedToken + `|\[(remote )?rejected\]|(error:|HTTP|status) 4(00|1[0-9]|22)\b|src refspec|not found|bad object`)
	hostFault = regexp.MustCompile(`(?i)\[remote rejected\][^(]*\((internal server error|failure|timeout)`)
	lfsOutage = regexp.MustCompile(`(?i)server error|fatal error|rate limit|timeout|connection (reset|refused)|EOF`)
	moved     = regexp.MustCompile(`\((fetch first|non-fast-forward|stale info)\)`)
)

// keep returns a branch of the host that has a commit, and makes one if that needs no approval.
func (r *Run) keep(ctx context.Context, commit string) (string, error) {
	if branch := r.branchOf(commit); branch != "" {
		return branch, nil
	}
	if err := r.checkFindings(ctx, commit); err != nil {
		return "", err
	}
	branch := fmt.Sprintf("%s-%.8s", r.branch(), commit)
	if err := r.pushOwn(ctx, commit, branch); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		// The caller reports the failure, and nobody needs this push later.
		r.pushes = slices.DeleteFunc(r.pushes, func(p *push) bool { return slices.Contains(p.arguments.Refs, heads+branch) })
		return "", err
	}
	return branch, nil
}

// pushOwn points a branch of the run at a commit.
func (r *Run) pushOwn(ctx context.Context, commit, branch string) error {
	r.mu.Lock()
	if !slices.Contains(r.kept, branch) {
		r.kept = append(r.kept, branch)
	}
	r.mu.Unlock()
	if r.has(branch, commit) {
		return nil
	}
	if err := r.checkMayPublish(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	last := r.refs[heads+branch]
	r.mu.Unlock()
	var flags []string
	// The agent can have rewritten what it has pushed. Somebody else's commits on the branch must stay.
	if last != "" {
		if contains, err := r.contains(ctx, commit, last); err != nil {
			return fmt.Errorf("cannot check that it has the commits that the run has pushed there: %w", err)
		} else if !contains {
			flags = append(flags, "--force-with-lease="+heads+branch+":"+last)
			// A push to a URL leaves this ref, which would make the replaced commits look as if the host had them.
			if _, err := r.git(ctx, "update-ref", "-d", origin+branch); err != nil {
				return err
			}
		}
	}
	return r.push(ctx, commit, branch, flags...)
}

// push returns nil only if the host has accepted the commit.
func (r *Run) push(ctx context.Context, commit, branch string, flags ...string) error {
	err := r.retry(ctx, func() (final bool, err error) {
		err = r.gitPush(ctx, flags, r.clone.URL, commit+":"+heads+branch)
		if err == nil {
			r.confirm(commit, branch)
		}
		return r.has(branch, commit), err
	})
	if r.has(branch, commit) {
		return nil
	}
	err = cmp.Or(err, errors.New("git sent nothing"))
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.unconfirmedPush(commit, branch); i >= 0 {
		r.pushes[i].problem = err.Error() // it has the host's reason
	}
	return err
}

// confirm accepts git's report that a branch is up to date, if the proxy has forwarded that very push
// and its answer was lost.
func (r *Run) confirm(commit, branch string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.unconfirmedPush(commit, branch); i >= 0 {
		r.pushes = slices.Delete(r.pushes, i, i+1)
		r.refs[heads+branch] = commit
		// The proxy does not know that the run has created it, so deleting it would need approval.
		r.kept = slices.DeleteFunc(r.kept, func(name string) bool { return name == branch })
	}
}

// unconfirmedPush returns the index of a push that was forwarded without success, or -1. The caller
// holds the mutex.
func (r *Run) unconfirmedPush(commit, branch string) int {
	return slices.IndexFunc(r.pushes, func(p *push) bool {
		u := p.arguments.Updates
		return p.problem == unconfirmed && p.arguments.RunRepository && len(u) == 1 && u[0].Ref == heads+branch && u[0].New == commit
	})
}

// retry repeats a push that has failed for any reason but a refusal. All of a run's pushes share the
// time for that, so that an outage leaves the command time to save the work.
func (r *Run) retry(ctx context.Context, attempt func() (final bool, err error)) error {
	for pause := firstPause; ; pause = min(2*pause, 20*firstPause) {
		final, err := attempt()
		e, ran := errors.AsType[*gitError](err)
		passing := !final && ran && (!refusal.MatchString(e.message) || hostFault.MatchString(e.message))
		r.mu.Lock()
		isFirst := r.retryUntil.IsZero()
		if err == nil {
			r.retryUntil = time.Time{}
		} else if passing && isFirst {
			r.retryUntil = time.Now().Add(retryTime)
		}
		left := time.Until(r.retryUntil)
		r.mu.Unlock()
		if !passing || left < pause {
			return err
		}
		if isFirst {
			r.notify("a push has failed, and is repeated for up to %s: %v", retryTime, err)
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// checkWriteAccess returns an error if the host refuses the run's token for pushes. It sends nothing,
// so it cannot find a rule about their content.
func (r *Run) checkWriteAccess(ctx context.Context) error {
	err := r.gitPush(ctx, []string{"--dry-run"}, r.clone.URL, ":"+heads+r.branch())
	if err != nil && noAccess.MatchString(err.Error()) {
		return fmt.Errorf("the run cannot push to %s, so its git secret needs write access: %w", r.clone.URL, err)
	}
	return nil
}

var errDenied = errors.New("an approver denied a push of this run, so Creto sends no more")

// checkMayPublish returns why Creto must not send anything of the run to the host, or nil.
func (r *Run) checkMayPublish(ctx context.Context) error {
	if r.isDenied() {
		return errDenied
	}
	return r.checkIssue(ctx)
}

func (r *Run) gitPush(ctx context.Context, flags []string, url string, refspecs ...string) error {
	if err := r.checkMayPublish(ctx); err != nil {
		return err
	}
	// The agent's configuration must not add tags or submodules to the push.
	always := []string{"push", "--quiet", "--no-verify", "--no-follow-tags", "--recurse-submodules=no"}
	_, err := r.git(ctx, slices.Concat(always, flags, []string{"--", url}, refspecs)...)
	return err
}
