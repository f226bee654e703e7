package oversight

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// DecideAction is Engine.Decide for an action that can be approved. chains are the policy's encoded
// chains. A second person's approval also covers the rules that ask the owner, so a decision never
// names both.
func DecideAction(e *authz.Engine, chains []byte, req *authz.Request, satisfied []string, guards []*authz.Guard, epochs authz.Epochs) authz.Decision {
	d := e.Decide(req, satisfied, guards, epochs)
	ofOthers := func(rule string) bool { return e.ChainOf(rule) != kind.OwnerChain }
	if !slices.Contains(d.Chains, kind.OwnerChain) || !slices.ContainsFunc(slices.Concat(d.Policies, d.Satisfied), ofOthers) || definesOwner(chains) {
		return d
	}
	return e.Decide(req, slices.Concat(satisfied, slices.DeleteFunc(d.Policies, ofOthers)), guards, epochs)
}

// LeftToOwner reports whether a decision of DecideAction asks the agent's owner instead of approvers.
func LeftToOwner(d *authz.Decision, chains []byte) bool {
	return namesOnlyOwner(d.Chains, d.Policies) && !definesOwner(chains)
}

// asksOwner is LeftToOwner for Apply, whose caller has found that the policy does not define the chain.
func asksOwner(v ledger.View, verdict *ledger.Verdict) bool {
	return v.Active() >= level.OwnerConfirms && namesOnlyOwner(verdict.Chains, verdict.Policies)
}

// namesOnlyOwner is false if a delegation requires the chain, because its issuer wanted another person.
func namesOnlyOwner(chains, rules []string) bool {
	return slices.Equal(chains, []string{kind.OwnerChain}) && !slices.Contains(rules, authz.LinkPolicy(kind.OwnerChain))
}

func definesOwner(encoded []byte) bool {
	chains, err := kind.DecodeChains(encoded)
	return err != nil || len(chainsNamed(chains, []string{kind.OwnerChain})) > 0
}

// excludes reports whether a human cannot decide a request because the requester acts for them, or
// because they caused it.
func (r *requestRow) excludes(v ledger.View, human nhi.ID) bool {
	return human != r.Owner && (samePerson(v, human, r.barredPeople()...) || r.isNewOwner(v, human))
}

// promptable reports whether a client can confirm a request with its own prompt. Only hooks send tool.*
// actions, and they are no security boundary, so an agent that lies about the prompt gains nothing.
func (r *request) promptable() bool {
	return !r.Owner.IsZero() && isTool(r.Action.Operation) && len(r.Reserve) == 0
}

// decideAlways records an owner's confirmation in advance.
func decideAlways(v ledger.View, by *people.Actor, b *kind.StandingBody, at int64) ledger.Decision {
	grants := usableGrants(v, by.ID)
	same := slices.IndexFunc(grants, func(g *StandingGrant) bool { return g.repeats(v, b) })
	switch {
	case !by.IsHuman() || by.Assurance < kind.AssuranceSession || b.Agent != by.ID:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotSigner, Hint: "a person can always allow a call only for their own agents, with a console session or stronger",
		})
	case same >= 0:
		return refuse(verify.OutcomeExists, kind.Refusal{Reason: kind.ReasonDuplicate, Index: grants[same].ID, Hint: "you already always allow this"})
	case len(grants) >= MaxAlwaysGrants:
		return refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("a person can always allow at most %d commands and tools; revoke some", MaxAlwaysGrants),
		})
	}
	g := StandingGrant{ID: v.NextIndex(), Human: by.ID, Assurance: by.Assurance, Passkey: by.Passkey, Terms: *b, End: at, Definition: definitionOf(v, b)}
	g.Terms.By = kind.Actor{}
	return ledger.Decision{Writes: g.writes()}
}

// matchingAlways returns a grant of the owner that covers a call, if there is one. Grants for commands
// cover it if the policy would allow the call without those commands.
func (o *Oversight) matchingAlways(v ledger.View, q *Question) []uint64 {
	if q.Chain == nil {
		return nil
	}
	ids := make(map[string]uint64)
	var commands []string
	for _, g := range usableGrants(v, q.Chain.Root) {
		switch {
		case !g.Terms.Always || g.Terms.Operation != q.Action.Operation:
		case g.Terms.Command == "":
			return []uint64{g.ID}
		default:
			if command := q.commandOf(g); command != "" {
				ids[command] = g.ID
				commands = append(commands, command)
			}
		}
	}
	if len(commands) == 0 || o.cfg.ParseToolWithout == nil || q.Request.Arguments == nil {
		return nil
	}
	parsed, removed := o.cfg.ParseToolWithout(&q.Request, commands)
	req := q.Request
	req.Arguments = new(*req.Arguments)
	AddParsed(&req, func(*authz.Request) (authz.Value, bool) { return parsed, true })
	if len(removed) == 0 || q.Decide(&req).Outcome != authz.Allow {
		return nil
	}
	return []uint64{ids[removed[0]]}
}

// commandOf returns the command that a grant allows, or "" if it was erased.
func (q *Question) commandOf(g *StandingGrant) string {
	digest, erasable := g.Terms.CommandDigest()
	if !erasable {
		return g.Terms.Command
	}
	command, _ := q.plaintext.StoredAddendum(g.ID, digest) // without it, the owner is asked
	return string(command)
}

// applyAlways confirms a new request with the edge's result of matchingAlways.
func (r *request) applyAlways(v ledger.View, matched []uint64, at int64) {
	for _, g := range usableGrants(v, r.Owner) {
		if r.status.State == kind.StatePending && g.Terms.Always && slices.Contains(matched, g.ID) && g.coversDefinition(v, r.definition) && mayDecide(v, r.Owner) {
			r.useGrant(v, g, at)
		}
	}
}
