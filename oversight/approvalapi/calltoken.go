package approvalapi

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/calltoken"
	"github.com/creto-systems/creto/oversight/kind"
)

// errPrompted exists because an agent can lie about a prompt.
var errPrompted = invalid(errors.New("no call token: a client's own prompt is not an approval; claim the request after its owner confirms it in Creto"))

// tokenAction describes a proposal for a call token. Callers use it before they submit anything, so
// that an action that can have no token does not use up its approval.
func (a *agent) tokenAction(p *proposal) (*calltoken.Action, error) {
	if err := a.cfg.Tokens.Check(); err != nil {
		return nil, err
	}
	if p.bare.Operation == meterkind.Raise {
		return nil, invalid(fmt.Errorf("no call token: the ledger performs %s itself", meterkind.Raise))
	}
	action, err := calltoken.NewAction(p.bare.Operation, p.bare.Resource, cmp.Or(a.token.Account, a.tenant), p.arguments)
	if err != nil {
		return nil, invalid(fmt.Errorf("no call token: %w", err))
	}
	return action, nil
}

// checkLogged refuses arguments that equal a request's only as plain parameters, which omit nulls
// and quote fractions. A token must name exactly what policy and approvers saw.
func (s *State) checkLogged(a *oversight.Approval, action *calltoken.Action) error {
	logged, erased, err := s.either(a.Action.Parameters, a.ID, a.Action.Arguments)
	if err != nil {
		return err
	}
	if erased {
		return errErased("no call token: the action's arguments were erased")
	}
	if digest, err := calltoken.Digest(logged); err != nil || digest != action.Arguments {
		return &Refusal{Outcome: verify.OutcomeConflict, Refusal: kind.Refusal{
			Reason: kind.ReasonDigest, Hint: "no call token: the arguments are not exactly those of the request; use them as the request shows them",
		}}
	}
	return nil
}

// claimedCall returns the content of a claim's token, if the action may still start.
func (s *State) claimedCall(a *oversight.Approval, action *calltoken.Action) (*calltoken.Call, error) {
	if a.Prompted {
		return nil, errPrompted
	}
	if a.State != kind.StateClaimed {
		return nil, &Refusal{Outcome: verify.OutcomeClosed, Refusal: kind.Refusal{
			Reason: kind.ReasonOver, Hint: fmt.Sprintf("no call token: request %d is %s", a.ID, a.State),
		}}
	}
	if _, stopped := oversight.Stopped(s.View, a.Members); stopped {
		return nil, &Refusal{Outcome: verify.OutcomeFrozen, Refusal: kind.Refusal{
			Reason: kind.ReasonStopped, Hint: "no call token: a kill switch stops this agent",
		}}
	}
	if err := s.checkLogged(a, action); err != nil {
		return nil, err
	}
	caller, err := s.Caller(a.Agent, a.Link)
	if err != nil {
		return nil, err
	}
	call := &calltoken.Call{Caller: caller, Action: action, RequestDigest: a.RequestDigest, Index: a.Claim, Time: time.Unix(0, a.Since)}
	if a.Allowed {
		return call, nil
	}
	call.Approval = &calltoken.Approval{Request: a.ID, ByOwner: !a.Owner.IsZero()}
	for _, v := range a.Votes {
		if v.Counted && v.Withdrawn == 0 && (v.Choice == kind.Approve || v.Choice == kind.BreakGlass) {
			call.Approval.Approvers = append(call.Approval.Approvers, calltoken.Approver{
				Identity: s.identity(v.Human), Assurance: v.Assurance.String(), Standing: v.Standing, BreakGlass: v.Choice == kind.BreakGlass,
			})
		}
	}
	return call, nil
}

// Caller names a token's holder and those it acts for. A service without a delegation is its own subject.
func (s *State) Caller(holder nhi.ID, link nhi.LinkID) (c calltoken.Caller, err error) {
	members := []nhi.ID{holder, holder}
	if !link.IsZero() {
		chain, err := registry.ResolveChain(ledger.RegistryView(s.View), link, s.NextIndex())
		if err != nil {
			return c, status.Errorf(codes.Unauthenticated, "the token's delegation is not valid: %v", err)
		}
		members, c.Delegation = chain.Members(), string(s.Delegation(chain))
	}
	c.Identity = s.identity(members[0])
	for _, id := range members[1:] {
		c.Actor = &calltoken.Actor{Identity: s.identity(id), Prior: c.Actor}
	}
	return c, nil
}

// Delegation says how the first agent of a chain came to act for its root.
func (s *State) Delegation(chain *registry.Chain) authn.Delegation {
	return s.cfg.Delegation(s.View, chain.Links[0])
}

// identity has only an e-mail address that an admin or SCIM set, never the one from a sign-in.
func (s *State) identity(id nhi.ID) calltoken.Identity {
	if person, ok := s.Approver(id); ok {
		return calltoken.Identity{ID: id.String(), Type: registry.Human.String(), Name: person.GetName(), Email: person.GetEmail()}
	}
	out := calltoken.Identity{ID: id.String(), Name: s.Personal(id).Name}
	if who, err := registry.ResolveIdentity(ledger.RegistryView(s.View), id, s.NextIndex()); err == nil {
		out.Type = who.Type.String()
	}
	return out
}
