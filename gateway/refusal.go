package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi/authz"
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

// unavailable logs why the ledger cannot be used. Callers see the cause only if the gateway's
// operator must act.
func (g *Gateway) unavailable(cause error) *wire.Error {
	advice, why := "Try again.", g.health.diagnose(cause)
	if why == ledgerDown {
		why = cmp.Or(g.health.problem.Load(), g.health.cluster.Load()) // a request that timed out does not know the cause
	}
	if outcome, _ := creto.Outcome(cause); outcome == verify.OutcomeTimeQuality {
		why = timeUncertified
	}
	if why != nil && why != ledgerDown {
		advice, cause = why.text, fmt.Errorf("%s: %w", why.code, cause)
	}
	if !errors.Is(cause, context.Canceled) {
		g.ledgerWarnings.warn(g.log, cause)
	}
	e := temporary(http.StatusServiceUnavailable, "ledger_unavailable", "The gateway cannot check the budget now. Nothing was sent to the provider. %s", advice)
	e.RetryAfter = time.Second
	return e
}

// ledgerWarnings logs at most one ledger error per second.
type ledgerWarnings struct{ last atomic.Int64 } // Unix seconds

func (w *ledgerWarnings) warn(log *slog.Logger, err error) {
	if now := time.Now().Unix(); w.last.Swap(now) != now {
		log.Warn("cannot use the ledger", "err", err)
	}
}

// explain converts a refused reservation to an API error.
func (g *Gateway) explain(ctx context.Context, x *exchange, t target, asked *kind.CallReserveBody, r *creto.Result, why *refusal.Refusal) *wire.Error {
	switch {
	case why.Cause == refusal.Quota:
		tokens := fmt.Sprintf("%d input and %d output tokens", asked.Bounds[kind.TokensInput], asked.Bounds[kind.TokensOutput])
		if asked.Bounds[kind.TokensInput] == x.limitsOn(t).ContextWindow {
			tokens += "; it has content of unknown size, which counts as the whole context window"
		}
		if n := asked.Bounds[kind.WebSearches]; n > 0 {
			tokens += fmt.Sprintf(", with %d web searches", n)
		}
		remedy := func() string {
			if pattern := kind.BudgetPattern(why.Meter.Meter); pattern != "" {
				return switchAdvice(ctx, g, x, t, asked, pattern) + " To keep using this model,"
			}
			if t.FitOutput { // the gateway chose the output limit
				return "Shorten the conversation, or"
			}
			return "Shorten the conversation, lower the output limit, or"
		}
		return g.exhausted(ctx, why.Meter, r.Time, x.caller, tokens, remedy)
	case why.Cause == refusal.KillSwitch:
		// A refusal does not say whether a restore has set the switch.
		return permanent(http.StatusForbidden, "kill_switch",
			"The ledger refused the call: %s. After a restore, a tenant admin confirms the console's Restore page instead.", why.Text())
	case why.Policy != nil && slices.Contains(why.Policy.Policies, authz.RuleHostedTools):
		return errHostedInRun(asked.HostedTools)
	case why.Cause == refusal.Policy:
		x.caller.noteDenial(denial{t, x.class})
		if why.Policy != nil && slices.ContainsFunc(why.Policy.Policies, models.IsTeamRule) {
			return permanent(http.StatusForbidden, "policy_denied", "Your team may not use the model %q. Choose another, or ask a tenant admin to allow it on the console's Models page.", t.model)
		}
		if why.Policy != nil && slices.ContainsFunc(why.Policy.Policies, models.IsListRule) {
			return permanent(http.StatusForbidden, "policy_denied", "Your team may not use the model %q. Choose one of those that `creto login` lists, or ask a tenant admin to add it.", t.model)
		}
		e := permanent(http.StatusForbidden, "policy_denied",
			"The tenant's policy refused the call: %s. Call attributes: model %q, deployment %q, region %q, data class %s.",
			why.Text(), t.model, t.Name, asked.Region, x.class)
		if len(asked.HostedTools) > 0 {
			e.Message += " Hosted tools: " + strings.Join(asked.HostedTools, ", ") + "."
		}
		return e
	case why.Outcome == verify.OutcomeTimeQuality, refusedBy(why, calls.HintBook):
		return g.unavailable(r.Err())
	case refusedBy(why, calls.HintDisabled):
		t.disabled.Store(t.model, true)
		return permanent(http.StatusServiceUnavailable, "no_deployment",
			"Deployment %q is disabled for model %q because a call exceeded its reservation. Its operator must correct its limits, or add or raise its `revision` setting.", t.Name, t.model)
	case refusedBy(why, calls.HintEstimatesDisabled):
		return permanent(http.StatusForbidden, "estimates_disabled",
			"An estimated call of this agent exceeded its reservation, so deployment %q now takes only its bounded calls. This call is an estimate (%s). "+
				"Change the request, or ask the gateway's operator to change the deployment's revision.", t.Name, cmp.Or(asked.EstimateReason, "its cost has no upper bound"))
	case refusedBy(why, calls.HintOwnLogin):
		return permanent(http.StatusForbidden, "permission_denied",
			"Your team uses its own logins, and has no budget for the gateway. Start the client with `creto run --own-login`, or ask a tenant admin for a team budget.")
	case refusedBy(why, calls.HintRunCurrency):
		return permanent(http.StatusForbidden, "permission_denied",
			"Calls are priced in %s, but this run's budget is in another currency. Start a new run with a budget in %[1]s.", asked.Currency)
	case refusedBy(why, meter.HintCurrency):
		return permanent(http.StatusForbidden, "permission_denied",
			"Calls are priced in %s, but one of the budgets that apply to this agent is only in another currency. Set it in %[1]s too; `creto budget get --agent NAME` lists the budgets.", asked.Currency)
	}
	if why.Meter == nil {
		if _, e := g.lookUpCaller(ctx, x.caller.key()); e != nil && !e.Retry {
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
// common client retries, unless waiting can help. remedy returns what the caller can do alone.
func (g *Gateway) exhausted(ctx context.Context, r *kind.Refusal, now time.Time, c *caller, tokens string, remedy func() string) *wire.Error {
	unresolved := func(r *kind.Refusal) uint64 { return g.unresolvedHolds(r, c) }
	if isRunBudget(r) {
		return runExhausted(r, c.run.Load(), tokens, unresolved)
	}
	what, code := "budget", "budget_exceeded"
	currency, isMoney := kind.BudgetCurrency(r.Meter)
	text := func(n uint64) string { return money.Format(n, currency) }
	value := func(n uint64) string { return money.Amount(n).String() }
	if !isMoney {
		what, code = "quota", "quota_exceeded"
		value = func(n uint64) string { return strconv.FormatUint(n, 10) }
		text = func(n uint64) string { return value(n) + " " + r.Meter }
	}
	level, advice := "parent account "+r.Account.String(), "ask a budget administrator to run `"+raiseCommand(r)+"`"
	if c.login && isMoney {
		// Half of the limit lasts a while, unlike the cost of one call.
		level, advice = "your team or organization", fmt.Sprintf("ask for more with `creto budget request +%d%s%s` or with Request more on the console's Budgets page",
			max(wholeAmount(r.Want), wholeAmount(r.Limit/2)), currency, money.ModelFlag(r.Meter))
	} else if isMoney {
		advice = "choose Request more on the console's Budgets page, or " + advice
	}
	if r.Account == c.Account {
		level = "this agent"
	}
	if c.customer != "" { // a workload's token is as short-lived as a login's, but it has no person to ask
		level, advice = "parent account "+r.Account.String(), "ask a budget administrator to run `"+raiseCommand(r)+"`"
		if r.Account == c.Account {
			level = fmt.Sprintf("customer %q", c.customer)
		}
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
	if pattern := kind.BudgetPattern(r.Meter); pattern != "" {
		details["model"] = pattern
		level += money.Scope(r.Meter)
	}
	var message strings.Builder
	fmt.Fprintf(&message, "The %s of %s (%s/%s) has %s left, and this call can use up to %s (%s).",
		what, level, text(r.Limit), r.Period.Span(r.Last), text(r.Remaining), text(r.Want), tokens)
	resets := time.Unix(0, r.ResetsAt).UTC()
	if r.ResetsAt != 0 {
		details["resets_at"] = resets.Format(time.RFC3339)
	}

	var e *wire.Error
	switch {
	case r.Mode == kind.Throttle && r.ResetsAt != 0:
		e = temporary(http.StatusTooManyRequests, "rate_limited", "The rate limit of %s (%s/%s) is reached. Try again later.", level, text(r.Limit), r.Period)
		e.RetryAfter = max(resets.Sub(now), time.Second)
	case blockedByRunningCalls(r, unresolved):
		e = temporary(http.StatusTooManyRequests, "budget_busy", "%s Other calls or reservations hold %s. Try again, or ask an administrator, who can run `creto inference calls` and `creto quota reservations`.", &message, text(r.Open))
		e.RetryAfter = time.Second
	default:
		if fitsWithout(r, r.Open) {
			fmt.Fprintf(&message, " Unresolved calls hold %s; ask an administrator, who can run `creto inference calls --unresolved`.", text(unresolved(r)))
		}
		if r.ResetsAt != 0 {
			fmt.Fprintf(&message, " It resets at %s.", details["resets_at"])
		}
		e = permanent(http.StatusBadRequest, code, "%s %s %s.", &message, remedy(), advice)
	}
	e.Details = details
	return e
}

// raiseCommand returns a command that makes room for the refused call in an account's budget or quota.
func raiseCommand(r *kind.Refusal) string {
	period := "/" + r.Period.String()
	if r.Last != 0 {
		period = "" // a rolling period is optional if the account has no other
	}
	var used uint64
	for _, n := range []uint64{r.Charged, r.Open, r.Excess, r.Over} {
		used += min(n, kind.MaxAmount-used)
	}
	needed := r.Want + used - min(used, r.Limit) // a raise first covers what is above the limit
	currency, isMoney := kind.BudgetCurrency(r.Meter)
	if !isMoney {
		return fmt.Sprintf("creto quota raise %s/%s%s +%d --for 4h --reason REASON", r.Account, r.Meter, period, needed)
	}
	return fmt.Sprintf("creto budget raise %s +%d%s%s%s --for 4h --reason REASON", r.Account, wholeAmount(needed+1), currency, period, money.ModelFlag(r.Meter))
}

// wholeAmount rounds money up to whole units of its currency.
func wholeAmount(n uint64) uint64 {
	unit := uint64(math.Pow10(kind.MoneyScale))
	return n/unit + min(n%unit, 1)
}

func errHostedInRun(tools []string) *wire.Error {
	return permanent(http.StatusForbidden, "policy_denied",
		"A run cannot use %s, because the provider could contact hosts that the sandbox may not. A tenant admin can permit it with a condition on context.hosted_tools.",
		strings.Join(tools, ", "))
}
