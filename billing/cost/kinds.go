package cost

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/price"
)

// deriveKinds gives a kind to the books from before level.BookKinds that price model calls, and returns
// terms. They have costs, because gateways use them. The others keep NoKind: they draw on budgets, and no
// report adds them to another book. c can be nil.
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
		}
	}
	return terms
}

func pricesModels(b *price.Book) bool {
	return b.ModelTable != nil || slices.ContainsFunc(b.Charges, func(c price.Charge) bool { return strings.HasPrefix(c.Meter, tokenMeterPrefix) })
}

func noKind(v ledger.View, id string) error {
	first := ""
	if v.Active() < level.BookKinds {
		first = "finalize the upgrade, then "
	}
	return noBook("price book %q does not say whether it has costs or selling prices: %spublish it again with `kind: costs` or `kind: sales`, or choose a book by its ID", id, first)
}
