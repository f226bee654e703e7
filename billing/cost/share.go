package cost

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// Several books can price one range, such as those of models and of GPUs. Each reads all of its usage,
// with its own versions and tiers. This file decides which book reports what, so that each cost and
// each quantity without a price counts once.

// share is the part of the usage that one version of a book is responsible for.
type share struct {
	book     *price.Book
	meters   []aggregate.Meter
	from, to int64
	sales    bool
	selected bool     // the query reports its costs
	all      []*share // of the query, the selected ones first

	estimator *invoice.Estimator // see load
	names     meterSet           // likewise
}

// otherBooks returns the books whose meters a query by ID leaves out. A query of costs has no selling
// prices among them, because it lists those meters: see salesOnly.
func otherBooks(s *ledger.Snapshot, v ledger.View, q Question, windows []*window, now int64) (others []*share, err error) {
	if q.BookID == "" || q.alone {
		return nil, nil
	}
	sales, books := billing.IsSalesBook(v, q.BookID), cmp.Or(q.Books, new(Books))
	for _, t := range versionsInRange(v, q, now) {
		if t.ID == q.BookID || t.Sales && !sales {
			continue
		}
		other := &share{from: t.From, to: t.Until, sales: t.Sales}
		if _, other.book, err = books.load(v, t); err != nil {
			continue // it prices nothing, and a query of that book says why
		}
		if other.meters, err = catalog.During(s, v, invoice.Meters(other.book), windows[0].first, windows[len(windows)-1].end); err != nil {
			return nil, err
		}
		others = append(others, other)
	}
	return others, nil
}

// divide gives each window of a query its share.
func divide(windows []*window, others []*share) error {
	var all []*share
	for _, w := range windows {
		b := w.q.Book
		w.share = &share{book: b, meters: w.meters, from: w.q.From, to: w.q.To, selected: true, sales: b.Kind == price.Sales || billing.IsSalesBook(w.view, b.ID)}
		all = append(all, w.share)
	}
	all = append(all, others...)
	for _, s := range all {
		if s.all = all; slices.ContainsFunc(all, s.isOtherBook) {
			if err := s.load(); err != nil {
				return err
			}
		}
	}
	return nil
}

// load reads the book's meters. A query with one book needs that only for inForce.
func (s *share) load() (err error) {
	if s.estimator != nil {
		return nil
	}
	if s.estimator, err = invoice.NewEstimator(s.book, s.meters); err != nil {
		return err
	}
	for _, name := range s.estimator.Names() {
		s.names = s.names.with(name)
	}
	if !s.sales && s.book.Currency != s.all[0].book.Currency {
		s.names = s.names.with(kind.MoneyMeter(s.book.Currency))
	}
	return nil
}

func (s *share) isOtherBook(o *share) bool { return o.book.ID != s.book.ID }

func (s *share) overlaps(o *share) bool { return s.isOtherBook(o) && o.from < s.to && s.from < o.to }

// key identifies the books that a query's costs depend on.
func (s *share) key() (key string) {
	for _, o := range s.all {
		key += fmt.Sprintf(" %x %t %t", o.book.Hash(), o.sales, o.selected)
	}
	return key
}

// inForce returns the books whose prices count toward the money that an event of a time reports.
func (s *share) inForce(ns int64) (books []*invoice.Estimator, err error) {
	for _, o := range s.all {
		if !o.sales && o.book.Currency == s.book.Currency && o.from <= ns && ns < o.to {
			if err := o.load(); err != nil {
				return nil, err
			}
			books = append(books, o.estimator)
		}
	}
	return books, nil
}

// listsUnpriced reports whether this book lists a meter that it does not price. If no book has the
// meter, the query's first one does.
func (s *share) listsUnpriced(meter string) bool {
	if s.names[meter] {
		return true
	}
	owner := s.all[max(0, slices.IndexFunc(s.all, func(o *share) bool { return o.names[meter] }))]
	return !s.isOtherBook(owner) && !slices.ContainsFunc(s.all, func(o *share) bool { return s.overlaps(o) && o.names[meter] })
}

// pass calls fn with a cost if the window's book is responsible for it.
func (w *window) pass(c invoice.Cost, fn func(invoice.Cost) error) error {
	s := w.share
	switch {
	case w.q.unlabeled: // a proof has one book, and its verifier counts every cost
	case c.Charge == "" || c.Charge == invoice.ReportedCharge:
		if !s.listsUnpriced(c.Meter) || s.sales && w.isMoney(c.Meter) {
			return nil
		}
	case c.Events > 0:
		for _, o := range s.all {
			if o.selected && s.overlaps(o) && o.names[c.Meter] && hasCharge(o.book, c.Meter) {
				return noBook("several price books are in force for meter %s (%q, %q): choose one by its ID, or publish selling prices with `kind: sales`",
					c.Meter, s.book.ID, o.book.ID)
			}
		}
	}
	return fn(c)
}

// countsReported reports whether money in the book's currency is a cost of the window.
func (w *window) countsReported() bool {
	return !w.share.sales && w.isMoney(kind.MoneyMeter(w.q.Book.Currency))
}

// isMoney reports whether a meter counts money as budgets do. A tenant can have defined its name as
// something else.
func (w *window) isMoney(meter string) bool {
	if _, ok := money.Currency(meter); !ok {
		return false
	}
	d, defined := catalog.Lookup(w.view, meter, max(w.end, 1)-1)
	return !defined || d.Retired || d.Scale == kind.MoneyScale
}
