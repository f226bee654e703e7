package invoiceapi

import (
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// disclosure keeps the leaves out of an evidence file that the index selects, but that cannot affect
// its invoice. They can have the seller's costs.
type disclosure struct {
	recurring []*invoice.Draft // of the file's periods with a recurring meter
	adjusted  []uint64         // leaves of earlier periods whose reversals a fee refunds
	shown     []uint64         // ascending
	costs     redactor
}

// add notes what an invoice or a restated time needs.
func (d *disclosure) add(inv *invoice.Invoice, book *price.Book) error {
	d.costs.add(inv, book)
	for _, f := range inv.Terms.Fees {
		if f.Adjusts != nil {
			d.adjusted = append(d.adjusted, f.Adjusts.Reversed...)
		}
	}
	if book = invoice.AllCharges(book, inv.Terms); !invoice.Recurring(book, inv.Meters) {
		return nil
	}
	draft := invoice.NewDraft(book)
	if err := draft.Define(inv.Meters); err != nil {
		return problem(invoicing.Invalid, "%w", err)
	}
	d.recurring = append(d.recurring, draft)
	return nil
}

// admit takes the selected leaves in log order, and reports whether the file needs one. It needs a
// reversal only with its target or a fee for it, and an import only if that changes a level.
func (d *disclosure) admit(leaf *verify.Leaf, payload []byte) bool {
	needed := true
	if target, ok := invoice.TakenBack(leaf); ok {
		_, needed = slices.BinarySearch(d.shown, target)
		needed = needed || slices.Contains(d.adjusted, target)
	} else if leaf.Kind == kind.ImportUsage {
		needed = slices.ContainsFunc(d.recurring, func(draft *invoice.Draft) bool { return draft.NeedsImport(leaf, payload) })
	}
	if needed {
		d.shown = append(d.shown, leaf.Index)
	}
	return needed
}
