package lost

import (
	"cmp"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// A recorded payment stays in the leader's queue, so the leader reads its state from Stripe. It charges
// nobody for a request from before the restore.

// link names one of a customer's two links to Stripe by the kind of event that sets it.
type link struct {
	customer nhi.ID
	kind     string
}

// noteLink follows the branch's links to Stripe. The review lists them, so that a restore can undo one.
func (r *Recorder) noteLink(x *entry) error {
	b, err := kind.DecodeStripeCustomerBody(x.signed.Body)
	if err == nil {
		r.branch.links[link{b.Customer, x.Leaf.Kind}] = b.Stripe
	}
	return err
}

// payerOf returns the Stripe customer that pays a customer's invoices in the branch, or "".
func (r *Recorder) payerOf(customer nhi.ID) string {
	payer, changed := r.branch.links[link{customer, kind.StripePayer}]
	if !changed {
		payer = stripe.LookupPaymentsLink(r.restored, customer)
	}
	other, changed := r.branch.links[link{customer, kind.StripeCustomer}]
	if !changed {
		other, _, _ = stripe.LookupCustomer(r.restored, customer, versions.Latest)
	}
	return cmp.Or(payer, other)
}

// invoice returns an invoice of the new log and its version. It is nil if the Summary lists the invoice as
// unrecorded, or if it is in a gap.
func (r *Recorder) invoice(number string) (row *billing.Invoice, version uint64, _ error) {
	v, err := r.view()
	if err == nil {
		row, version, _ = billing.LookupInvoice(v, number)
	}
	return row, version, err
}

func (r *Recorder) recordPayment(x *entry, ev restorelog.Event, number string) error {
	return r.record(x, ev, r.branch.counts("the payment of invoice "+number, "compare the invoice with its payment in Stripe"))
}

// addCollection records a request to collect an invoice.
func (r *Recorder) addCollection(x *entry) error {
	b, err := kind.DecodeCollectBody(x.signed.Body)
	if err != nil {
		return err
	}
	row, _, err := r.invoice(b.Number)
	if row == nil {
		return err
	}
	payer := r.payerOf(row.Body.Customer)
	if payer == "" { // the link is in a gap, so only a report can name the payment
		return nil
	}
	return r.recordPayment(x, restorelog.Event{Event: x.signed, Quotes: payer}, b.Number)
}

// addPayment records what Stripe has reported. It adds the request if that is missing.
func (r *Recorder) addPayment(x *entry) error {
	b, err := kind.DecodeStripePaymentBody(x.signed.Body)
	if err != nil {
		return err
	}
	row, version, err := r.invoice(b.Number)
	if row == nil {
		return err
	}
	if p := row.Payment; p == nil || p.State.Status.Retryable() && (p.State.Intent != b.State.Intent || b.State.Status == kind.PaymentPending) {
		request := restorelog.Event{Event: x.signed, Quotes: r.payerOf(row.Body.Customer)}
		request.ID, request.Kind, request.Body = newID(x.Leaf, 0), kind.InvoiceCollect, canon.MustMarshal(kind.CollectBody{Number: b.Number})
		if err := r.record(x, request, nil); err != nil {
			return err
		}
		if _, version, err = r.invoice(b.Number); err != nil {
			return err
		}
	}
	ev := restorelog.Event{Event: x.signed}
	b.Version, b.Queued = version, 0
	ev.Body = canon.MustMarshal(b)
	return r.recordPayment(x, ev, b.Number)
}
