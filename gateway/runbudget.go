package gateway

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

// isRunBudget reports whether a run's own budget refused a call. r can be nil.
func isRunBudget(r *kind.Refusal) bool {
	return r != nil && (r.Hint == calls.HintRunBudget || r.Hint == calls.HintRunMaximum)
}

// runExhausted is Gateway.exhausted for a run's own budget, which never resets and which nobody can raise.
func runExhausted(r *kind.Refusal, run uint64, tokens string, unresolved func(*kind.Refusal) uint64) *wire.Error {
	currency, _ := kind.MoneyCurrency(r.Meter)
	text := func(n uint64) string { return money.Format(n, currency) }
	value := func(n uint64) string { return money.Amount(n).String() }
	message := fmt.Sprintf("This run's budget of %s has %s left, and this call can use up to %s (%s).",
		text(r.Limit), text(r.Remaining), text(r.Want), tokens)
	var e *wire.Error
	if blockedByRunningCalls(r, unresolved) {
		e = temporary(http.StatusTooManyRequests, "budget_busy", "%s The run's other calls hold %s. Try again.", message, text(r.Open))
		e.RetryAfter = time.Second
	} else {
		if fitsWithout(r, r.Open) {
			message += fmt.Sprintf(" Its unresolved calls hold %s.", text(unresolved(r)))
		}
		advice := "Start a new run with a larger --budget."
		if r.Hint == calls.HintRunMaximum {
			advice = "It is the most that the template allows. Split the task, or ask a tenant admin to raise the template's max_budget."
		}
		e = permanent(http.StatusBadRequest, "budget_exceeded", "%s The budget cannot change during the run. %s", message, advice)
	}
	e.Details = map[string]any{
		"run": strconv.FormatUint(run, 10), "meter": r.Meter, "period": r.Period.String(), "currency": currency,
		"limit": value(r.Limit), "remaining": value(r.Remaining), "held": value(r.Open), "needed": value(r.Want),
	}
	return e
}
