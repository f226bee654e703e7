package invoiceapi

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// This file notes in an invoice's prices what the customer's subscriptions change about them.

// subscriber is a customer with the terms of its subscriptions, for one period [from, to).
type subscriber struct {
	*session
	loc           *time.Location
	from, to      int64
	subscriptions map[nhi.ID]*customer.Subscription
	tenures       tenures
}

// applyPlans returns the prices of a period with the standing of the customer's plans. book is the last
// of them, or the only one if there are none. It returns nil if that book needs no more than its name.
func (s *session) applyPlans(ctx context.Context, who nhi.ID, loc *time.Location, book *price.Book, prices []invoice.Pricing, from, to int64) ([]invoice.Pricing, error) {
	list, err := s.client.subscriptionsOf(ctx, who)
	if err != nil || len(list) == 0 || s.view.Active() < level.UsagePrices {
		return prices, err
	}
	c := &subscriber{session: s, loc: loc, from: from, to: to, subscriptions: make(map[nhi.ID]*customer.Subscription)}
	for _, sub := range list {
		if terms, _, ok := customer.InForce(s.view, nhi.ID(sub.GetId()), versions.Latest, billing.Forever); ok {
			c.subscriptions[nhi.ID(sub.GetId())] = terms
		}
	}
	if c.tenures, err = s.tenuresOf(ctx, s.view, who, 0, 0); err != nil {
		return nil, err
	}
	all := invoice.AllCharges(book, &invoice.Terms{Prices: prices})
	stopsLevels, err := c.stopsLevels(ctx, all)
	if err != nil {
		return nil, err
	}
	single := len(prices) == 0
	if single {
		if !stopsLevels && !hasMonthlyAmount(book) {
			return nil, nil
		}
		prices = []invoice.Pricing{{From: time.Unix(0, from).UTC(), Book: invoice.RefOf(book), Content: book}}
	}
	prices = cutPrices(prices, c.changes(stopsLevels, prices[0].Account != ""))
	for i := range prices {
		c.setStanding(prices, i, stopsLevels)
	}
	c.setDays(prices)
	if single && len(prices) == 1 && !prices[0].Canceled && prices[0].Of == 0 {
		return nil, nil
	}
	return prices, nil
}

func hasMonthlyAmount(b *price.Book) bool {
	return slices.ContainsFunc(b.Charges, func(c price.Charge) bool { return c.HasMonthlyAmount() })
}

// isCanceled reports whether the customer has had a subscription before a time, and has none then.
func (list tenures) isCanceled(at int64) bool {
	return slices.ContainsFunc(list, func(t tenure) bool { return t.to <= at }) && !slices.ContainsFunc(list, func(t tenure) bool { return t.distance(at) == 0 })
}

// stopsLevels reports whether a book prices a recurring meter, and the customer is canceled in a part of the period.
func (c *subscriber) stopsLevels(ctx context.Context, book *price.Book) (bool, error) {
	if !slices.ContainsFunc(append(c.changes(true, false), c.from), c.tenures.isCanceled) {
		return false, nil
	}
	meters, err := c.definitions(ctx, book, c.from, c.to)
	return slices.ContainsFunc(meters, func(m aggregate.Meter) bool { return m.Recurring }), err
}

// changes returns the times within the period at which the customer is canceled or returns, and those at
// which a trial ends.
func (c *subscriber) changes(cancellations, trials bool) (times []int64) {
	for _, t := range c.tenures {
		for _, at := range []int64{t.from, t.to} {
			if cancellations && c.tenures.isCanceled(at) != c.tenures.isCanceled(at-1) {
				times = append(times, at)
			}
		}
	}
	for _, s := range c.subscriptions {
		if trials && s.TrialEnd > s.Start {
			times = append(times, s.Start, s.TrialEnd)
		}
	}
	return slices.DeleteFunc(times, func(at int64) bool { return at <= c.from || at >= c.to })
}

// cutPrices returns prices that also start anew at some times, which are after their first start.
func cutPrices(prices []invoice.Pricing, times []int64) []invoice.Pricing {
	prices = slices.Clone(prices)
	for _, ns := range times {
		at := time.Unix(0, ns).UTC()
		end := slices.IndexFunc(prices, func(p invoice.Pricing) bool { return p.From.After(at) })
		if end < 0 {
			end = len(prices)
		}
		if end == 0 || prices[end-1].From.Equal(at) {
			continue
		}
		first := slices.IndexFunc(prices, func(p invoice.Pricing) bool { return p.From.Equal(prices[end-1].From) })
		again := slices.Clone(prices[first:end])
		for i := range again {
			again[i].From = at
		}
		prices = slices.Insert(prices, end, again...)
	}
	return prices
}

// setStanding notes whether the plan of the prices at a position is charged, in a trial or canceled.
func (c *subscriber) setStanding(prices []invoice.Pricing, i int, stopsLevels bool) {
	p := &prices[i]
	from, to := p.From.UnixNano(), c.to
	if end := invoice.PricesEnd(prices, i); !end.IsZero() {
		to = end.UnixNano()
	}
	p.Subscribed, p.Trial, p.Canceled = false, false, stopsLevels && c.tenures.isCanceled(from)
	for id, s := range c.subscriptions {
		if p.Account != "" && p.Account != s.Account.String() {
			continue
		}
		p.Subscribed = p.Subscribed || billing.DuesOf(c.view, c.loc, id, from, to).Book != nhi.Digest{}
		p.Trial = p.Trial || p.Account != "" && s.Start <= from && from < s.TrialEnd
	}
}

// setDays notes on how many days of the period a plan with each book is charged, if the book has a monthly
// amount, a plan names it, and those are not all days.
func (c *subscriber) setDays(prices []invoice.Pricing) {
	var charged map[string]int
	var all int
	for i := range prices {
		p := &prices[i]
		if p.Days, p.Of = 0, 0; !hasMonthlyAmount(p.Content) || !slices.ContainsFunc(c.tenures, func(t tenure) bool { return t.book == p.Book.ID }) {
			continue
		}
		if charged == nil {
			charged, all = c.chargedDays()
		}
		if charged[p.Book.ID] < all {
			p.Days, p.Of = charged[p.Book.ID], all
		}
	}
}

// chargedDays counts the period's days, and by book ID those on which a plan with that book is charged.
func (c *subscriber) chargedDays() (charged map[string]int, all int) {
	charged = make(map[string]int)
	first := time.Unix(0, c.from).In(c.loc)
	midnight := func(n int) int64 {
		return time.Date(first.Year(), first.Month(), first.Day()+n, 0, 0, 0, 0, c.loc).UnixNano()
	}
	for ; midnight(all) < c.to; all++ {
		today := make(map[string]bool)
		for id := range c.subscriptions {
			if book, _, ok := billing.LookupBook(c.view, billing.DuesOf(c.view, c.loc, id, midnight(all), midnight(all+1)).Book, versions.Latest); ok {
				today[book.ID] = true
			}
		}
		for id := range today {
			charged[id]++
		}
	}
	return charged, all
}

// overlappingPrices returns the book and prices of a time in which plans with different books overlap and
// one has a trial. Their books then decide which usage is free. Otherwise it returns no book.
func (a *allowances) overlappingPrices(ctx context.Context, from, to int64) (*price.Book, []invoice.Pricing, error) {
	if len(a.subscriptions) < 2 || a.ownTimeSince == nil {
		return nil, nil, nil
	}
	list, err := a.tenuresOf(ctx, a.view, a.customer, 0, 0)
	if err != nil {
		return nil, nil, err
	}
	books := list.spans(from, to)
	if books[0].account.IsZero() {
		return nil, nil, nil
	}
	all, err := a.versionsFor(ctx, a.loc)
	if err != nil {
		return nil, nil, err
	}
	spans, err := all.divide(books, to)
	if err != nil { // an invoice of that time has another book
		return nil, nil, nil
	}
	book, prices, err := a.loadPrices(spans, from)
	if err == nil {
		prices, err = a.applyPlans(ctx, a.customer, a.loc, book, prices, from, to)
	}
	if err != nil || !slices.ContainsFunc(prices, func(p invoice.Pricing) bool { return p.Trial }) {
		return nil, nil, err
	}
	return book, prices, nil
}
