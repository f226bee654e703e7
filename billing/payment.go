package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// TablePaymentQueue lists the invoices whose payment the leader must reconcile with Stripe. It maps
// an invoice's number to the last leaf that asked for that.
const TablePaymentQueue ledger.Table = 0x86

// Payment is the collection of an invoice. Package stripe decides how it changes.
type Payment struct {
	State     kind.PaymentState `cbor:"1,keyasint"`
	Customer  string            `cbor:"2,keyasint"`           // at Stripe
	Method    string            `cbor:"3,keyasint,omitempty"` // empty means the customer's default
	Request   uint64            `cbor:"4,keyasint"`           // leaf of the last invoice.collect
	Requested int64             `cbor:"5,keyasint"`           // ns: the time of that leaf
	Updated   int64             `cbor:"6,keyasint"`           // ns: when State last changed
	Applied   bool              `cbor:"7,keyasint,omitempty"` // this payment marked the invoice paid
}

// Due returns what the customer still owes, in the currency's smallest unit.
func (i *Invoice) Due() uint64 {
	if i.State == Void || i.Paid != 0 || i.Body.Refund {
		return 0
	}
	return i.payable()
}

// LookupInvoice returns an invoice and the leaf that last changed it.
func LookupInvoice(v ledger.View, number string) (row *Invoice, version uint64, ok bool) {
	return invoices.At(v, []byte(number), versions.Latest)
}

// PutInvoice returns the write that stores a new version of an invoice.
func PutInvoice(v ledger.View, number string, row *Invoice) ledger.Write {
	return invoices.Put([]byte(number), v.NextIndex(), row)
}

// QueuePayment returns the write that makes the leader reconcile an invoice's payment.
func QueuePayment(v ledger.View, number string) ledger.Write {
	return rows.Put(TablePaymentQueue, []byte(number), &queueRow{v.NextIndex()})
}

// PaymentQueued returns the leaf that queued an invoice's payment, or 0 if it is not queued.
func PaymentQueued(v ledger.View, number string) uint64 {
	if row, ok := rows.Get[queueRow](v, TablePaymentQueue, []byte(number)); ok {
		return row.Leaf
	}
	return 0
}

type queueRow struct {
	Leaf uint64 `cbor:"1,keyasint"`
}

// amend stores a manual change to an invoice. If a PaymentIntent could still charge the old amount,
// it also asks the leader to cancel that. No invoice has a payment below level.Payments.
func amend(v ledger.View, number string, row *Invoice) []ledger.Write {
	writes := []ledger.Write{PutInvoice(v, number, row)}
	if p := row.Payment; p != nil && !p.State.Status.Charged() && p.State.Status != kind.PaymentCanceled {
		writes = append(writes, QueuePayment(v, number))
	}
	return writes
}
