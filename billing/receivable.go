package billing

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/versions"
)

// dueDate returns the last day to pay an invoice, in UTC, or "" if it is unknown.
func (i *Invoice) dueDate() string {
	if days := i.Body.DaysToPay; days != nil {
		return time.Unix(0, i.Time).UTC().AddDate(0, 0, int(*days)).Format(time.DateOnly)
	}
	return i.Body.Due
}

// payable returns what the customer has to pay in all, after credit notes and its own credit.
func (i *Invoice) payable() uint64 { return i.Body.Total - i.Credited - i.creditUsed() }

// creditChange returns what an invoice adds to its customer's credit.
func (i *Invoice) creditChange() int64 {
	switch {
	case i.State == Void:
		return 0
	case i.GrantsCredit:
		return int64(i.Body.Total - i.creditUsed())
	}
	return -int64(i.creditUsed())
}

// receivable returns what the customer still owes for an invoice, or else what it has paid in excess.
// Unlike Due, it counts a payment that was charged back as owed.
func receivable(v ledger.View, number string, i *Invoice) (owed, overpaid uint64) {
	if i.Body.Refund {
		if i.GrantsCredit || i.State == Paid || i.State == Void {
			return 0, 0
		}
		return 0, i.Body.Total // from before level.CustomerCredit, so no invoice uses it
	}
	var payable, received, refunded uint64
	if i.State != Void {
		payable = i.payable()
	}
	if p := i.Payment; p != nil && p.State.Status.Charged() && !p.State.Status.ChargedBack() {
		refunded = min(p.State.Refunded, p.State.Amount)
		received = p.State.Amount - refunded
	}
	if i.State != Paid {
		return payable - min(payable, received), received - min(payable, received)
	}
	// A payment settles what was payable when it was recorded.
	paid := payable
	if i.Credited > 0 {
		then, _, _ := invoices.At(v, []byte(number), i.Paid)
		paid = then.payable()
	}
	paid = max(received, paid-min(paid, refunded))
	return 0, paid - min(paid, payable)
}

// IndexedCredit is a credit note with the index of its event.
type IndexedCredit struct {
	Credit
	Index uint64
}

// FindCredit returns the invoice that a credit note corrects, and that invoice's notes up to this one,
// the oldest first. It returns no notes if none has the number. The notes have no index by number, so
// it reads them all.
func FindCredit(v ledger.View, number string) (invoice string, notes []IndexedCredit) {
	credits.List(v, nil, nil, func(id []byte, _ uint64, _ *Credit) bool {
		if notes = creditsOf(v, id, number); len(notes) > 0 {
			invoice = string(id)
		}
		return invoice == ""
	})
	return invoice, notes
}

// creditsOf returns an invoice's notes up to the one with a number. It skips those without an amount,
// which only keep a number that a restore has lost.
func creditsOf(v ledger.View, invoice []byte, last string) (notes []IndexedCredit) {
	credits.Back(v, invoice, versions.Latest, func(c *Credit, index uint64) bool {
		if c.Amount > 0 && (len(notes) > 0 || c.Number == last) {
			notes = append(notes, IndexedCredit{*c, index})
		}
		return true
	})
	slices.Reverse(notes)
	return notes
}
