package approval

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// The values of Summary.DecidedBy.
const (
	ByPolicy      = "policy"
	ByOwnerPrompt = "owner_prompt" // the client's report, not a signature
	ByOwner       = "owner"
	ByOwnerAlways = "owner_always"
	ByApprovers   = "approvers"
)

// checkOwner returns the chains that a request can ask. If the policy left it to the agent's owner,
// that is only the built-in chain, and checkOwner sets v.owner.
func (v *verifier) checkOwner(r *record, policy authz.Bundle) ([]kind.Chain, error) {
	published, err := kind.DecodeChains(policy.Chains)
	if err != nil {
		return nil, container.Uninterpreted(err)
	}
	defined := slices.ContainsFunc(published, func(c kind.Chain) bool { return c.Name == kind.OwnerChain })
	if defined || len(v.file.Chains) != 1 || v.file.Chains[0].Name != kind.OwnerChain {
		if !v.file.Owner.IsZero() {
			return nil, errors.New("the file names an owner, but the request does not ask the built-in owner chain")
		}
		return published, nil
	}
	root := r.chain[0]
	asksOthers := func(step []nhi.ID) bool { return !slices.Equal(step, []nhi.ID{root}) }
	if len(r.chain) == 1 || !v.identities[root].human || slices.ContainsFunc(v.file.Chains[0].Steps, asksOthers) || !v.file.Owner.IsZero() && v.file.Owner != root {
		return nil, errors.New("the owner is not the person at the root of the request's delegation chain")
	}
	engine, err := authz.Compile(policy)
	if err != nil {
		return nil, container.Uninterpreted(err)
	}
	if len(v.file.Policies) == 0 || slices.ContainsFunc(v.file.Policies, func(rule string) bool { return engine.ChainOf(rule) != kind.OwnerChain }) {
		return nil, errors.New("the rules that matched do not all leave the action to the owner")
	}
	v.owner, v.summary.Owner = root, &v.identities[root].Identity
	return []kind.Chain{kind.AskOwner(root)}, nil
}

// covers reports whether a standing grant applies to the request. Only the ledger's parser of shell
// commands can match the command of an "always" grant.
func (v *verifier) covers(r *record, b *kind.StandingBody) bool {
	if v.owner.IsZero() {
		return v.request.Time < r.Time+b.Duration && v.matchesStanding(b)
	}
	author, _ := r.actor()
	return b.Always && author == v.owner && b.Agent == v.owner && b.Operation == v.action.Operation
}

// checkPrompted checks a claim with which the client reports its own prompt.
func (v *verifier) checkPrompted(claim *record, claimed *kind.Claimed) error {
	r := v.request
	switch {
	case v.owner.IsZero() || !strings.HasPrefix(v.action.Operation, "tool.") || len(v.summary.Reserves) > 0:
		return fmt.Errorf("%s reports a prompt, but the request is not a tool call that is left to the owner", claim)
	case v.grant != nil: // the owner had already confirmed it
		return nil
	case claim.body.(*kind.ClaimBody).ActionDigest != v.action.Digest() || claim.Agent != r.Agent || claim.Link != r.Link:
		return fmt.Errorf("%s is for another action, agent or delegation than the request", claim)
	case claimed.StartBy != v.end: // only the claim of a pending request lasts until its end
		return errors.New("the file lacks the grant")
	}
	v.summary.DecidedBy = ByOwnerPrompt
	return nil
}

// decider returns who is behind a grant or a denial.
func (v *verifier) decider() string {
	switch {
	case v.owner.IsZero():
		return ByApprovers
	case slices.ContainsFunc(v.votes, func(one *vote) bool { return one.Counted && one.standing != nil }):
		return ByOwnerAlways
	}
	return ByOwner
}

// ownerText is decisionText for an action that the policy left to the owner.
func (s *Summary) ownerText(action string) string {
	text := "Policy left " + action + " to the agent's owner, " + s.Owner.shortName() + "; no second person was asked. "
	switch s.Outcome {
	case kind.StatePending.String():
		return text + "The request is pending in this file."
	case kind.StateDenied.String(), "edited", "responded":
		return text + "The owner denied it."
	case kind.StateExpired.String():
		return text + "The request expired without a decision."
	case kind.StateCancelled.String():
		return text + "The request was cancelled."
	case kind.StateWithdrawn.String():
		return text + "The owner withdrew the confirmation before it was used."
	}
	switch {
	case s.DecidedBy == ByOwnerAlways:
		text += "The owner always allows it. "
	case s.DecidedBy == ByOwner:
		text += "The owner confirmed it. "
	default:
		text += "The client said that it would ask the owner; this is the client's report, not a signature. "
		if s.Report == nil {
			return text + "This file has no result: the owner may have declined, or the call may have run."
		}
	}
	return text + s.executionText()
}
