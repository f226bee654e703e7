package invoiceapi

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
)

// rates are the prices with which a stretch was or will be computed.
type rates struct {
	book   *price.Book // the last one; nil if the stretch is not billed
	prices []invoice.Pricing
	meters []aggregate.Meter
}

// statedRates are the prices that an invoice states for a stretch.
type statedRates struct {
	book   invoice.BookRef
	prices []invoice.Pricing
	meters []aggregate.Meter
	// known is Terms.Known of that invoice, or 0 if it could have only one book.
	known uint64
}

// ratesOn returns the prices of an invoice or a restatement. doc is the invoice that has them.
func ratesOn(doc, of *invoice.Invoice) statedRates {
	s := statedRates{book: of.Book, prices: of.Terms.Prices, meters: of.Meters}
	if doc.Terms.Finalized != nil {
		s.known = doc.Terms.Known
	}
	return s
}

// idOf returns the ID of the book that the prices have for the start and the account of a span.
func (s statedRates) idOf(x planSpan) string {
	for _, p := range slices.Backward(s.prices) {
		if p.From.UnixNano() <= x.from && (p.Account == "" || x.account.IsZero() || p.Account == x.account.String()) {
			return p.Book.ID
		}
	}
	return s.book.ID
}

// ratesOf returns the prices of a stretch. It has no book for a month without an invoice that has nothing
// to bill, or that Stripe has billed.
func (r *restater) ratesOf(ctx context.Context, x *stretch, p *span) (rates, error) {
	if x.record != nil {
		if r.lostSinceIssue(x.doc, p) {
			return rates{}, problem(invoicing.ArchiveLoss, "the archive has lost events %s", p.lost)
		}
		kept, err := r.keptRates(ctx, x, ratesOn(x.doc, x.doc))
		if err == nil && r.hasLostScales(x.record, kept.meters) {
			kept.meters, err = r.definitions(ctx, invoice.AllCharges(kept.book, &invoice.Terms{Prices: kept.prices}), x.period, x.to)
		}
		return kept, err
	}
	r.missed.add(p.lost)
	switch {
	case x.last.restated:
		return r.keptRates(ctx, x, x.last.rates)
	case len(p.origins[r.customer]) == 0 && !r.isSubscribed(x.from, x.to):
		return rates{}, nil
	case stripe.Exported(r.view, r.customer, p.first, p.end):
		r.warn(invoicing.Notice, "%s has no invoice and is not billed, because its usage was exported to Stripe", r.describe(x))
		return rates{}, nil
	}
	versions, err := r.versionsFor(ctx, r.loc)
	if err != nil {
		return rates{}, err
	}
	books, err := r.planBooks(ctx, r.customer, x.period, x.to, versions, func() (string, error) {
		if id, err := versions.defaultBook(r.currency, x.to); err == nil && r.planned(ctx, r.req.GetBookId()) {
			return id, nil
		}
		return r.req.GetBookId(), nil
	})
	if err != nil {
		return rates{}, err
	}
	if id := books[0].book; versions.at(id, x.to-1) == nil && !p.hasUsage(p.origins[r.customer], x.to) && !r.isSubscribed(x.from, x.to) {
		return rates{}, nil
	}
	spans, err := versions.divide(books, x.to)
	if err != nil {
		return rates{}, err
	}
	if start := spans[0].from; start > x.from && (p.hasUsage(p.origins[r.customer], start) || r.isSubscribed(x.from, start)) {
		return rates{}, problem(invoicing.NoBook, "no price book applies before %s; bill it first, with `creto invoice run --period MONTH`", formatTime(start))
	}
	return r.newRates(ctx, x, spans)
}

// planned reports whether one of the customer's plans names a book. Otherwise the issuer has chosen it,
// or it is the default.
func (r *restater) planned(ctx context.Context, id string) bool {
	list, _ := r.tenuresOf(ctx, r.view, r.customer, 0, 0) // the caller has read them without an error
	return slices.ContainsFunc(list, func(t tenure) bool { return t.book == id })
}

func (r *restater) newRates(ctx context.Context, x *stretch, spans []versionSpan) (out rates, err error) {
	if out.book, out.prices, err = r.loadPrices(spans, x.period); err != nil {
		return out, err
	}
	if out.meters, err = r.definitions(ctx, invoice.AllCharges(out.book, &invoice.Terms{Prices: out.prices}), x.period, x.to); err != nil {
		return out, err
	}
	out.prices, err = r.applyPlans(ctx, r.customer, r.loc, out.book, out.prices, x.period, x.to)
	return out, err
}

// keptRates returns the stated prices of a stretch, unless a backdated subscription has given it another book.
func (r *restater) keptRates(ctx context.Context, x *stretch, stated statedRates) (out rates, err error) {
	books, err := r.changedBooks(ctx, x, stated)
	if err != nil {
		return out, err
	}
	if books != nil {
		all, err := r.versionsFor(ctx, r.loc)
		if err != nil {
			return out, err
		}
		// A price that was corrected since does not count.
		corrects := func(v bookVersion) bool {
			return v.GetActivatedIndex() >= stated.known && (v.GetId() == stated.book.ID ||
				slices.ContainsFunc(stated.prices, func(p invoice.Pricing) bool { return p.Book.ID == v.GetId() }))
		}
		spans, err := slices.DeleteFunc(all, corrects).divide(books, x.to)
		if err != nil {
			return out, err
		}
		return r.newRates(ctx, x, spans)
	}
	terms := &invoice.Terms{Prices: slices.Clone(stated.prices)}
	if err := terms.LoadBooks(r.bookOf); err != nil {
		return out, err
	}
	if out.book, err = r.bookOf(stated.book); err != nil {
		return out, err
	}
	if out.prices, out.meters = terms.Prices, stated.meters; stated.known != 0 {
		out.prices, err = r.applyPlans(ctx, r.customer, r.loc, out.book, out.prices, x.period, x.to)
	}
	return out, err
}

// changedBooks returns the books that the plans now give a stretch. It returns nil if they gave the same
// when its prices were stated, or if the issuer chose others.
func (r *restater) changedBooks(ctx context.Context, x *stretch, stated statedRates) ([]planSpan, error) {
	if stated.known == 0 {
		return nil, nil
	}
	then, err := r.plannedBooks(ctx, x, stated.known)
	if hasCode(err, invoicing.NoBook) || slices.ContainsFunc(then, func(s planSpan) bool { return s.book != "" && s.book != stated.idOf(s) }) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	now, err := r.plannedBooks(ctx, x, r.info.GetTreeSize())
	if hasCode(err, invoicing.NoBook) || slices.Equal(then, now) {
		return nil, nil
	}
	for i, s := range now {
		if s.book == "" {
			now[i].book = stated.idOf(s)
		}
	}
	return now, err
}

// plannedBooks divides a stretch by the subscription changes before an index.
func (r *restater) plannedBooks(ctx context.Context, x *stretch, end uint64) ([]planSpan, error) {
	list, err := r.tenuresOf(ctx, pastSubscriptions(r.view, end), r.customer, x.period, x.to)
	if err != nil {
		return nil, err
	}
	return list.spans(x.period, x.to), nil
}

// sameBooks reports whether the subscription changes since an index leave the books of a stretch as they were.
func (r *restater) sameBooks(ctx context.Context, x *stretch, since uint64) bool {
	then, _ := r.plannedBooks(ctx, x, since) // computing the stretch reports an error
	now, _ := r.plannedBooks(ctx, x, r.info.GetTreeSize())
	return slices.Equal(then, now)
}
