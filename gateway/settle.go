package gateway

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

const assumedUnbilled = "; assumed not billed (unbilled_errors)"

// announceSettlement makes the caller's next request wait for this attempt's settlement.
func (a *attempt) announceSettlement() {
	if a.answered == nil {
		a.answered = a.caller.settlements.Add()
	}
}

// settleResult settles an attempt with a successful status.
func (a *attempt) settleResult(ctx context.Context, result wire.Result) {
	a.observed.Result = result
	a.settlement.RequestID = cmp.Or(a.settlement.RequestID, result.ID)
	a.recordProposals(result)
	a.watchToolCalls(result)
	switch {
	case a.api.Counts():
		a.settleUnknown(false, "token count")
	case result.Rejected && a.target.UnbilledErrors:
		a.settleUnknown(false, "the provider reported an error before any output"+assumedUnbilled)
	case result.Failed || !result.Complete:
		if !canceled(ctx) {
			a.providerFailed()
		}
		a.shrinkHold(result)
		a.settleUnknown(true, result.Problem)
	case result.Call == nil:
		a.limiter.Succeeded()
		a.settleUnknown(true, result.Problem)
	default:
		a.limiter.Succeeded()
		a.settleUsage(result)
	}
}

// shrinkHold limits the hold of a failed call to what is still possible after the reported input.
func (a *attempt) shrinkHold(result wire.Result) {
	if result.Partial == nil || a.grant.free {
		return
	}
	s := &a.settlement
	s.HoldCost, s.HoldBounds = a.grant.holdAfterInput(result.Partial.Tokens.Prompt())
	if result.Stopped && a.target.UnbilledErrors { // no output can follow
		if u, err := a.grant.book.bill(a.target, *result.Partial); err == nil && u.cost > 0 {
			s.HoldCost = min(s.HoldCost, u.cost)
		}
	}
}

// settleUsage settles an attempt with the provider's final counts.
func (a *attempt) settleUsage(result wire.Result) {
	call := *result.Call
	if a.servedBy != "" && (call.Model == "" || a.target.answersAs(call.Model)) {
		call.Model = a.servedBy
	}
	var u usage
	var err error
	if len(result.Others) > 0 || result.Fallback {
		u, err = a.grant.book.billItems(a.target, append([]genai.Call{call}, result.Others...))
	} else {
		u, err = a.grant.book.bill(a.target, call)
	}
	if err != nil {
		a.settleUnknown(true, err.Error())
		return
	}
	s := &a.settlement
	s.Quantities, s.Dims, s.Cost, s.Reason, s.Items = u.quantities, u.dims, u.cost, u.note, u.items
	if result.Assumed {
		s.Reason = "the provider reported no usage; charged one token for each byte of input"
	}
	if len(u.quantities) == 0 && slices.Contains(result.FinishReasons, "refusal") {
		s.Reason = "the provider does not bill this category of refusal"
	}
	session, subagent := a.labels()
	for name, value := range map[string]string{kind.DimSession: session, kind.DimSubagent: subagent} {
		if value != "" {
			a.setDim(name, value)
		}
	}
	if s.Dims[kind.DimRequestedModel] == "" && !result.Fallback { // another model can count tokens differently
		s.Counts = a.grant.counts(result)
	}
	if result.ReachedLimit() {
		s.OutputLimit = a.grant.lowered
	}
	if u.note != "" && len(result.Others) == 0 { // a local server can name its model file in every response
		a.g.warnOnce("another model served a call", "deployment", a.target.Name, "requested", a.target.model, "result", u.note)
	}
	for _, fallback := range u.fallbackPrices {
		a.g.noteFallbackPrice(a.grant.book, fallback)
	}
	if s.Cost > a.grant.maxCost {
		a.finish("overrun")
	} else {
		a.finish("settled")
	}
}

// setDim sets a dimension of the settlement and of each of its items.
func (a *attempt) setDim(name, value string) {
	s := &a.settlement
	if s.Dims == nil {
		s.Dims = map[string]string{}
	}
	s.Dims[name] = value
	for _, item := range s.Items {
		item.Dims[name] = value
	}
}

// settleUnknown settles an attempt without usage. If the provider may have billed it, it stays held.
func (a *attempt) settleUnknown(mayBeBilled bool, reason string) {
	a.settlement.Reason, a.settlement.Unresolved = reason, mayBeBilled && !a.grant.free
	if a.settlement.Unresolved {
		a.finish("unresolved")
	} else {
		a.finish("unbilled")
	}
}

func (a *attempt) finish(outcome string) {
	a.announceSettlement()
	a.keepReportedUsage()
	a.recordGuardrails()
	a.recordRepository()
	s, pool := &a.settlement, a.grant.pool
	if s.Sent = a.grant.sent; s.Sent != 0 && s.Unresolved && s.HoldCost == 0 { // a spare holds more than the call can cost
		s.HoldCost, s.HoldBounds = a.grant.maxCost, a.grant.quote.reservation.Bounds
	}
	urgent := a.grant.tight || outcome == "overrun" // spares stay usable until the ledger has the overrun
	a.g.accounting.Settle(accounting.Settlement{Caller: a.caller.Caller, Body: s, Urgent: urgent, Linger: a.g.spares.Linger(pool), Answered: a.answered})
	if outcome == "settled" {
		a.g.spares.Finish(pool, a.grant.nextCall(), s.Counts)
	}
	c := a.observed
	c.ID, c.Deployment, c.Provider, c.Model = a.grant.id, a.target.Name, a.target.Provider, a.target.model
	c.Outcome, c.End, c.Cost, c.Currency = outcome, time.Now(), a.settlement.Cost, a.grant.book.Currency
	a.g.telemetry.Observe(c)
}
