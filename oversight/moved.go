package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// EndBudgetRequests cancels the pending budget requests of an account that moves, because they ask
// the managers of its old team. It examines the newest MaxPending; checkBudgetTeam stops any other.
// The result belongs in the decision of a handler that declares Tables.
func (o *Oversight) EndBudgetRequests(v ledger.View, account nhi.ID, at int64) (all ledger.Decision) {
	if v.Active() < level.TeamMoves {
		return all
	}
	var ids []uint64
	v.Scan(TableByAgent, account[:], nil, true, func(key, _ []byte) bool {
		ids = append(ids, keyIndex(key))
		return len(ids) < MaxPending
	})
	for _, id := range ids {
		r, ok := load(v, id)
		if !ok || r.Budget == nil || r.Budget.Account != account || r.status.State != kind.StatePending {
			continue
		}
		r.become(kind.StateCancelled, at)
		r.leaf(kind.Closed, kind.Resolution{State: kind.StateCancelled, Time: at})
		r.notify(Notice{Topic: TopicBudgetDecided, To: []nhi.ID{r.Agent}})
		o.acceptInto(&all, v, r, at)
	}
	return all
}

// leftTeam reports whether a budget request's account is no longer below the team that it asks.
func (o *Oversight) leftTeam(v ledger.View, r *requestRow) bool {
	return v.Active() >= level.TeamMoves && r.Budget != nil && !r.Team.IsZero() &&
		!slices.Contains(o.ancestors(v, r.Budget.Account), r.Team)
}

// checkBudgetTeam refuses the old managers' votes on a budget request that EndBudgetRequests missed:
// an account above it moved, or it is older than level.TeamMoves.
func (o *Oversight) checkBudgetTeam(v ledger.View, r *request, human nhi.ID) *ledger.Decision {
	if !o.leftTeam(v, &r.requestRow) || administersBudgets(v, human) {
		return nil
	}
	return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
		Reason: kind.ReasonNotEligible, Hint: "the account has moved to another team; its owner must request the budget again",
	}))
}

// checkClaimTeam refuses a claim if the agent has left the team whose approvers the request asked.
func (o *Oversight) checkClaimTeam(v ledger.View, ev *ledger.Event, r *request) *ledger.Decision {
	if !r.AnyMember || r.Team.IsZero() {
		return nil
	}
	if CallerTeam(v, ev.Chain, r.Account, o.ancestors).Account == r.Team {
		return o.checkOwnersTeam(v, r.Members)
	}
	return new(refuse(verify.OutcomeRevoked, kind.Refusal{
		Reason: kind.ReasonApproverGone, State: r.status.State,
		Hint: "the agent has left the team that approved this; request the action again",
	}))
}
