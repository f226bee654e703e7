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
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	maxReviews  = 10 // refs of one push
	maxSubjects = 20
)

const waitAdvice = "Nothing was pushed yet. Creto sends this push once it is approved, also after you have exited. Do not repeat it."

const unconfirmed = "the git host did not confirm it"

// forAgents matches the parts of a decision's error that tell an agent what to do.
var forAgents = regexp.MustCompile(`^Creto did not run this call: |\. (Do not repeat|Call the tool|Follow it|Tell the user)[^"]*$`)

// A push is one that has not arrived. The run's mutex guards its fields.
type push struct {
	arguments runspec.Push  // which a repeat must have too, to continue the same request
	reviewed  chan struct{} // closed when the arguments are final
	asked     bool          // OwnBranches, as the proxy had it
	attempts  int           // that reached the proxy
	active    int           // attempts that have not ended
	problem   string        // why it will not arrive; empty while it can
}

// replacedBy reports whether a push updates all the refs of p, in the same repository.
func (p *push) replacedBy(a runspec.Push) bool {
	b := p.arguments
	return a.Host == b.Host && a.Port == b.Port && a.Repository == b.Repository &&
		!slices.ContainsFunc(b.Refs, func(ref string) bool { return !slices.Contains(a.Refs, ref) })
}

func (p *push) equals(a runspec.Push) bool {
	b := p.arguments
	return p.replacedBy(a) && slices.Equal(a.Options, b.Options) &&
		!slices.ContainsFunc(a.Updates, func(u runspec.Update) bool { return !slices.Contains(b.Updates, u) })
}

// Prepare implements egress.PushWatcher. It inspects the commits of a push. If the push can need approval
// and has no findings, it puts them on a branch of the run, where the approver can read them. That goes
// on if the agent's git gives up.
func (r *Run) Prepare(a runspec.Push) (_ runspec.Push, advice string) {
	ctx, cancel := context.WithTimeout(r.alive, stallTime/2) // git waits for it
	defer cancel()
	if r.checkIssue(ctx) != nil {
		a.OwnBranches, a.Confidential = false, true // a person decides whether to publish it
		return r.inspected(a), ""
	}
	r.mu.Lock()
	t, denied := r.task, r.denied
	if !t.delivers() {
		r.mu.Unlock()
		return r.inspected(a), ""
	}
	p := r.track(a)
	p.active++
	isNew := p.attempts == 1
	r.mu.Unlock()
	if isNew {
		a = r.inspected(a)
		if a.RunRepository && !a.OwnBranches && len(a.Findings) == 0 && !denied && len(a.Updates) <= maxReviews {
			r.review(r.alive, t, &a)
		}
		r.mu.Lock()
		p.arguments = a
		r.mu.Unlock()
		close(p.reviewed)
	}
	<-p.reviewed
	if a.RunRepository && !denied {
		advice = waitAdvice
	}
	return p.arguments, advice
}

// track counts an attempt to push. A new push replaces the earlier ones to the same refs. The caller
// holds the mutex.
func (r *Run) track(a runspec.Push) *push {
	if i := slices.IndexFunc(r.pushes, func(p *push) bool { return p.equals(a) && p.asked == a.OwnBranches }); i >= 0 {
		r.pushes[i].attempts++
		r.pushes[i].problem = ""
		return r.pushes[i]
	}
	p := &push{arguments: a, reviewed: make(chan struct{}), asked: a.OwnBranches, attempts: 1}
	r.pushes = append(slices.DeleteFunc(r.pushes, func(earlier *push) bool { return earlier.replacedBy(a) }), p)
	return p
}

// review adds what the host says about a push, and marks one that only continues the run's --branch.
func (r *Run) review(ctx context.Context, t *task, a *runspec.Push) {
	for _, u := range a.Updates {
		if gitwire.IsZero(u.New) {
			continue
		}
		review := runspec.Review{Ref: u.Ref}
		if err := r.compare(ctx, t, u, &review); err != nil {
			review.Unknown = valid(err.Error())
		}
		a.Reviews = append(a.Reviews, review)
	}
	isOwn := r.madeByAgent(t.continues) && t.continues != t.defaultBranch // a host makes the first branch of a repository its default
	if len(a.Updates) == 1 && len(a.Reviews) == 1 && len(a.Options) == 0 && a.Refs[0] == heads+t.continues && isOwn {
		a.Continues = a.Reviews[0].Unknown == "" && a.Reviews[0].Discarded == 0
		a.OwnBranches = a.Continues
	}
}

func (r *Run) compare(ctx context.Context, t *task, u runspec.Update, review *runspec.Review) (err error) {
	if review.Branch, err = r.keep(ctx, u.New); err != nil {
		return errors.New("they could not be put on a branch of the run, as with any annotated tag") // the cause is the sandbox's text
	}
	if t.forge == nil {
		return errors.New("the run's secret is not for the git host's API")
	}
	base := u.Old
	if gitwire.IsZero(base) {
		base = t.base
	}
	if base == "" {
		return errors.New("the repository had no commits to compare them with")
	}
	review.URL = t.forge.DiffURL(base, u.New)
	if base == u.Old {
		if review.Discarded, _, err = t.forge.Commits(ctx, u.New, u.Old); err != nil {
			return err
		}
	}
	added, subjects, err := t.forge.Commits(ctx, base, u.New)
	if err == nil && base == u.Old && added+review.Discarded == 0 { // GitLab answers so about a commit that it lacks
		return errors.New("the git host finds no commit between the two")
	}
	review.Added = added
	for _, subject := range subjects[:min(len(subjects), maxSubjects)] {
		review.Subjects = append(review.Subjects, fmt.Sprintf("%.200s", subject))
	}
	return err
}

// Done implements egress.PushWatcher.
func (r *Run) Done(a runspec.Push, updated []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range a.Updates {
		if !a.RunRepository || !slices.Contains(updated, u.Ref) {
			continue
		}
		if delete(r.refs, u.Ref); !gitwire.IsZero(u.New) {
			r.refs[u.Ref], r.latest = u.New, u.New
		}
		if gitwire.IsZero(u.Old) {
			r.created = append(r.created, u.Ref)
		}
	}
	r.denied = r.denied || toolcheck.IsDenied(err)
	i := slices.IndexFunc(r.pushes, func(p *push) bool { return p.equals(a) })
	if i < 0 {
		return
	}
	r.pushes[i].active = max(r.pushes[i].active-1, 0)
	switch {
	case toolcheck.IsPending(err) || errors.Is(err, context.Canceled):
	case len(updated) == len(a.Updates):
		r.pushes = slices.Delete(r.pushes, i, i+1)
	case err != nil:
		r.pushes[i].problem = forAgents.ReplaceAllString(err.Error(), "")
	default:
		r.pushes[i].problem = unconfirmed
	}
}

// branchOf returns a branch to which the run has pushed a commit, or "". It prefers one that this
// package has not made.
func (r *Run) branchOf(commit string) (branch string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var others, kept []string
	for ref, id := range r.refs {
		if name, ok := strings.CutPrefix(ref, heads); ok && id == commit && slices.Contains(r.kept, name) {
			kept = append(kept, name)
		} else if ok && id == commit {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	slices.Sort(kept)
	return cmp.Or(append(others, kept...)...)
}

func (r *Run) has(branch, commit string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refs[heads+branch] == commit
}

func (r *Run) isDenied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.denied
}

// sendWaiting repeats the pushes that wait, until each is decided or ctx ends. With a branch, it
// repeats only the push to that one.
func (r *Run) sendWaiting(ctx context.Context, branch string) {
	for announced := (*push)(nil); ctx.Err() == nil; {
		r.mu.Lock()
		i := slices.IndexFunc(r.pushes, func(p *push) bool {
			open := p.problem == "" || p.active > 0
			return open && p.arguments.RunRepository && (branch == "" || slices.Contains(p.arguments.Refs, heads+branch))
		})
		if i < 0 {
			r.mu.Unlock()
			return
		}
		p := r.pushes[i]
		attempts, active := p.attempts, p.active
		r.mu.Unlock()
		<-p.reviewed
		if p != announced {
			announced = p
			r.notify("the program has ended, and the run waits for the approval of its push to %s", p.target())
		}
		if active > 0 { // a git that the program has left behind still waits, and can use the approval
			_ = ctxtime.Sleep(ctx, 100*time.Millisecond)
			continue
		}
		err := r.repeat(ctx, p)
		r.mu.Lock()
		switch {
		case ctx.Err() != nil:
		case p.attempts == attempts: // git gave up by itself
			p.problem = cmp.Or(err, errors.New("git sent nothing")).Error()
		case p.problem == unconfirmed && err != nil:
			p.problem += ": " + err.Error()
		}
		if strings.Contains(p.problem, "(stale info)") {
			p.problem = "the branch has moved since it was requested"
		}
		r.mu.Unlock()
	}
}

// repeat makes git send exactly the same updates again. It stops once they have reached the proxy,
// because an approval is for one attempt.
func (r *Run) repeat(ctx context.Context, p *push) error {
	r.mu.Lock()
	a, attempts := p.arguments, p.attempts
	r.mu.Unlock()
	var flags, refspecs []string
	orEmpty := func(id string) string {
		if gitwire.IsZero(id) {
			return ""
		}
		return id
	}
	for _, u := range a.Updates {
		flags = append(flags, "--force-with-lease="+u.Ref+":"+orEmpty(u.Old))
		refspecs = append(refspecs, orEmpty(u.New)+":"+u.Ref)
	}
	for _, option := range a.Options {
		flags = append(flags, "--push-option="+option)
	}
	return r.retry(ctx, func() (final bool, err error) {
		err = r.gitPush(ctx, flags, repositoryURL(a), refspecs...)
		r.mu.Lock()
		defer r.mu.Unlock()
		return p.attempts != attempts, err
	})
}

func repositoryURL(a runspec.Push) string {
	return fmt.Sprintf("https://%s:%d%s", a.Host, a.Port, a.Repository)
}

func (p *push) target() string {
	text := strings.ReplaceAll(strings.Join(p.arguments.Refs, ", "), heads, "")
	if !p.arguments.RunRepository {
		text += " of " + p.arguments.Host + p.arguments.Repository
	}
	return text
}

// undelivered describes the pushes that have not arrived.
func (r *Run) undelivered() (sentences []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.pushes {
		reason := "nobody approved it in time"
		if !p.arguments.RunRepository {
			reason = "it was not approved while the program ran, and Creto sends only pushes to --repo"
		}
		text := fmt.Sprintf("the push to %s did not arrive: %s", p.target(), cmp.Or(p.problem, reason))
		for _, finding := range p.arguments.Findings {
			text += "; " + finding
		}
		for _, review := range p.arguments.Reviews {
			if review.Branch != "" {
				text += "; its commits are on " + review.Branch
			}
		}
		sentences = append(sentences, valid(text))
	}
	return sentences
}
