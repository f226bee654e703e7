package approvalapi

import (
	"bytes"
	"cmp"
	"sync"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// proposal is an action as a caller describes it. Its arguments go in an addendum, unless the ledger
// must read them or an approver has suggested them in the log.
type proposal struct {
	bare      kind.Action // without parameters or arguments
	arguments []byte      // canonical
	// plainForms returns the parameters that a logged action with the same values can have. Not all
	// arguments have any.
	plainForms func() [][]byte

	// A repeatable proposal repeats an allowed action only if that has the same execution.
	repeatable bool
	execution  nhi.Digest
	// An exclusive proposal cannot share its key with other arguments that can run, or have run.
	exclusive bool
}

func newProposal(agent nhi.ID, a *cretov1.ApprovalAction) (*proposal, error) {
	p := &proposal{bare: kind.Action{Operation: a.GetOperation(), Resource: a.GetResource(), Parameters: []byte("{}"), Agent: agent, Run: a.GetRun()}}
	var err error
	if p.arguments, err = kind.CanonicalArguments([]byte(a.GetParameters())); err == nil {
		_, err = p.bare.Check()
	}
	if err != nil {
		return nil, invalid(err)
	}
	p.plainForms = sync.OnceValue(func() [][]byte { return plainForms(p.arguments) })
	return p, nil
}

// plainForms returns arguments as the parameters of a logged action: converted, and as they are.
// The two differ if a name looks escaped.
func plainForms(arguments []byte) (forms [][]byte) {
	// Converting large arguments only to find that they do not fit would slow every such call.
	if len(arguments) > 4*kind.MaxParameters {
		return nil
	}
	if converted, err := kind.PlainParameters(arguments); err == nil {
		forms = append(forms, converted)
	}
	if bytes.Contains(arguments, []byte(`_":`)) {
		if same, err := kind.CanonicalParameters(arguments); err == nil {
			forms = append(forms, same)
		}
	}
	return forms
}

// proposal parses a token's action. One without a resource is about the token's account.
func (a *agent) proposal(action *cretov1.ApprovalAction) (*proposal, error) {
	if action.GetResource() == "" {
		action = &cretov1.ApprovalAction{
			Operation: action.GetOperation(), Resource: "account:" + cmp.Or(a.token.Account, a.tenant).String(),
			Parameters: action.GetParameters(), Run: action.GetRun(),
		}
	}
	return newProposal(a.token.Agent, action)
}

// plain returns the first action with the proposal's values as logged parameters that is wanted.
func (p *proposal) plain(wanted func(*kind.Action) bool) (a kind.Action, ok bool) {
	a = p.bare
	for _, a.Parameters = range p.plainForms() {
		if wanted(&a) {
			return a, true
		}
	}
	return a, false
}

// withAddendum returns the action with the arguments that have a salted digest.
func (p *proposal) withAddendum(digest nhi.Digest) kind.Action {
	a := p.bare
	a.Arguments = digest
	return a
}

// hasArguments reports whether the proposal's values are those of a stored addendum.
func (p *proposal) hasArguments(stored []byte) bool { return bytes.Equal(p.arguments, stored) }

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
	case p.bare.Operation == meterkind.Raise: // Apply reads a raise's parameters
		out.action = p.bare
		if out.action.Parameters, err = kind.PlainParameters(p.arguments); err != nil {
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
		out.action, ok = p.plain(func(a *kind.Action) bool { return bytes.Equal(a.Parameters, old.Suggested) })
		return out, ok, nil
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
	} else if plain, ok := p.plain(func(x *kind.Action) bool { return x.Digest() == a.ActionDigest }); ok {
		action = plain
	}
	return action.Digest(), nil
}
