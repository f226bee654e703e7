package domains

import (
	"slices"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/sandbox"
)

// runBudget is the handler of model calls, which also counts a run's cost and enforces its budget.
type runBudget struct{ ledger.Handler }

func (h runBudget) Tables() []ledger.Table {
	return append(slices.Clone(h.Handler.Tables()), sandbox.TableRunCost)
}

func (h runBudget) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	d := h.Handler.Decide(v, ev, at)
	if !d.Outcome.Accepted() || v.Active() < level.RunBudgets {
		return d
	}
	// Only an administrator's resolution can concern a run without having its token.
	run := sandbox.RunOfEvent(v, ev.Event)
	switch {
	case run == 0 && ev.Kind != kind.CallResolve:
		return d
	case ev.Kind == kind.CallReserve:
		return holdInRun(v, ev, run, d)
	}
	return settleInRun(v, ev, d)
}

// holdInRun completes or refuses a reservation that all other budgets have accepted.
func holdInRun(v ledger.View, ev *ledger.Event, run uint64, d ledger.Decision) ledger.Decision {
	cost, counted := sandbox.CostOfRun(v, run)
	if !counted {
		return d
	}
	b, _ := kind.DecodeCallReserveBody(ev.Body) // it was accepted
	limit, currency := cost.Budget.Split()
	switch room, limited := cost.Room(); {
	case limited && b.Currency != currency:
		return meter.Refuse(verify.OutcomeInvalid, calls.HintRunCurrency)
	case limited && b.MaxCost > room:
		refusal := kind.Refusal{
			Meter: kind.MoneyMeter(currency), Period: kind.Total, Limit: limit, Charged: cost.Charged(), Open: cost.Held,
			Remaining: room, Want: b.MaxCost, Hint: calls.HintRunBudget,
		}
		if cost.AtMax {
			refusal.Hint = calls.HintRunMaximum
		}
		return ledger.Decision{Outcome: verify.OutcomeLimit, Detail: refusal.Encode()}
	}
	cost.Move(b.Currency, 0, b.MaxCost, 0)
	d.Writes = append(d.Writes, cost.Write(run))
	return d
}

// settleInRun completes an accepted settlement or resolution. The view still has the open call.
func settleInRun(v ledger.View, ev *ledger.Event, d ledger.Decision) ledger.Decision {
	b, _ := kind.DecodeCallSettleBody(ev.Body) // it was accepted
	call, _ := calls.LookupCall(v, b.Call)
	run := sandbox.RunOfToken(v, call.Token)
	cost, counted := sandbox.CostOfRun(v, run)
	if !counted {
		return d
	}
	held := &call.Reservation
	before := held.MaxCost
	if b.Unresolved {
		held.Shrink(b)
		cost.Move(held.Currency, before, held.MaxCost, 0)
	} else {
		cost.Move(held.Currency, before, 0, b.Cost)
	}
	d.Writes = append(d.Writes, cost.Write(run))
	return d
}
