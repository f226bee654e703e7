package counter

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// writesQuota is false for nearly all events, and reads no state.
func writesQuota(v ledger.View, e ledger.Effect) bool {
	return slices.ContainsFunc(e.Writes, meter.WritesQuota) && v.Active() >= level.Unobserved
}

// linkBudgets links each budget of a team, or of the whole tenant, that an event removes or raises. It
// goes by the writes, so it covers every kind that can do so. The view must not show them yet.
func (u *update) linkBudgets(e ledger.Effect) {
	actor := u.actor
	if body, err := kind.DecodeBody(e.Event.Kind, e.Event.Body); err == nil {
		if act, ok := body.(kind.Act); ok { // a vote on a budget request
			actor = cmp.Or(act.Actor().Human, actor)
		}
	}
	changes := meter.QuotaChanges(u.view, e.Writes)
	for _, c := range changes {
		if _, isBudget := money.Currency(c.Meter); !isBudget || !isTeamOrRoot(u.view, c.Account) {
			continue
		}
		values := map[string]string{control.BudgetBefore: budgetText(&c.Before, c.Meter, e.Time)}
		if c.After != nil {
			if !isRaised(&c.Before, c.After, e.Time) {
				continue
			}
			values[control.BudgetAfter] = budgetText(c.After, c.Meter, e.Time)
		} else if kept := keptBudgets(changes, &c, e.Time); kept != "" {
			values[control.BudgetKept] = kept
		}
		u.append(control.States, 0, &control.State{Type: control.BudgetState, Subject: c.Account, Actor: actor, Values: values})
	}
}

// keptBudgets describes the budgets that stay on the meter of a removed one. A change of period sets the
// new budget and then removes the old one, so they include its replacement.
func keptBudgets(changes []meter.QuotaChange, removed *meter.QuotaChange, at int64) string {
	var texts []string
	for _, c := range changes {
		if c.Account == removed.Account && c.Meter == removed.Meter && c.After != nil {
			texts = append(texts, budgetText(c.After, c.Meter, at))
		}
	}
	return strings.Join(texts, " and ")
}

func isTeamOrRoot(v ledger.View, id nhi.ID) bool {
	account, _ := meter.LookupAccount(v, id)
	return id == v.Tenant().ID || account.Type == "team" || oversight.TeamOf(v, id) != nil
}

// isRaised reports whether a budget now lets a team spend more.
func isRaised(before, after *meter.Quota, at int64) bool {
	refuses := func(q *meter.Quota) bool { return q.Mode == meterkind.Block || q.Mode == meterkind.Throttle }
	eachRaised := before.Each != nil && (after.Each == nil || *after.Each > *before.Each)
	return after.Limit > before.Limit || raisedBy(after, at) > raisedBy(before, at) || eachRaised || refuses(before) && !refuses(after)
}

// raisedBy adds up the temporary raises that have not ended.
func raisedBy(q *meter.Quota, at int64) (sum uint64) {
	for _, r := range q.Raises {
		if at < r.Until {
			sum += r.By
		}
	}
	return sum
}

// budgetText is part of the record's format.
func budgetText(q *meter.Quota, meterName string, at int64) string {
	text := amountText(q.Limit, meterName) + " per " + q.Period.Span(q.Last)
	if by := raisedBy(q, at); by > 0 {
		last := slices.MaxFunc(q.Raises, func(a, b meter.Raise) int { return cmp.Compare(a.Until, b.Until) })
		text += " plus " + amountText(by, meterName) + " until " + time.Unix(0, last.Until).UTC().Format(time.RFC3339)
	}
	if q.Each != nil {
		text += " (" + amountText(*q.Each, meterName) + " each)"
	}
	if q.Mode != meterkind.Block {
		text += " in the mode " + q.Mode.String()
	}
	return text
}

// budgetsOfEvent reports whether linkBudgets has linked the update's event, and whether for a removal.
func (u *update) budgetsOfEvent() (linked, removed bool) {
	for n := u.current().Heads[control.States-control.Chains].Count; n > 0; n-- {
		row := Get(u.view, control.States, n-1)
		if row.Link.Index != u.link.Index {
			break
		}
		s := unmarshal[control.State](row.Facts)
		linked, removed = linked || s.Type == control.BudgetState, removed || s.RemovesBudget()
	}
	return linked, removed
}
