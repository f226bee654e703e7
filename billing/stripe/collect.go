package stripe

import (
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// tablePayer maps a customer to the Stripe customer that pays its invoices.
const tablePayer ledger.Table = 0x87

// setPayer links a customer for payments only. It connects the tenant if necessary, with no meters.
func setPayer(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeStripeCustomerBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if _, _, ok := customer.LookupCustomer(v, b.Customer, versions.Latest); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	if b.Stripe == "" {
		if _, ok := v.Get(tablePayer, b.Customer[:]); !ok {
			return meter.Refuse(verify.OutcomeNotFound, "the customer has no payments-only link")
		}
		return ledger.Decision{Writes: []ledger.Write{{Table: tablePayer, Key: b.Customer[:], Delete: true}}}
	}
	return ledger.Decision{Writes: append([]ledger.Write{{Table: tablePayer, Key: b.Customer[:], Value: []byte(b.Stripe)}}, ensureConnected(v)...)}
}

// ensureConnected returns the writes that connect a tenant with no meters, unless it is connected.
func ensureConnected(v ledger.View) []ledger.Write {
	if _, connected := LookupOutbox(v); connected {
		return nil
	}
	index := v.NextIndex()
	return []ledger.Write{connections.Put(connectionKey, index, &kind.StripeSetBody{}), rows.Put(TableOutbox, outboxKey, &Outbox{Next: index})}
}

// LookupPaymentsLink returns the Stripe customer of a customer's payments-only link, or "".
func LookupPaymentsLink(v ledger.View, who nhi.ID) string {
	id, _ := v.Get(tablePayer, who[:])
	return string(id)
}

// LookupPayer returns the Stripe customer that pays a customer's invoices, or "".
func LookupPayer(v ledger.View, who nhi.ID) string {
	if id := LookupPaymentsLink(v, who); id != "" {
		return id
	}
	id, _, _ := LookupCustomer(v, who, versions.Latest)
	return id
}

// Collects reports whether a tenant has a payments-only link or a queued payment.
func Collects(v ledger.View) (found bool) {
	for _, t := range []ledger.Table{tablePayer, billing.TablePaymentQueue} {
		v.Scan(t, nil, nil, false, func(_, _ []byte) bool {
			found = true
			return false
		})
	}
	return found
}

// collect queues one attempt to charge an invoice. A retry keeps the invoice's PaymentIntent.
// If a restore records the request again, its quotes name the Stripe customer, whose link may be lost.
func collect(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCollectBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	row, _, ok := billing.LookupInvoice(v, b.Number)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "no invoice has this number: `creto invoice list` shows them")
	}
	unit, supported := UnitOf(row.Body.Currency)
	payer := LookupPayer(v, row.Body.Customer)
	var writes []ledger.Write
	if ev.Lost {
		payer, writes = ev.Verdict.Quotes, ensureConnected(v)
	}
	switch {
	case row.State != billing.Issued:
		return meter.Refuse(verify.OutcomeClosed, "the invoice is "+row.State.String()+", so it cannot be collected")
	case row.Payment != nil && !row.Payment.State.Status.Retryable():
		return meter.Refuse(verify.OutcomeExists, "the invoice already has a payment with status "+string(row.Payment.State.Status))
	case row.Due() == 0:
		return meter.Refuse(verify.OutcomeClosed, "nothing is due on the invoice")
	case !supported:
		return meter.Refuse(verify.OutcomeInvalid, "invoices in "+row.Body.Currency+" cannot be collected through Stripe")
	case unit.Round(row.Due()) == 0 || row.Due() > unit.FromAPI(maxCharge):
		return meter.Refuse(verify.OutcomeInvalid, "the amount due is outside the range that Stripe can charge: collect it another way")
	case ev.Lost:
	case payer == "":
		return meter.Refuse(verify.OutcomeConflict, "the customer is not linked to Stripe: run `creto stripe link CUSTOMER STRIPE-ID --payments-only`")
	case !b.IgnoreMeters && metered(v, row):
		return meter.Refuse(verify.OutcomeConflict,
			"Stripe's meters may already bill this usage: credit what they bill, then run `creto invoice collect NUMBER --ignore-meters`")
	}
	state := kind.PaymentState{Status: kind.PaymentPending}
	if row.Payment != nil {
		state.Intent, state.Amount = row.Payment.State.Intent, row.Payment.State.Amount
	}
	row.Payment = &billing.Payment{State: state, Customer: payer, Method: b.Method, Request: v.NextIndex(), Requested: at.Time, Updated: at.Time}
	return ledger.Decision{Writes: append(writes, billing.PutInvoice(v, b.Number, row), billing.QueuePayment(v, b.Number))}
}

// metered reports whether the customer's usage was exported to Stripe at any point from the start
// of an invoice's period until it was issued. The time after the period counts because usage is
// also exported when an external ID is assigned.
func metered(v ledger.View, row *billing.Invoice) bool {
	return Exported(v, row.Body.Customer, row.Body.First, row.Issued)
}

// Exported reports whether a customer's usage was exported to Stripe at any of the leaves [first, end).
func Exported(v ledger.View, customer nhi.ID, first, end uint64) (found bool) {
	check := func(index uint64) (more bool) {
		if found || index >= end {
			return false
		}
		conn, _, connected := LookupConnection(v, index)
		_, _, linked := LookupCustomer(v, customer, index)
		found = connected && linked && len(conn.Meters) > 0
		return !found
	}
	check(first)
	connections.Leaves(v, connectionKey, first, check)
	links.Leaves(v, customer[:], first, check)
	return found
}
