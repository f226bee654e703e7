package billing

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Invoice is one version of what the ledger knows of an invoice.
type Invoice struct {
	Body     kind.InvoiceBody `cbor:"1,keyasint"`
	State    State            `cbor:"2,keyasint"`
	Issued   uint64           `cbor:"3,keyasint"` // leaf
	Time     int64            `cbor:"4,keyasint"` // ns, of that leaf: the invoice's date
	Credited uint64           `cbor:"5,keyasint"` // by all its credit notes
	Paid     uint64           `cbor:"6,keyasint"` // leaf that last said so, 0 = never
	Reason   string           `cbor:"7,keyasint"` // of the last change

	Payment *Payment `cbor:"8,keyasint,omitempty"` // nil unless collection was requested
	// FollowsPeriods is set from level.Allowances, where the amount must agree with the subscription's periods.
	FollowsPeriods bool `cbor:"9,keyasint,omitempty"`
	// GrantsCredit says that the negative total is the customer's credit. CreditApplied is how much credit
	// the invoice has used or, if it grants credit, how much of that was paid out.
	GrantsCredit  bool   `cbor:"10,keyasint,omitempty"`
	CreditApplied uint64 `cbor:"11,keyasint,omitempty"`

	Recorded *Recorded `cbor:"12,keyasint,omitempty"` // nil unless a restore has recorded it again
}

// Credit is a credit note.
type Credit struct {
	Number string `cbor:"1,keyasint"`
	Amount uint64 `cbor:"2,keyasint"`
	Reason string `cbor:"3,keyasint"`
	Time   int64  `cbor:"4,keyasint"` // ns: its date
}

// Billed is a period of a customer that an invoice is about.
type Billed struct {
	To     int64  `cbor:"1,keyasint"` // ns
	Number string `cbor:"2,keyasint"`
}

func billedKey(customer nhi.ID, from int64) []byte {
	return binary.BigEndian.AppendUint64(customer[:len(customer):len(customer)], uint64(from))
}

// BilledFor returns the last invoice that bills a customer for a part of a time; void ones do not count.
func BilledFor(v ledger.View, customer nhi.ID, from, to int64) (number string, ok bool) {
	v.Scan(TableBilled, customer[:], billedKey(customer, to-1), true, func(key, value []byte) bool {
		// Periods do not overlap, so the one that began last also ends last.
		if b := rows.Decode[Billed](TableBilled, key, value); b.To > from {
			number, ok = b.Number, true
		}
		return false
	})
	return number, ok
}

// eachBilled calls fn with each invoice of a customer that is not void, the earliest period first.
func eachBilled(v ledger.View, customer nhi.ID, fn func(number string, row *Invoice)) {
	var numbers []string
	v.Scan(TableBilled, customer[:], nil, false, func(key, value []byte) bool {
		numbers = append(numbers, rows.Decode[Billed](TableBilled, key, value).Number)
		return true
	})
	for _, number := range numbers {
		if row, _, ok := invoices.At(v, []byte(number), versions.Latest); ok {
			fn(number, row)
		}
	}
}

// IssuedSince returns an invoice of a customer that was issued at or after an index, and is not void.
func IssuedSince(v ledger.View, customer nhi.ID, index uint64) (found string, ok bool) {
	eachBilled(v, customer, func(number string, row *Invoice) {
		if row.Issued >= index {
			found, ok = number, true
		}
	})
	return found, ok
}

func (h Billing) issue(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if v.Active() < level.UsagePrices {
		if err := canon.Unmarshal(ev.Body, new(kind.Level8InvoiceBody)); err != nil {
			return meter.RefuseBody(err)
		}
	}
	b, err := kind.DecodeInvoiceBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if b.To > at.Time || b.End > v.NextIndex() {
		return meter.Refuse(verify.OutcomeConflict, "the period has not ended yet")
	}
	payer, _, ok := customer.LookupCustomer(v, b.Customer, versions.Latest)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	if d := h.checkBooks(v, b, payer); !d.Outcome.Accepted() {
		return d
	}
	if number, ok := BilledFor(v, b.Customer, b.From, b.To); ok {
		return meter.Refuse(verify.OutcomeConflict, "invoice "+number+" bills this customer for a part of the period: void it first, or bill the rest")
	}
	if d := keepOrder(v, b); !d.Outcome.Accepted() {
		return d
	}
	original, taken := takeNumber(v, ev, cmp.Or(b.Series, kind.InvoiceSeries))
	if !taken.Outcome.Accepted() {
		return taken
	}
	number := original.Number
	drawn := h.drawDown(v, b, number, at)
	if !drawn.Outcome.Accepted() {
		return drawn
	}
	index := v.NextIndex()
	if len(ev.Addenda) > 0 && v.Active() >= level.InvoiceService {
		drawn.Writes = append(drawn.Writes, documents.Put(b.Customer[:], index, &struct{}{}))
	}
	record := &Invoice{Body: *b, State: Issued, Issued: index, Time: at.Time, FollowsPeriods: v.Active() >= level.Allowances}
	if ev.Lost {
		restore, _ := ledger.LastRestore(v)
		record.Recorded = &Recorded{Restore: restore.Index, Partial: original.Partial}
	}
	if v.Active() >= level.CustomerCredit && !original.NoCredit {
		applyCredit(v, record)
	}
	return ledger.Decision{
		Detail: canon.MustMarshal(kind.Numbered{Number: number}),
		Writes: append(append(drawn.Writes, taken.Writes...),
			invoices.Put([]byte(number), index, record),
			rows.Put(TableBilled, billedKey(b.Customer, b.From), &Billed{To: b.To, Number: number}),
		),
	}
}

// keepOrder refuses to issue an interim invoice, or make it void, before one that is issued: that has billed what is due at the period's end,
// or has not, by what stood before it then.
func keepOrder(v ledger.View, b *kind.InvoiceBody) ledger.Decision {
	if number, ok := BilledFor(v, b.Customer, b.To, b.To+1); ok && b.Interim {
		return meter.Refuse(verify.OutcomeConflict, "invoice "+number+" goes on where this interim one ends: void it first")
	}
	return ledger.Decision{}
}

func noInvoice() ledger.Decision {
	return meter.Refuse(verify.OutcomeNotFound, "no invoice has this number: `creto invoice list` shows them")
}

// credit gives back a part of an invoice, or all of it, by a document with a number of its own. The invoice stays what it is.
func credit(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCreditNoteBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	row, _, ok := invoices.At(v, []byte(b.Invoice), versions.Latest)
	switch {
	case !ok:
		return noInvoice()
	case row.State == Void:
		return meter.Refuse(verify.OutcomeClosed, "the invoice is void: nothing is owed by it")
	case row.Body.Refund:
		return meter.Refuse(verify.OutcomeConflict, "the invoice gives money back itself: the customer owes nothing by it")
	case b.Amount > row.Body.Total-row.Credited:
		return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("the amount is above what is left of the invoice: %d of %d, in the smallest unit of %s",
			row.Body.Total-row.Credited, row.Body.Total, row.Body.Currency))
	}
	original, taken := takeNumber(v, ev, cmp.Or(b.Series, kind.CreditSeries))
	if !taken.Outcome.Accepted() {
		return taken
	}
	number, index, changed := original.Number, v.NextIndex(), *row
	changed.Credited += b.Amount
	return ledger.Decision{
		Detail: canon.MustMarshal(kind.Numbered{Number: number}),
		Writes: append(append(taken.Writes, amend(v, b.Invoice, &changed)...),
			credits.Put([]byte(b.Invoice), index, &Credit{Number: number, Amount: b.Amount, Reason: b.Reason, Time: at.Time}),
		),
	}
}
