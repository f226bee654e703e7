package inference

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/inference/wire"
	"github.com/creto-systems/creto/internal/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	calls "github.com/creto-systems/creto/meter/inference"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	creto "github.com/creto-systems/creto/sdk/go"
)

// permanent returns an error that clients must not retry.
func permanent(status int, code, format string, args ...any) *wire.Error {
	return &wire.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// temporary returns an error that clients may retry.
func temporary(status int, code, format string, args ...any) *wire.Error {
	e := permanent(status, code, format, args...)
	e.Retry = true
	return e
}

// unavailable logs why the ledger cannot be used. Callers do not see the cause.
func (g *Gateway) unavailable(cause error) *wire.Error {
	if !errors.Is(cause, context.Canceled) {
		g.warnLedger(cause)
	}
	e := temporary(http.StatusServiceUnavailable, "ledger_unavailable", "The gateway cannot check the budget now. Nothing was sent to the provider. Try again.")
	e.RetryAfter = time.Second
	return e
}

// warnLedger logs at most one ledger error per second.
func (g *Gateway) warnLedger(err error) {
	if now := time.Now().Unix(); g.lastWarning.Swap(now) != now {
		g.log.Warn("cannot use the ledger", "err", err)
	}
}

// explain converts a refused reservation to an API error.
func (g *Gateway) explain(ctx context.Context, x *exchange, t target, asked *kind.CallReserveBody, r *creto.Result, why *refusal.Refusal) *wire.Error {
	switch {
	case why.Cause == refusal.Quota:
		tokens := fmt.Sprintf("%d input and %d output tokens", asked.Bounds[kind.TokensInput], asked.Bounds[kind.TokensOutput])
		if asked.Bounds[kind.TokensInput] == t.limitsFor(x.r.Header).ContextWindow {
			tokens += "; files, images and stored state count as the deployment's whole context_window"
		}
		return g.exhausted(why.Meter, r.Time, x.caller, tokens)
	case why.Cause == refusal.KillSwitch:
		return permanent(http.StatusForbidden, "kill_switch", "The ledger refused the call: %s.", why.Text())
	case why.Cause == refusal.Policy:
		x.caller.noteDenial(denial{t, x.class})
		return permanent(http.StatusForbidden, "policy_denied",
			"The tenant's policy refused the call: %s. Call attributes: model %q, deployment %q, data class %s.", why.Text(), t.model, t.Name, x.class)
	case why.Outcome == verify.OutcomeTimeQuality, refusedBy(why, calls.HintBook):
		return g.unavailable(r.Err())
	case refusedBy(why, calls.HintDisabled):
		return permanent(http.StatusServiceUnavailable, "no_deployment",
			"Deployment %q is disabled for model %q because a call exceeded its reservation. Its operator must correct its limits or change its revision.", t.Name, t.model)
	case refusedBy(why, meter.HintCurrency):
		return permanent(http.StatusForbidden, "permission_denied",
			"Calls are priced in %s, but one of the budgets that apply to this agent is only in another currency. Set it in %[1]s too; `creto budget get --agent NAME` lists the budgets.", asked.Currency)
	}
	if why.Meter == nil {
		if _, e := g.lookUpCaller(ctx, x.caller.token); e != nil && !e.Retry {
			return e
		}
	}
	e := permanent(http.StatusForbidden, "permission_denied", "The ledger refused the call: %s.", cmp.Or(r.Reason, why.Text()))
	if why.OutsideScope() {
		e.Message += " The agent's delegation must allow inference.* on its account."
	}
	return e
}

// refusedBy reports whether a rule of the meter refused an event. The log identifies such a rule
// only by its hint, which is a constant of the meter.
func refusedBy(why *refusal.Refusal, rule string) bool {
	return why.Meter != nil && why.Meter.Hint == rule
}

// exhausted explains a budget or quota without room. The status is 400, the only one that no
// common client retries, unless waiting can help.
func (g *Gateway) exhausted(r *kind.Refusal, now time.Time, c *caller, tokens string) *wire.Error {
	what, code := "budget", "budget_exceeded"
	currency, isMoney := kind.MoneyCurrency(r.Meter)
	text := func(n uint64) string { return money.Format(n, currency) }
	value := func(n uint64) string { return money.Amount(n).String() }
	if !isMoney {
		what, code = "quota", "quota_exceeded"
		value = func(n uint64) string { return strconv.FormatUint(n, 10) }
		text = func(n uint64) string { return value(n) + " " + r.Meter }
	}
	level, advice := "parent account "+r.Account.String(), fmt.Sprintf("ask the account's owner to run `creto %s raise`", what)
	if r.Account == c.account {
		level = "the agent's own account " + r.Account.String()
	}
	details := map[string]any{
		"meter": r.Meter, "period": r.Period.String(),
		"limit": value(r.Limit), "remaining": value(r.Remaining), "held": value(r.Open), "needed": value(r.Want),
	}
	if r.Link.IsZero() {
		details["account"] = r.Account.String()
	} else {
		level, advice = "delegation "+r.Link.String(), "ask the delegation's issuer for a larger budget"
		details["link"] = r.Link.String()
	}
	if isMoney {
		details["currency"] = currency
	}
	var message strings.Builder
	fmt.Fprintf(&message, "The %s of %s (%s/%s) has %s left, and this call can use up to %s (%s).",
		what, level, text(r.Limit), r.Period, text(r.Remaining), text(r.Want), tokens)
	resets := time.Unix(0, r.ResetsAt).UTC()
	if r.ResetsAt != 0 {
		details["resets_at"] = resets.Format(time.RFC3339)
	}

	var e *wire.Error
	switch {
	case r.Mode == kind.Throttle && r.ResetsAt != 0:
		e = temporary(http.StatusTooManyRequests, "rate_limited", "The rate limit of %s (%s/%s) is reached. Try again later.", level, text(r.Limit), r.Period)
		e.RetryAfter = max(resets.Sub(now), time.Second)
	case g.blockedByRunningCalls(r):
		e = temporary(http.StatusTooManyRequests, "budget_busy", "%s Running or unresolved calls hold %s. Try again, or ask an administrator, who can run `creto inference calls`.", &message, text(r.Open))
		e.RetryAfter = time.Second
	default:
		if fitsWithout(r, r.Open) {
			fmt.Fprintf(&message, " Unresolved calls hold %s; ask an administrator, who can run `creto inference calls --unresolved`.", text(g.unresolvedHolds(r)))
		}
		if r.ResetsAt != 0 {
			fmt.Fprintf(&message, " It resets at %s.", details["resets_at"])
		}
		e = permanent(http.StatusBadRequest, code, "%s Shorten the request, lower its output limit, or %s.", &message, advice)
	}
	e.Details = details
	return e
}
