package cost

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// meterSet has the names of meters.
type meterSet map[string]bool

// with returns the set with a meter added. The set can be nil.
func (s meterSet) with(meter string) meterSet {
	if s == nil {
		s = make(meterSet)
	}
	s[meter] = true
	return s
}

// within reports whether other has every meter of the set.
func (s meterSet) within(other meterSet) bool {
	for meter := range s {
		if !other[meter] {
			return false
		}
	}
	return true
}

// salesOnly returns the meters, among those that a query's windows left unpriced, whose selected usage
// one book with selling prices covers completely. A meter that the cost book names has a cost, so its
// unpriced usage still lacks a price. So does usage that a sales book fails to price.
func salesOnly(ctx context.Context, q Question, windows []*window, unpriced []string, now int64) (meterSet, error) {
	w := windows[len(windows)-1]
	if q.Book != nil || q.BookID != "" && billing.IsSalesBook(w.view, q.BookID) {
		return nil, nil
	}
	unpriced = slices.DeleteFunc(unpriced, func(meter string) bool {
		_, isMoney := kind.MoneyCurrency(meter)
		return isMoney || slices.ContainsFunc(windows, func(w *window) bool { return hasCharge(w.q.Book, meter) })
	})
	if len(unpriced) == 0 {
		return nil, nil
	}
	var sold meterSet
	for _, id := range salesBooks(billing.BooksInForce(w.view, q.From, w.q.To)) {
		charges, err := w.chargesUnder(ctx, q, id, now)
		if err != nil && ctx.Err() != nil {
			return nil, err
		} else if err != nil {
			continue // a query of that book reports the problem
		}
		for _, meter := range unpriced {
			if !slices.ContainsFunc(charges, func(c Charge) bool { return c.Meter == meter && c.lacksPrice() }) {
				sold = sold.with(meter)
			}
		}
	}
	return sold, nil
}

func hasCharge(b *price.Book, meter string) bool {
	for i := range b.Charges {
		if b.Charges[i].Meter == meter {
			return true
		}
	}
	return false
}

// salesBooks returns the IDs of the books with selling prices. terms are ordered by ID.
func salesBooks(terms []billing.BookTerm) (ids []string) {
	for _, t := range terms {
		if t.Sales {
			ids = append(ids, t.ID)
		}
	}
	return slices.Compact(ids)
}

// chargesUnder returns the charges that a stored book has for a query's usage. Only their coverage is
// right: the amounts of recurring meters omit earlier periods.
func (w *window) chargesUnder(ctx context.Context, q Question, bookID string, now int64) ([]Charge, error) {
	q.BookID = bookID
	q.Currency = ""
	q.noCarry = true
	q.alone = true
	q.topAccounts = new(uint32)
	q.topLinks = new(uint32)
	if len(q.GroupValues) == 0 {
		q.GroupBy = nil
	}
	if q.before != 0 {
		q.Cache = nil // it has only the current prices and reversals
	}
	windows, err := plan(w.snap, w.tenant, q, now)
	if err != nil {
		return nil, err
	}
	var a Answer
	err = q.Cache.answer(ctx, &a, windows, now)
	return a.Charges, err
}

func (c *Charge) lacksPrice() bool { return c.Charge == "" && !c.Units.IsZero() }

// markSalesOnly marks the usage that only selling prices cover, which no group then counts as unpriced.
func (a *Answer) markSalesOnly(ctx context.Context, q Question, windows []*window, now int64) error {
	var unpriced []string
	for i := range a.Charges {
		if a.Charges[i].lacksPrice() {
			unpriced = append(unpriced, a.Charges[i].Meter)
		}
	}
	sold, err := salesOnly(ctx, q, windows, unpriced, now)
	for i := range a.Charges {
		a.Charges[i].SalesOnly = sold[a.Charges[i].Meter]
	}
	for i := range a.Groups {
		a.Groups[i].Unpriced = !a.unpriced[i].within(sold)
	}
	a.unpriced = nil
	return err
}
