package invoicing

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// statedBooks returns a book for each excerpt in the terms of an invoice or a restatement, and the one
// with the invoice's hash.
func statedBooks(inv *invoice.Invoice) (last *price.Book, all []*price.Book, err error) {
	if all, err = inv.Terms.OpenCharges(); err != nil {
		return nil, nil, newError(AmountMismatch, "the invoice is wrong: %w", err)
	}
	if last = findBook(all, inv.Book); last == nil {
		return nil, nil, newError(AmountMismatch, "the invoice is wrong: it lacks the charges of price book %q", inv.Book.ID)
	}
	return last, all, nil
}

// findBook returns the last book of a list that an invoice's reference names, or nil.
func findBook(list []*price.Book, ref invoice.BookRef) *price.Book {
	for _, b := range slices.Backward(list) {
		if invoice.RefOf(b) == ref {
			return b
		}
	}
	return nil
}

// wholeBooks returns the books of a source that are not excerpts.
func (src Source) wholeBooks() []*price.Book {
	return slices.DeleteFunc(src.books(), func(b *price.Book) bool { return b.Partial != nil })
}

// unverifiedCharges lists the books that only the invoice's own excerpts have stood for.
func unverifiedCharges(src Source) (list []string) {
	if _, isEvidence := src.Log.(*Evidence); !isEvidence {
		return nil
	}
	for _, ref := range src.Invoice.AllBooks() {
		if findBook(src.wholeBooks(), ref) == nil {
			list = append(list, fmt.Sprintf("that the charges and approval are those of price book %q (%.12s), and that no other charge applies; "+
				"an auditor checks this with --book", ref.ID, ref.SHA256))
		}
	}
	return list
}
