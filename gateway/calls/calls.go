package calls

import (
	"cmp"
	"context"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
)

// Hints of the refusals that a gateway reacts to.
const (
	HintBook     = "the price book is not in force"
	HintDisabled = "the deployment is disabled for this model because a call exceeded its reservation"
	HintLost     = "a restore or recovery lost the call's reservation"
	HintOwnLogin = "the team uses its own logins, and has no budget for model calls"

	HintEstimatesDisabled = "estimated calls are disabled for this agent on this deployment because one exceeded its reservation"

	// The next two have the outcome limit and the numbers of a quota's refusal. Readers of the outcome
	// quota_exhausted expect an account or a delegation, whose managers could raise the budget.
	HintRunBudget   = "the run's budget has too little left; start a new run with a larger --budget"
	HintRunMaximum  = "the run's budget has too little left; split the task, or ask a tenant admin to raise the template's max_budget"
	HintRunCurrency = "the run's budget is in another currency than the price book; start a new run with a budget in the book's currency"
)

// Calls is the handler of model calls.
type Calls struct {
	meter *meter.Meter
	teams Teams // can be nil
}

// Teams answers the handler's question about an account's team.
type Teams interface {
	// LacksBudget reports whether the team uses its own logins in place of a budget. Nothing would
	// limit its calls. It must be false below level.Teams.
	LacksBudget(v ledger.View, account nhi.ID) bool
}

// New returns the handler.
func New(m *meter.Meter) Calls { return Calls{meter: m} }

// WithTeams returns a handler that refuses the calls of teams that lack a budget.
func (h Calls) WithTeams(teams Teams) Calls {
	h.teams = teams
	return h
}

// Kinds returns the kinds of events about model calls.
func (h Calls) Kinds() []ledger.Kind {
	checkReserve := func(ev *nhi.Event) error {
		_, err := kind.DecodeCallReserveBody(ev.Body)
		return err
	}
	checkSettle := func(ev *nhi.Event) error {
		_, err := kind.DecodeCallSettleBody(ev.Body)
		return err
	}
	checkProgress := func(ev *nhi.Event) error {
		_, err := kind.DecodeCallProgressBody(ev.Body)
		return err
	}
	atLevel := func(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
		return checkLevel(v, ev)
	}
	return []ledger.Kind{
		{Name: kind.CallReserve, Right: ledger.WorkRight(), Since: level.Inference, Class: ledger.Ask, Handler: h, Cedar: true, Relayed: true, Open: isOpen, Check: checkReserve, Hold: atLevel},
		{Name: kind.CallSettle, Since: level.Inference, Class: ledger.Fact, Handler: h, Relayed: true, Cites: citesCall, Check: checkSettle, Hold: atLevel},
		{
			Name: kind.CallResolve, Right: ledger.AdminRight().WithRole(roles.Billing, level.BillingLogins), Since: level.Inference,
			Class: ledger.Ask, Handler: h, Cedar: true, InApply: true, Check: checkSettle, Hold: atLevel,
		},
		{Name: kind.CallProgress, Since: level.CallLeases, Class: ledger.Fact, Handler: h, Check: checkProgress},
		{Name: kind.CallReprice, Since: level.Repricing, Class: ledger.Ask, Handler: h, Nodes: true, InApply: true, Check: eventbody.Check(kind.DecodeRepriceBody)},
		{
			Name: kind.CallReconcile, Since: level.Reconciliation, Class: ledger.Ask, Handler: h, Cedar: true, InApply: true,
			Tokens: true, TokensSince: level.ReadingRoles, Check: eventbody.Check(kind.DecodeReconcileBody), Hold: atLevel,
		},
	}
}

// Name implements ledger.Handler.
func (Calls) Name() string { return "inference" }

// Tables implements ledger.Handler.
func (Calls) Tables() []ledger.Table {
	return append(meter.Tables(), TableCall, TableDisabled, TableCount, tableRepricing)
}

// Expire implements ledger.Handler. Calls have no timers.
func (Calls) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// Decide implements ledger.Handler.
func (h Calls) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	switch ev.Kind {
	case kind.CallProgress:
		return progress(v, ev, at)
	case kind.CallReconcile:
		return reconcile(v, ev)
	case kind.CallReprice:
		return h.reprice(v, ev, at)
	}
	if err := checkLevel(v, ev.Event); err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Kind == kind.CallReserve {
		return h.reserve(v, ev, at)
	}
	b, err := kind.DecodeCallSettleBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	call, ok := LookupCall(v, b.Call)
	switch {
	case isLost(v, b, call):
		return meter.Refuse(verify.OutcomeNotFound, HintLost)
	case !ok:
		return meter.Refuse(verify.OutcomeNotFound, "the call does not exist, or is already settled")
	case (b.Unused || b.Sent != 0) && (call.Reservation.Spare == 0 || ev.Kind == kind.CallResolve):
		return meter.Refuse(verify.OutcomeInvalid, "only the gateway of a spare reservation can report whether and when it was used")
	case ev.Kind == kind.CallResolve:
		return h.resolve(v, ev, at, call, b)
	}
	return h.settle(v, ev, at, call, b)
}

// isLost reports whether a settlement names a reservation that the log does not have at its index.
// open is the open call with that index, or nil.
func isLost(v ledger.View, b *kind.CallSettleBody, open *Call) bool {
	switch {
	case b.Reserved == 0:
		return false
	case open != nil:
		return open.Reserved != b.Reserved
	case b.Call >= v.NextIndex():
		return true
	}
	leaf, ok := v.Leaf(b.Call)
	return ok && leaf.Time != b.Reserved
}

func (h Calls) reserve(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCallReserveBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Relay.IsZero() {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a service with the inference role can reserve a call")
	}
	token := ev.Token
	if token == nil || b.DataClass < kind.TokenDataClass(token.Actions) {
		return meter.Refuse(verify.OutcomeUnauthorized, "the data class is less strict than the token's")
	}
	book, until, ok := billing.LookupBook(v, b.Book, versions.Latest)
	if !ok || book.Problem(until, at.Time, at.Time+1) != "" || book.Currency != b.Currency || billing.IsSalesBook(v, book.ID) {
		return meter.Refuse(verify.OutcomeConflict, HintBook)
	}
	if d, own := catalog.Lookup(v, kind.MoneyMeter(b.Currency), versions.Latest); own && !d.Retired && d.Scale != kind.MoneyScale {
		return meter.Refuse(verify.OutcomeInvalid, "the tenant defines the currency's money meter with a scale other than 9")
	}
	if h.teams != nil && h.teams.LacksBudget(v, ev.Account) {
		return meter.Refuse(verify.OutcomeUnauthorized, HintOwnLogin)
	}
	if Disabled(v, b) {
		return meter.Refuse(verify.OutcomeClosed, HintDisabled)
	}
	if b.Estimated {
		if _, disabled := v.Get(TableDisabled, estimatesKey(ev.Agent, b)); disabled {
			return meter.Refuse(verify.OutcomeClosed, HintEstimatesDisabled)
		}
	}
	hold, writes, periodEnd, refused := h.meter.HoldWithRoom(v, ev, at, kind.CallQuantities(b.Bounds, b.Currency, b.MaxCost), b.Model, kind.SpareRoom*uint64(b.Spare))
	if refused != nil {
		return refused.Decision()
	}
	call := Call{
		Reservation: *b, Agent: ev.Agent, Link: ev.Link, Account: ev.Account, Token: token.ID, Gateway: ev.Relay,
		Reserved: at.Time, Hold: hold,
	}
	d := ledger.Decision{Writes: append(writes, call.write(v.NextIndex()))}
	grant := kind.CallGrant{Counted: b.MaxCost == 0 && slices.ContainsFunc(hold, func(h meter.HeldMeter) bool { return len(h.Lease) > 0 })}
	if until = min(until, periodEnd, token.Until); ev.Chain != nil {
		until = min(until, ev.Chain.Exp)
	}
	if b.Spare > 0 && until < at.Time+int64(kind.SpareLifetime) {
		grant.Until = until
	}
	if grant != (kind.CallGrant{}) {
		d.Detail = canon.MustMarshal(grant)
	}
	return d
}

func (h Calls) settle(v ledger.View, ev *ledger.Event, at ledger.Stamp, call *Call, b *kind.CallSettleBody) ledger.Decision {
	if !ev.Lost && !call.settledBy(ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the gateway that reserved a call can settle it, for the same token")
	}
	counts := countWrites(call.Agent, append(proposals(b), b.Counts...))
	if b.Unresolved {
		if !call.Unresolved { // the first reason is the more specific one
			call.Unresolved, call.Reason, call.RequestID = true, b.Reason, cmp.Or(b.RequestID, call.RequestID)
		} else if v.Active() >= level.CallLeases { // another replica may have reported the call without it
			call.RequestID = cmp.Or(call.RequestID, b.RequestID)
		}
		if len(b.Reported) > 0 {
			call.Reported = b.Reported
		}
		var released []ledger.Write
		if r := &call.Reservation; r.Shrink(b) {
			released = h.meter.Shrink(v, at, call.Account, call.Hold, kind.CallQuantities(r.Bounds, r.Currency, r.MaxCost))
		}
		return ledger.Decision{Writes: append(slices.Concat(counts, released), call.write(b.Call))}
	}
	d, overran := h.end(v, at, call, b, meter.FirstCommit(v, ev, at))
	d.Writes = append(d.Writes, counts...)
	if r := &call.Reservation; overran || b.Cost > r.MaxCost {
		d.Detail = canon.MustMarshal(kind.CallOverrun{MaxCost: r.MaxCost, Disabled: !r.Estimated})
		if !r.Estimated {
			d.Writes = append(d.Writes, ledger.Write{Table: TableDisabled, Key: disabledKey(r), Value: callKey(b.Call)})
		} else if v.Active() >= level.CodingAgents {
			d.Writes = append(d.Writes, ledger.Write{Table: TableDisabled, Key: estimatesKey(call.Agent, r), Value: callKey(b.Call)})
		}
	}
	return d
}

// byBillingRole reports whether a person with the billing role signs in their own name.
func byBillingRole(v ledger.View, ev *ledger.Event) bool {
	isPerson := ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Human && ev.Link.IsZero()
	return v.Active() >= level.BillingLogins && isPerson && ledger.RolesOf(v, ev.Signer).Has(roles.Billing)
}

// resolve records the usage in a system leaf, because the event's own leaf names the administrator.
func (h Calls) resolve(v ledger.View, ev *ledger.Event, at ledger.Stamp, call *Call, b *kind.CallSettleBody) ledger.Decision {
	if !meter.MayAdminister(v, ev, kind.CallResolve, call.Account) && !byBillingRole(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names inference.resolve on the account, can resolve a call")
	}
	if b.Unresolved {
		return meter.Refuse(verify.OutcomeInvalid, "a resolution must state the usage")
	}
	if len(b.Counts) > 0 || b.OutputLimit > 0 {
		return meter.Refuse(verify.OutcomeInvalid, "only the gateway can report token counts or an output limit")
	}
	// Its gateway would not notice, and would send a call that no budget holds.
	if call.Reservation.Spare > 0 && !call.Unresolved && at.Time < call.Reserved+int64(kind.SpareLifetime) {
		return meter.Refuse(verify.OutcomeConflict, "a gateway may still use this spare reservation; resolve it when it is a minute old")
	}
	d, _ := h.end(v, at, call, b, 0) // a restore records a resolution as a settlement
	usage := ledger.SystemLeaf{
		Kind: kind.CallResolved, Body: canon.MustMarshal(b), Agent: call.Agent, Link: call.Link, Account: call.Account, Quantities: d.Quantities,
	}
	d.Quantities, d.Leaves = nil, append([]ledger.SystemLeaf{usage}, d.Leaves...)
	return d
}

// end charges a call, releases the rest of its hold and deletes its row.
func (h Calls) end(v ledger.View, at ledger.Stamp, call *Call, b *kind.CallSettleBody, firstCommit int64) (d ledger.Decision, overran bool) {
	if qs := kind.CallQuantities(b.Quantities, call.Reservation.Currency, b.Cost); len(qs) > 0 {
		d.Quantities = qs
	}
	r := &call.Reservation
	d.Writes, d.Leaves, overran = h.meter.Release(v, at, call.Hold,
		meter.Usage{Account: call.Account, Agent: call.Agent, Link: call.Link, Quantities: d.Quantities, FirstCommit: firstCommit},
		meter.EndedCall{Reserved: call.Reserved, Model: r.Model, Money: kind.MoneyMeter(r.Currency), Costs: b.ModelCosts(r.Model)})
	d.Writes = append(d.Writes, ledger.Write{Table: TableCall, Key: callKey(b.Call), Delete: true})
	return d, overran
}

// settledBy reports whether an event comes from the call's gateway and has the call's attribution.
func (c *Call) settledBy(ev *ledger.Event) bool {
	return ev.Relay == c.Gateway && ev.Gateway != nil && ev.Gateway.Token == c.Token && ev.Link == c.Link && ev.Account == c.Account
}

func citesCall(v ledger.View, ev *ledger.Event) bool {
	b, err := kind.DecodeCallSettleBody(ev.Body)
	if err != nil || checkLevel(v, ev.Event) != nil {
		return false
	}
	call, ok := LookupCall(v, b.Call)
	return ok && call.settledBy(ev)
}

// isOpen keeps the reservation of an open call from being pruned.
func isOpen(v ledger.View, leaf *verify.Leaf, _ []byte) bool {
	_, ok := v.Get(TableCall, callKey(leaf.Index))
	return ok
}
