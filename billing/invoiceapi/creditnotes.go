package invoiceapi

import (
	"context"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// creditedUsage returns how much of a stretch its credit notes for usage have refunded, before tax. It
// fails if more would be refunded although another note may have done that.
func (r *restater) creditedUsage(ctx context.Context, x *stretch, y invoice.Restatement) (price.Decimal, error) {
	notes, err := r.creditNotes(ctx, x.record)
	if err != nil {
		return price.Decimal{}, err
	}
	var usage uint64
	var doubtful []*cretov1.CreditNote
	for _, note := range notes {
		if isForUsage(note) {
			usage += note.GetAmount()
		} else {
			doubtful = append(doubtful, note)
		}
	}
	if currency := x.record.GetCurrency(); usage > 0 {
		y.Credited = y.WithoutTax(price.Major(usage, currency), currency)
	}
	refund := y.Difference().Neg()
	if refund.Sign() <= 0 || y.Left {
		return y.Credited, nil
	}
	for _, record := range r.increasedBy(x) { // a note does not say which of an invoice's months it is for
		if notes, err = r.creditNotes(ctx, record); err != nil {
			return price.Decimal{}, err
		}
		doubtful = append(doubtful, slices.DeleteFunc(notes, isForUsage)...)
	}
	if len(doubtful) == 0 {
		return y.Credited, nil
	}
	var names []string
	for _, note := range doubtful {
		names = append(names, "credit note "+note.GetNumber())
	}
	return price.Decimal{}, problem(invoicing.AlreadyCredited, "it would refund %s before tax, of which %s may already have refunded a part or all", refund, strings.Join(names, " and "))
}

func isForUsage(note *cretov1.CreditNote) bool {
	return strings.HasPrefix(note.GetReason(), invoicing.UsageRefund)
}

// creditNotes returns an invoice's credit notes, except those for goodwill. The invoice can be nil.
func (r *restater) creditNotes(ctx context.Context, listed *cretov1.Invoice) ([]*cretov1.CreditNote, error) {
	if listed.GetCredited() == 0 {
		return nil, nil
	}
	record, err := r.record(ctx, listed.GetNumber())
	return slices.DeleteFunc(slices.Clone(record.GetCreditNotes()), func(note *cretov1.CreditNote) bool {
		return strings.HasPrefix(note.GetReason(), invoicing.Goodwill)
	}), err
}

// increasedBy returns the later invoices that have billed more for a stretch.
func (r *restater) increasedBy(x *stretch) []*cretov1.Invoice {
	increased := make(map[*invoice.Invoice]bool)
	r.eachRestatement(x, func(on *invoice.Invoice, y *invoice.Restatement) {
		increased[on] = increased[on] || y.Amount().Sign() > 0
	})
	return slices.DeleteFunc(slices.Clone(r.issued), func(record *cretov1.Invoice) bool { return !increased[r.docs[record.GetNumber()]] })
}

// touchCredited marks the stretches that the last invoice has refunded without knowing of a credit
// note for their usage. That happens if the note is issued between a draft and its issue.
func (r *restater) touchCredited(ctx context.Context, list []*stretch, last *cretov1.Invoice, known uint64) error {
	doc := r.docs[last.GetNumber()]
	if doc == nil {
		return nil
	}
	for _, x := range list {
		refunds := func(y invoice.Restatement) bool {
			return y.Invoice == x.record.GetNumber() && !y.Left && y.Difference().Sign() < 0
		}
		if !slices.ContainsFunc(doc.Terms.Restated, refunds) {
			continue
		}
		notes, err := r.creditNotes(ctx, x.record)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(notes, func(note *cretov1.CreditNote) bool { return note.GetIndex() >= known }) {
			x.touch(causeCreditNote)
		}
	}
	return nil
}
