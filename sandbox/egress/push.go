package egress

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// pushWait is how long a push is held for its approvers. Claude Code ends a command after two minutes.
var pushWait = 90 * time.Second

const (
	ownPrefix     = "refs/heads/agent/"
	maxShownBytes = 4 << 10 // of the updates in an egress approval, whose parameters are limited
)

// A push is a request that a git server could take for one.
type push struct {
	gitwire.Reply
	repository string
	unreadable error
	// foreign is set if the sandbox brought its own credential, so the repository can be anybody's.
	foreign bool
	// arguments are those of git.push. authorizePush sets them.
	arguments runspec.Push
}

// A PushWatcher follows a run's pushes, so that it can deliver those that wait.
type PushWatcher interface {
	// Prepare returns the arguments with which a push is decided, and a sentence for the agent in case
	// the push waits. It can take as long as another push.
	Prepare(runspec.Push) (_ runspec.Push, advice string)
	// Done follows each Prepare, with the error of the decision, or else with the refs that the host has
	// updated. The error is context.Canceled if the client has left before a decision.
	Done(_ runspec.Push, updated []string, _ error)
}

// A branch is a key of Session.created.
type branch struct {
	endpoint
	repository, ref string
}

// servePush reads the refs of a push, and forwards it if it is allowed. A run gets a refusal in
// git's protocol. Other sandboxes get an HTTP status, on which their scripts can depend.
func (p *proxy) servePush(w http.ResponseWriter, req *http.Request, q question) (no *refusal) {
	head, err := gitwire.ReadPush(req)
	repository, service := gitwire.Classify(req, q.path)
	if service != gitwire.ReceivePack {
		err = errors.New("its URL or content type is not one that git sends")
	}
	r := p.session.rules.Load()
	if err == nil && head.Probe {
		if _, no := r.decide(q, nil); no != nil {
			return nil // an empty 200 makes git send the push, which gets the decision
		}
		return p.forward(w, req, q)
	}
	q.push = &push{Reply: gitwire.Reply{ResponseWriter: w, Push: head}, repository: repository, unreadable: err}
	if err != nil && r.run {
		no = deny(rulePush, "cannot check this push: %v", err)
		p.session.refuse(r, q, no)
	} else if no = p.forward(w, req, q); no == nil {
		return nil
	}
	_, _ = io.Copy(io.Discard, req.Body) // git reads the report only after it has sent the pack
	if r.run && q.push.Reject(strings.ReplaceAll(no.outcome, "_", " "), no.message) {
		return nil
	}
	return no
}

// describe adds a push to the parameters of an egress approval, which then covers no other push.
func (p *push) describe(parameters map[string]any) {
	text, _ := json.Marshal(p.Push) // strings
	switch {
	case p.unreadable != nil:
		parameters["updates"] = "unreadable, so this push can change any ref"
	case len(text) > maxShownBytes:
		parameters["updates"] = fmt.Sprintf("%d refs, too many to list (SHA-256 %x)", len(p.Updates), sha256.Sum256(text))
	case len(p.Options) > 0:
		parameters["updates"], parameters["options"] = p.Updates, p.Options
	default:
		parameters["updates"] = p.Updates
	}
}

// pushArguments returns the arguments of git.push.
func (s *Session) pushArguments(q question) runspec.Push {
	a := runspec.Push{
		Sandbox: s.assignment.Claim, Template: s.assignment.Template, Host: q.host, Port: q.port, Repository: q.push.repository,
		Updates: q.push.Updates, Options: q.push.Options, RunRepository: s.isRunRepository(q.endpoint, q.push.repository),
	}
	a.OwnBranches = a.RunRepository && len(q.push.Options) == 0 && !q.push.foreign
	for _, u := range a.Updates {
		_, created := s.created.Load(branch{q.endpoint, a.Repository, u.Ref})
		a.Refs, a.OwnBranches = append(a.Refs, u.Ref), a.OwnBranches && (created || createsOwnBranch(u))
	}
	return a
}

// createsOwnBranch checks the new ID too, because git deletes an existing ref if both are zero.
func createsOwnBranch(u runspec.Update) bool {
	return strings.HasPrefix(u.Ref, ownPrefix) && gitwire.IsZero(u.Old) && !gitwire.IsZero(u.New)
}

var errNoApprover = errors.New("it needs a person's approval, and no policy asks for one; add a soft rule for git.push unless context.own_branches")

// authorizePush returns once the ledger has committed the permission for a run's push.
func (s *Session) authorizePush(ctx context.Context, q question) (*toolcheck.Execution, *refusal) {
	var advice string
	if q.push.arguments = s.pushArguments(q); s.hooks.Pushes != nil {
		q.push.arguments, advice = s.hooks.Pushes.Prepare(q.push.arguments)
	}
	arguments, _ := json.Marshal(q.push.arguments)              // strings, integers and booleans
	if err, ok := s.denied.Load(sha256.Sum256(arguments)); ok { // a run that retries must not wear its approvers down
		s.pushDone(q, nil, err.(error))
		return nil, deny(rulePush, "%v", err)
	}
	var shown string
	e, err := s.hooks.Actions.Authorize(ctx, toolcheck.Call{
		Operation: kind.ActionPush, Arguments: arguments, Wait: pushWait,
		Progress: func(message string) {
			if message == shown {
				q.push.Say("") // a client that has left must not use the approval
				return
			}
			shown = message
			q.push.Say(message)
		},
	})
	if toolcheck.IsDenied(err) {
		s.denied.Store(sha256.Sum256(arguments), err)
	}
	if toolcheck.IsDenied(err) {
		s.pushDone(q, nil, err)
	} else if err != nil {
		s.pushDone(q, nil, cmp.Or(ctx.Err(), err))
	}
	reasons := q.push.arguments.Findings // for which it needs a person, whatever policy says
	if !q.push.arguments.RunRepository {
		reasons = append([]string{"it goes to another repository than that of --repo"}, reasons...)
	}
	switch {
	case toolcheck.IsPending(err):
		advice = cmp.Or(advice, "Nothing was pushed. Push the same commits again to continue this request.")
		no := deny(rulePush, "%s\n%s", toolcheck.Notice(err), advice)
		no.outcome = kind.FlowNeedsApproval
		return nil, no
	case err != nil:
		return nil, deny(rulePush, "%v", err)
	case e.Edited != nil:
		s.reportPush(q, e, true)
		return nil, deny(rulePush, "nothing was pushed, because an approver asks for another push: %s", e.Edited)
	case len(reasons) > 0 && !e.Approved:
		s.abortPush(q, e, errNoApprover)
		return nil, deny(rulePush, "nothing was pushed: %s\n%v", strings.Join(reasons, "; "), errNoApprover)
	}
	return e, nil
}

// abortPush ends a push that the ledger has allowed, and that is not sent.
func (s *Session) abortPush(q question, e *toolcheck.Execution, cause error) {
	s.pushDone(q, nil, cause)
	_ = s.hooks.Actions.Report(context.WithoutCancel(s.ctx), e, false) // otherwise its outcome becomes unknown
}

func (s *Session) pushDone(q question, updated []string, err error) {
	if s.hooks.Pushes != nil {
		s.hooks.Pushes.Done(q.push.arguments, updated, err)
	}
}

// reportPush records the server's report. Without one, the ledger marks the outcome as unknown.
func (s *Session) reportPush(q question, e *toolcheck.Execution, unsent bool) {
	updated, refused := q.push.Outcome()
	for _, u := range q.push.Updates {
		switch key := (branch{q.endpoint, q.push.repository, u.Ref}); {
		case createsOwnBranch(u) && slices.Contains(updated, u.Ref):
			s.created.Store(key, true)
		case gitwire.IsZero(u.New) && !refused && !unsent:
			s.created.Delete(key)
		}
	}
	s.pushDone(q, updated, nil)
	actions := s.hooks.Actions
	if len(updated) == 0 && !refused && !unsent {
		actions.Forget(e)
	} else if err := actions.Report(context.WithoutCancel(s.ctx), e, len(updated) > 0); err != nil && actions.Logf != nil {
		actions.Logf("%s: %v", kind.ActionPush, err)
	}
}
