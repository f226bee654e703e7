package oversight

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// A request copies its team's approvers when it opens. This file keeps that copy from outlasting a
// change of the approvers, or the agent's move to another team.

// maxTeamScan is how many of a team's pending requests one move examines.
const maxTeamScan = 256

// teamSteps returns the value of requestRow.TeamSteps.
func teamSteps(chains []kind.Chain) []byte {
	bits := make([]byte, len(chains))
	for i := range chains {
		for j, s := range chains[i].Steps {
			if s.Team {
				bits[i] |= 1 << j
			}
		}
	}
	return bits
}

// removedFrom returns a bit for each chain that could ask a human only as an approver of the team, if
// the team's record has changed and no longer includes them.
func (r *request) removedFrom(v ledger.View, human nhi.ID) (chains uint32) {
	if len(r.TeamSteps) == 0 {
		return 0
	}
	team := TeamOf(v, r.Team)
	if team.Index < r.id {
		return 0
	}
	seat := r.seatOwner(human)
	entry := people.Get(v, seat)
	if kind.HasID(team.People, seat) || slices.ContainsFunc(team.Groups, func(group string) bool { return entry.Membership(group) != 0 }) {
		return 0
	}
	for i := range r.Chains {
		askedOtherwise := r.TeamSteps[i] == 0
		for j := range r.Chains[i].Steps {
			if s := &r.Chains[i].Steps[j]; r.TeamSteps[i]&(1<<j) == 0 && (kind.HasID(s.Eligible, human) || groupOf(entry, s) != "") {
				askedOtherwise = true
			}
		}
		if !askedOtherwise {
			chains |= 1 << i
		}
	}
	return chains
}

// agentLeftTeam reports whether an agent is no longer in the team whose approvers its request asks.
func (o *Oversight) agentLeftTeam(v ledger.View, r *request) bool {
	if v.Active() < level.TeamChanges || !r.AnyMember || r.Team.IsZero() {
		return false
	}
	// A sign-in can revoke the chain with the move, so read it as it was when the request opened.
	chain, _ := registry.ResolveChain(ledger.RegistryView(v), r.Link, r.id) // nil without a delegation
	return CallerTeam(v, chain, r.Account, o.ancestors).Account != r.Team
}

// EndTeamRequests ends the pending requests of the agents that an account's move takes out of their
// team. They expire, because released clients expect a signed event for a cancellation. moved is the
// view after the move. checkAgentTeam stops any request beyond maxTeamScan. The result belongs in the
// decision of a handler that declares Tables.
func (o *Oversight) EndTeamRequests(v, moved ledger.View, account nhi.ID, at int64) (all ledger.Decision) {
	if v.Active() < level.TeamChanges {
		return all
	}
	var ids []uint64
	if team := CallerTeam(v, nil, account, o.ancestors).Account; !team.IsZero() {
		v.Scan(TableByHuman, append(team[:], phasePending), nil, true, func(key, _ []byte) bool {
			ids = append(ids, keyIndex(key))
			return len(ids) < maxTeamScan
		})
	}
	for _, id := range ids {
		r, ok := load(v, id)
		if !ok || !o.agentLeftTeam(moved, r) {
			continue
		}
		r.become(kind.StateExpired, at)
		r.leaf(kind.Expired, kind.Resolution{State: kind.StateExpired, Time: at})
		if !r.isDecidedLate(v) { // otherwise accept tells them
			r.tellOwner(v)
		}
		o.acceptInto(&all, v, r, at)
	}
	return all
}

// acceptInto adds the changes of a request to a decision.
func (o *Oversight) acceptInto(all *ledger.Decision, v ledger.View, r *request, at int64) {
	d := o.accept(v, r, at, nil)
	all.Writes = append(all.Writes, d.Writes...)
	all.Timers = append(all.Timers, d.Timers...)
	all.Leaves = append(all.Leaves, d.Leaves...)
}

// checkOwnersTeam refuses to ask a team, or to use its votes, for a person who has signed in without
// its group. Their agent moves only with their next login or refresh.
func (o *Oversight) checkOwnersTeam(v ledger.View, members []nhi.ID) *ledger.Decision {
	if v.Active() < level.TeamChanges || o.cfg.Reassigned == nil || !o.cfg.Reassigned(v, members) {
		return nil
	}
	return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
		Reason: kind.ReasonNotEligible, Hint: "the agent's owner has left this team; they must run `creto login`, and restart the agent",
	}))
}

// checkAgentTeam refuses a vote that checkClaimTeam would make useless.
func (o *Oversight) checkAgentTeam(v ledger.View, r *request) *ledger.Decision {
	if r.status.State != kind.StatePending || !r.AnyMember || r.Team.IsZero() {
		return nil
	}
	if !o.agentLeftTeam(v, r) {
		return o.checkOwnersTeam(v, r.Members)
	}
	return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
		Reason: kind.ReasonNotEligible, Hint: "the agent has moved to another team, and must request the action again",
	}))
}
