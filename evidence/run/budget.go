package run

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// Budget is a run's own budget, and how its calls relate to it. Amounts are exact decimals.
type Budget struct {
	Limit    string `json:"limit"`
	Currency string `json:"currency"`
	// ReservationsWithin means that each reservation fit beside the settled cost and the open holds.
	// It is false if the file cannot show that, because the ledger was restored during the run.
	ReservationsWithin bool `json:"reservations_within"`
	// Exceeded is by how much the settled cost is above the limit. Only overruns can cause that.
	Exceeded  string `json:"exceeded,omitempty"`
	Estimates int    `json:"estimated_calls,string"` // whose hold was no proven bound
	Overruns  int    `json:"overrun_calls,string"`   // that cost more than their hold
}

// A move is one change of a call's hold or cost.
type move struct {
	call                *call
	reserves            bool
	before, after, cost uint64
}

// checkBudget repeats the ledger's decision about each reservation, in the log's order.
func (v *verifier) checkBudget() (string, error) {
	if v.budget == "" {
		return "", nil // Verify omits the step
	}
	units, currency := v.budget.Split()
	if units == 0 {
		return "", container.Uninterpreted(fmt.Errorf("the closing leaf has the budget %q", v.budget))
	}
	limit := money.Amount(units)
	b := &Budget{Limit: limit.String(), Currency: currency}
	var held, settled price.Decimal
	for _, m := range v.record.moves {
		used := held.Add(settled)
		held = held.Sub(money.Amount(m.before)).Add(money.Amount(m.after))
		settled = settled.Add(money.Amount(m.cost))
		switch id := m.call.reserve.Index; {
		case m.call.held.Currency != currency:
			return "", container.BrokenRule(fmt.Errorf("call %d is priced in %s, but the run's budget is %s", id, m.call.held.Currency, v.budget))
		case m.reserves && m.after > 0 && held.Add(settled).Cmp(limit) > 0:
			return "", container.BrokenRule(fmt.Errorf("call %d holds %s when %s of the run's budget of %s is taken; the file lacks a settlement, or the budget was not enforced",
				id, money.Amount(m.after), used, v.budget))
		case m.cost > m.before:
			b.Overruns++
		}
	}
	b.Estimates = count(v.summary.ModelCalls, func(c *modelcall.Summary) bool { return c.Estimated })
	if settled.Cmp(limit) > 0 {
		b.Exceeded = settled.Sub(limit).String()
	}
	v.summary.Budget = b
	if v.end.Restored {
		return "", container.Skip(restoredText)
	}
	b.ReservationsWithin = true
	return fmt.Sprintf("each of the %d reservations fit in what was left of %s", len(v.record.calls), v.budget), nil
}

// concludeBudget adds to the report what follows from checkBudget.
func (v *verifier) concludeBudget() {
	r, b := v.report, v.summary.Budget
	if b == nil {
		return
	}
	if !b.ReservationsWithin {
		r.NotProved = slices.Insert(r.NotProved, 0, fmt.Sprintf("that the run kept to its budget of %s: %s", v.budget, restoredText))
		return
	}
	r.Statement = slices.Insert(r.Statement, 1, fmt.Sprintf("each reservation of the run fit in what was left of its budget of %s", v.budget))
	if b.Estimates > 0 {
		r.NotProved = slices.Insert(r.NotProved, 0, fmt.Sprintf("that the holds of estimated calls (%d) limited their cost", b.Estimates))
	}
}

// lines describes the budget. It speaks only of reservations, because a provider sets a call's cost.
func (b *Budget) lines() []string {
	result := "every reservation fit in what was left"
	if !b.ReservationsWithin {
		result = "not checked, because the ledger was restored"
	}
	lines := []string{fmt.Sprintf("%s %s; %s", b.Limit, b.Currency, result)}
	if b.Exceeded != "" {
		lines = append(lines, fmt.Sprintf("the settled cost exceeds the budget by %s %s", b.Exceeded, b.Currency))
	}
	if b.Overruns > 0 {
		lines = append(lines, fmt.Sprintf("calls that cost more than they held: %d", b.Overruns))
	}
	if b.Estimates > 0 {
		lines = append(lines, fmt.Sprintf("calls whose hold was an estimate, not a bound: %d", b.Estimates))
	}
	return lines
}
