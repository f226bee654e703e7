package stripe

import (
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// InvoiceOf returns the number of the invoice that a PaymentIntent belongs to.
func InvoiceOf(v ledger.View, intent string) (number string, ok bool) {
	value, ok := v.Get(TableName, []byte(intent))
	return string(value), ok
}

// ScanIntents calls fn with each PaymentIntent whose ID sorts after the given one, until fn returns
// false.
func ScanIntents(v ledger.View, after string, fn func(intent, number string) (more bool)) {
	const prefix = "pi_"
	v.Scan(TableName, []byte(prefix), []byte(max(after, prefix)), false, func(key, value []byte) bool {
		return string(key) == after || fn(string(key), string(value))
	})
}

// collectedKey is the key in TableName of a customer's invoice that has a PaymentIntent.
func collectedKey(customer nhi.ID, number string) []byte {
	return []byte("invoice:" + string(customer[:]) + number)
}

// ReplacedPayments returns the payments of the customer's void invoices that overlap an invoice's
// period and have a PaymentIntent.
func ReplacedPayments(v ledger.View, b *kind.InvoiceBody) (payments []*billing.Payment) {
	v.Scan(TableName, collectedKey(b.Customer, ""), nil, false, func(_, number []byte) bool {
		if row, _, ok := billing.LookupInvoice(v, string(number)); ok && row.State == billing.Void && row.Body.From < b.To && b.From < row.Body.To {
			payments = append(payments, row.Payment)
		}
		return true
	})
	return payments
}

// refresh records a payment webhook. Events arrive late, twice and out of order, so one only makes
// the leader read the current state from Stripe.
func refresh(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeStripeRefreshBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if Noticed(v, b.ID) {
		return meter.Refuse(verify.OutcomeExists, "this Stripe event is already recorded")
	}
	number, ok := InvoiceOf(v, b.Intent)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "no invoice has this PaymentIntent")
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableNotice, Key: []byte(b.ID), Value: indexKey(v.NextIndex())}, billing.QueuePayment(v, number)}}
}

// recordPayment stores the state that the leader read from Stripe, and updates the invoice.
func recordPayment(v ledger.View, ev *ledger.Event, at ledger.Stamp, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripePaymentBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	row, version, ok := billing.LookupInvoice(v, b.Number)
	if !ok || row.Payment == nil || version != b.Version {
		return meter.Refuse(verify.OutcomeConflict, "the invoice changed during the lookup, or is not being collected")
	}
	old, next := row.Payment.State, b.State
	if old.Status.Charged() && !next.Status.Charged() || old.Status != kind.PaymentPending && next.Status == kind.PaymentPending {
		return meter.Refuse(verify.OutcomeConflict, "a payment cannot go from "+string(old.Status)+" to "+string(next.Status))
	}
	var writes []ledger.Write
	if next.Intent != old.Intent {
		if _, taken := InvoiceOf(v, next.Intent); taken || next.Intent == "" || old.Status != kind.PaymentPending {
			return meter.Refuse(verify.OutcomeConflict, "only a pending payment can change its PaymentIntent, and only to an unused one")
		}
		writes = append(writes,
			ledger.Write{Table: TableName, Key: []byte(next.Intent), Value: []byte(b.Number)},
			ledger.Write{Table: TableName, Key: collectedKey(row.Body.Customer, b.Number), Value: []byte(b.Number)},
		)
	}
	// A webhook that arrived during the lookup keeps the payment in the queue.
	if next.Status != kind.PaymentPending && b.Queued != 0 && b.Queued == billing.PaymentQueued(v, b.Number) {
		writes = append(writes, ledger.Write{Table: billing.TablePaymentQueue, Key: []byte(b.Number), Delete: true})
	}
	if next != old {
		row.Payment.State, row.Payment.Updated = next, at.Time
	}
	var problem string
	if next.Status.Charged() && !old.Status.Charged() {
		problem = applyCharge(row, v.NextIndex())
	}
	switch was, is := old.Status.ChargedBack(), next.Status.ChargedBack(); {
	case !row.Payment.Applied:
	case is && !was:
		row.State, row.Reason = billing.Disputed, "payment disputed in Stripe"
	case was && !is && row.State == billing.Disputed:
		row.State, row.Paid, row.Reason = billing.Paid, v.NextIndex(), "dispute closed in Stripe"
	case was && !is && next.Refunded < next.Amount:
		problem = " may be overpaid: it was marked paid during a dispute that was then won"
	}
	if problem != "" {
		writes = append(writes, keep(v, out, []kind.StripeProblem{{Reason: b.Number + problem, Identifier: next.Intent}})...)
		writes = append(writes, rows.Put(TableOutbox, outboxKey, out))
	}
	return ledger.Decision{Writes: append(writes, billing.PutInvoice(v, b.Number, row))}
}

// applyCharge marks an invoice paid if its new charge covers the amount due. It returns a problem
// if the two differ, which happens when the invoice changes while Stripe processes the payment.
func applyCharge(row *billing.Invoice, index uint64) (problem string) {
	unit, _ := UnitOf(row.Body.Currency)
	due, charge := row.Due(), row.Payment.State
	if charge.Amount < unit.Round(due) {
		return " is underpaid: collect the rest another way, then run `creto invoice pay`"
	}
	if row.State != billing.Void && row.Paid == 0 {
		row.State, row.Paid, row.Reason, row.Payment.Applied = billing.Paid, index, "", true
	}
	if charge.Amount-charge.Refunded > due {
		return " is overpaid: it was paid, voided or credited meanwhile; refund in Stripe"
	}
	return ""
}
