package oversight

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// TableManagers maps an account to its managers, and holds the records of teams.
const TableManagers ledger.Table = 0x9b

// TopicBudgetDecided tells a person how their budget request ended.
const TopicBudgetDecided = "approval.budget_decided"

// Managers returns an account's own managers, ascending.
func Managers(v ledger.View, account nhi.ID) []nhi.ID {
	value, ok := v.Get(TableManagers, account[:])
	if !ok {
		return nil
	}
	return *rows.Decode[[]nhi.ID](TableManagers, account[:], value)
}

// ManagedBy returns the accounts that a person manages.
func ManagedBy(v ledger.View, person nhi.ID) (accounts []nhi.ID) {
	v.Scan(TableManagers, nil, nil, false, func(key, value []byte) bool {
		if len(key) == len(nhi.ID{}) && kind.HasID(*rows.Decode[[]nhi.ID](TableManagers, key, value), person) {
			accounts = append(accounts, nhi.ID(key))
		}
		return true
	})
	return accounts
}

func (o *Oversight) setManagers(v ledger.View, ev *ledger.Event, b *kind.ManagersBody) ledger.Decision {
	switch {
	case !ledger.ByTenantAdmin(v, ev):
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "only the authority or a tenant admin can set a team's managers"})
	case len(o.ancestors(v, b.Account)) == 0:
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonInvalid, Hint: "the team must be an account below the root account"})
	case slices.ContainsFunc(b.Managers, func(id nhi.ID) bool { _, ok := human(v, id); return !ok }):
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonInvalid, Hint: "every manager must be a registered person"})
	case len(b.Managers) == 0:
		return ledger.Decision{Writes: []ledger.Write{{Table: TableManagers, Key: b.Account[:], Delete: true}}}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableManagers, Key: b.Account[:], Value: canon.MustMarshal(b.Managers)}}}
}

func (o *Oversight) ancestors(v ledger.View, account nhi.ID) []nhi.ID {
	if o.cfg.Ancestors == nil {
		return nil
	}
	return o.cfg.Ancestors(v, account)
}

// administersBudgets reports whether a person could set any budget without a request.
func administersBudgets(v ledger.View, id nhi.ID) bool {
	who, ok := human(v, id)
	return ok && ledger.RolesOf(v, who).Has(roles.TenantAdmin) && ledger.DelegatedAdmin(v)
}

// decidesBudget reports whether a person whom a budget request asked still has the right to decide it.
func (r *requestRow) decidesBudget(v ledger.View, person nhi.ID) bool {
	return kind.HasID(Managers(v, r.Team), person) || administersBudgets(v, person)
}

// PendingBudgetRequest returns a person's pending request for the budget of a raise.
func PendingBudgetRequest(v ledger.View, person nhi.ID, raise *kind.BudgetRaise, at int64) (id uint64, ok bool) {
	var ids []uint64
	v.Scan(TablePending, person[:], nil, false, func(key, _ []byte) bool {
		ids = append(ids, keyIndex(key))
		return true
	})
	for _, id := range ids {
		r, ok := load(v, id)
		if !ok || r.Budget == nil || r.Budget.Account != raise.Account || r.Budget.Meter != raise.Meter || r.Budget.Period != raise.Period {
			continue
		}
		if r.settle(v, at); r.status.State == kind.StatePending {
			return id, true
		}
	}
	return 0, false
}

// maxLoginRequests limits the budget requests that a login makes in an hour. Each one mails the
// managers, and an agent can use its person's login.
const maxLoginRequests = 5

// askedTooOften reports whether a person has made maxLoginRequests requests in the last hour.
func askedTooOften(v ledger.View, person nhi.ID, at int64) bool {
	var latest []uint64
	v.Scan(TableByAgent, person[:], nil, true, func(key, _ []byte) bool {
		latest = append(latest, keyIndex(key))
		return len(latest) < maxLoginRequests
	})
	if len(latest) < maxLoginRequests {
		return false
	}
	oldest, ok := load(v, latest[len(latest)-1])
	return ok && at-oldest.Created < int64(time.Hour)
}

// requestBudget asks the managers of the nearest account above the budget that has any. A team's own
// budget is therefore beyond its managers. A request replaces the person's pending one for that budget.
func (o *Oversight) requestBudget(v ledger.View, ev *ledger.Event, b *kind.BudgetRequestBody, at int64) ledger.Decision {
	if !ev.SignerSystem || !active(v, b.Human) || o.cfg.RaiseBudget == nil {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "only a node can request a budget, for an active person"})
	}
	var replaced ledger.Decision
	if id, ok := PendingBudgetRequest(v, b.Human, &b.Raise, at); ok {
		old, _ := load(v, id)
		if old.Budget.By == b.Raise.By && !o.leftTeam(v, &old.requestRow) {
			return refuse(verify.OutcomeExists, kind.Refusal{Reason: kind.ReasonDuplicate, Index: id, Hint: "the same request is waiting for a decision"})
		}
		old.become(kind.StateCancelled, at)
		old.leaf(kind.Closed, kind.Resolution{State: kind.StateCancelled, Time: at})
		replaced = o.accept(v, old, at, nil)
	}
	byLogin := b.Login && v.Active() >= level.RequestFloods
	if byLogin && askedTooOften(v, b.Human, at) {
		return refuse(verify.OutcomeDenied, kind.Refusal{
			Reason: kind.ReasonTooMany,
			Hint:   fmt.Sprintf("you have made %d requests in the last hour; wait, or ask on the console's Budgets page", maxLoginRequests),
		})
	}
	if _, why := o.cfg.RaiseBudget(v, nil, at, &b.Raise, b.Human, v.NextIndex()); why != nil {
		return refuse(why.Outcome, kind.Refusal{Reason: kind.ReasonOperation, Hint: why.Hint})
	}
	action := b.Raise.Action(b.Human)
	r := &requestRow{
		Agent: b.Human, Account: b.Raise.Account, Action: *action, Digest: action.Digest(), Rendered: action.Digest(), Reason: b.Reason,
		Payload: ev.PayloadDigest, Members: []nhi.ID{b.Human}, Created: at, Nonce: ev.Nonce, Budget: &b.Raise,
		Reserve: []kind.Reservation{}, Policies: []string{}, Login: byLogin,
	}
	cannotVote := func(id nhi.ID) bool { return samePerson(v, id, b.Human) || !mayBeAsked(v, id) }
	var managers []nhi.ID
	for _, account := range o.ancestors(v, b.Raise.Account) {
		if managers = slices.DeleteFunc(Managers(v, account), cannotVote); len(managers) > 0 {
			r.Team = account
			break
		}
	}
	admins := slices.DeleteFunc(slices.Clone(b.Admins), func(id nhi.ID) bool { return cannotVote(id) || !administersBudgets(v, id) })
	if len(managers)+len(admins) == 0 {
		return refuse(verify.OutcomeNotFound, kind.Refusal{
			Reason: kind.ReasonNoApprovers, Hint: "nobody else can approve this: no team above the budget has another manager, and there is no other tenant admin",
		})
	}
	r.Chains = []kind.Chain{kind.AskManagers(managers, admins)}
	if b.Reason != (nhi.Digest{}) {
		replaced.Writes = append(replaced.Writes, people.NotePersonalData(v, b.Human))
	}
	if v.Active() >= level.TeamMoves { // for EndBudgetRequests
		replaced.Writes = append(replaced.Writes, ledger.Write{Table: TableByAgent, Key: agentKey(b.Raise.Account, v.NextIndex())})
	}
	d := o.openRequest(v, r, replaced.Writes, findings{}, min(b.Raise.Until-at, r.Chains[0].Steps[0].Timeout+r.Chains[0].Steps[1].Timeout), at)
	d.Timers, d.Leaves = append(d.Timers, replaced.Timers...), append(d.Leaves, replaced.Leaves...)
	return d
}

// finishBudgetRequest applies a budget request that was just approved, and tells its requester of any
// decision.
func (o *Oversight) finishBudgetRequest(v ledger.View, r *request, at int64) {
	if r.Budget == nil || r.was.State != kind.StatePending || r.status.State == kind.StatePending || r.status.State == kind.StateCancelled {
		return
	}
	if r.status.State == kind.StateApproved {
		writes, refused := o.cfg.RaiseBudget(v, r.earlier, at, r.Budget, r.Agent, r.id)
		state, result := kind.StateExecuted, kind.ResultExecuted
		if refused != nil {
			state, result = kind.StateFailed, kind.ResultFailed
		}
		r.writes, r.status.Result = append(r.writes, writes...), result
		r.become(state, at)
		r.leaf(kind.Closed, kind.Resolution{State: state, Time: at})
	}
	r.notify(Notice{Topic: TopicBudgetDecided, To: []nhi.ID{r.Agent}})
}

// decideTeamEvent handles the kinds of teams and of budget requests.
func (o *Oversight) decideTeamEvent(v ledger.View, ev *ledger.Event, at int64) ledger.Decision {
	body, err := people.DecodeBody(ev.Event)
	if err != nil {
		return refuseInvalid(err)
	}
	switch b := body.(type) {
	case *kind.ManagersBody:
		return o.setManagers(v, ev, b)
	case *kind.TeamBody:
		return o.setTeam(v, ev, b)
	}
	return o.requestBudget(v, ev, body.(*kind.BudgetRequestBody), at)
}
