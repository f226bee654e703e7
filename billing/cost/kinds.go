package cost

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/price"
)

// deriveKinds gives a kind to the books from before level.BookKinds that have none, and returns terms.
// A book that prices model calls has costs, because gateways use it. Another one has selling prices if
// a plan or an invoice names it. The rest keep NoKind: they draw on budgets, and no report adds them
// to another book. c can be nil.
func (c *Books) deriveKinds(v ledger.View, terms []billing.BookTerm) []billing.BookTerm {
	for i := range terms {
		t := &terms[i]
		if !t.NoKind {
			continue
		}
		if c == nil {
			c = new(Books)
		}
		if _, book, err := c.load(v, *t); err == nil && pricesModels(book) {
			t.NoKind = false
		} else if v.Active() >= level.BookKinds && c.sold.Has(v, t.ID) { // below it, nobody could state otherwise
			t.NoKind, t.Sales = false, true
		}
	}
	return terms
}

func pricesModels(b *price.Book) bool {
	return b.ModelTable != nil || slices.ContainsFunc(b.Charges, func(c price.Charge) bool { return strings.HasPrefix(c.Meter, tokenMeterPrefix) })
}

// isSales reports whether the book with an ID has selling prices in a query's range. c can be nil.
func (c *Books) isSales(v ledger.View, id string, from, to int64) bool {
	terms := slices.DeleteFunc(billing.BooksInForce(v, from, to), func(t billing.BookTerm) bool { return t.ID != id })
	return billing.IsSalesBook(v, id) || slices.ContainsFunc(c.deriveKinds(v, terms), func(t billing.BookTerm) bool { return t.Sales })
}

func noKind(v ledger.View, id string) error {
	first := ""
	if v.Active() < level.BookKinds {
		first = "finalize the upgrade, then "
	}
	return noBook("price book %q does not say whether it has costs or selling prices: %spublish it again with `kind: costs` or `kind: sales`, or choose a book by its ID", id, first)
}
