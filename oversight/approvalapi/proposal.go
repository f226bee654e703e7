package approvalapi

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// proposal is an action as a caller describes it. The ledger's state decides whether it is logged
// with plain parameters or with an addendum.
type proposal struct {
	bare      kind.Action // without parameters or arguments
	arguments []byte      // canonical; nil unless the caller asked for an erasable action
	// parameters returns the plain form, which not all arguments have.
	parameters func() ([]byte, error)

	// A repeatable proposal repeats an allowed action only if that has the same execution.
	repeatable bool
	execution  nhi.Digest
}

func newProposal(agent nhi.ID, a *cretov1.ApprovalAction) (*proposal, error) {
	p := &proposal{bare: kind.Action{Operation: a.GetOperation(), Resource: a.GetResource(), Parameters: []byte("{}"), Agent: agent, Run: a.GetRun()}}
	checked, text := p.bare, []byte(cmp.Or(a.GetParameters(), "{}"))
	var err error
	if a.GetErasable() {
		p.arguments, err = kind.CanonicalArguments(text)
		p.parameters = sync.OnceValues(func() ([]byte, error) { return kind.PlainParameters(p.arguments) })
	} else {
		checked.Parameters, err = kind.CanonicalParameters(text)
		if err != nil && a.GetOperation() != meterkind.Raise { // a raise's parameters are always plain
			if _, asErasable := kind.CanonicalArguments(text); asErasable == nil {
				err = fmt.Errorf(`%w; or set "erasable": true in the action, because erasable parameters can be longer and hold any JSON value`, err)
			}
		}
		p.parameters = func() ([]byte, error) { return checked.Parameters, nil }
	}
	if err == nil {
		_, err = checked.Check()
	}
	if err != nil {
		return nil, invalid(err)
	}
	return p, nil
}

// proposal parses a token's action. An erasable one without a resource is about the token's account.
func (a *agent) proposal(action *cretov1.ApprovalAction) (*proposal, error) {
	if action.GetErasable() && action.GetResource() == "" {
		action = &cretov1.ApprovalAction{
			Operation: action.GetOperation(), Resource: "account:" + cmp.Or(a.token.Account, a.tenant).String(),
			Parameters: action.GetParameters(), Run: action.GetRun(), Erasable: true,
		}
	}
	return newProposal(a.token.Agent, action)
}

func (p *proposal) erasable() bool { return p.arguments != nil }

// plain returns the action with plain parameters, if it has that form.
func (p *proposal) plain() (a kind.Action, ok bool) {
	// Converting large arguments only to find that they do not fit would slow every such call.
	if len(p.arguments) > 4*kind.MaxParameters {
		return a, false
	}
	parameters, err := p.parameters()
	a = p.bare
	a.Parameters = parameters
	return a, err == nil
}

// withAddendum returns the action with the arguments that have a salted digest.
func (p *proposal) withAddendum(digest nhi.Digest) kind.Action {
	a := p.bare
	a.Arguments = digest
	return a
}

// hasArguments reports whether the proposal's values are those of a stored addendum.
func (p *proposal) hasArguments(stored []byte) bool {
	if p.erasable() {
		return bytes.Equal(p.arguments, stored)
	}
	want, _ := p.parameters()
	got, err := kind.PlainParameters(stored)
	return err == nil && bytes.Equal(got, want)
}

func errErased(hint string) error {
	return &Refusal{Outcome: verify.OutcomeClosed, Refusal: kind.Refusal{Reason: kind.ReasonErased, Hint: hint}}
}

// plan is an earlier request that a proposal repeats, or else the form in which to request it.
type plan struct {
	repeats   uint64
	action    kind.Action
	arguments nhi.Addendum // if the action is erasable
	key       nhi.Digest   // for the request's body
}

// plan decides how to request a proposal. The key may be zero.
func (s *State) plan(p *proposal, key nhi.Digest, supersedes uint64) (plan, error) {
	repeats, slot, err := s.findRepeat(p, key, supersedes)
	if repeats != 0 || err != nil {
		return plan{repeats: repeats}, err
	}
	out, suggested, err := s.planSuggestion(p, supersedes)
	switch {
	case err != nil || suggested:
	case !p.erasable() || p.bare.Operation == meterkind.Raise: // Apply reads a raise's parameters
		out.action = p.bare
		if out.action.Parameters, err = p.parameters(); err != nil {
			return out, invalid(err)
		}
	default:
		var digest nhi.Digest
		out.arguments, digest = NewAddendum(p.arguments)
		out.action = p.withAddendum(digest)
	}
	if out.key = key; out.action.Erasable() && key != (nhi.Digest{}) {
		out.key = kind.SlotKey(key, slot)
	}
	return out, err
}

// planSuggestion returns a proposal in the form in which an approver suggested it, so that its digest
// matches. If nobody did, ok is false, and Apply refuses the request.
func (s *State) planSuggestion(p *proposal, supersedes uint64) (out plan, ok bool, err error) {
	if supersedes == 0 {
		return out, false, nil
	}
	old, ok := oversight.GetApproval(s.View, supersedes)
	switch {
	case !ok || old.Agent != p.bare.Agent:
		return out, false, nil
	case old.SuggestedArguments == nhi.Digest{}:
		out.action, ok = p.plain()
		return out, ok && bytes.Equal(out.action.Parameters, old.Suggested), nil
	}
	if out.arguments, ok = s.SaltedAddendum(old.Denial, old.SuggestedArguments); !ok {
		return out, false, cmp.Or(s.err, errErased("the suggested arguments were erased; request the action without supersedes"))
	}
	out.action = p.withAddendum(old.SuggestedArguments)
	return out, p.hasArguments(out.arguments.Data), nil
}

// claimDigest returns the action digest with which to claim a request. If the proposal has other
// values, Apply refuses the claim, and the digest reveals nothing about erasable arguments.
func (s *State) claimDigest(p *proposal, a *oversight.Approval) (nhi.Digest, error) {
	action := p.withAddendum(nhi.Digest{0: 1}) // the digest of no addendum
	if a.Action.Erasable() {
		switch stored, erased, err := s.either(nil, a.ID, a.Action.Arguments); {
		case err != nil:
			return nhi.Digest{}, err
		case erased:
			return nhi.Digest{}, errErased("the action's arguments were erased; request it again with a new idempotency key")
		case p.hasArguments(stored):
			action.Arguments = a.Action.Arguments
		}
	} else if plain, ok := p.plain(); ok && (!p.erasable() || plain.Digest() == a.ActionDigest) {
		action = plain
	}
	return action.Digest(), nil
}
