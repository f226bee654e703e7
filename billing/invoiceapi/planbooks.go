package invoiceapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file finds the ID of the price book that a customer's plans give each time.

// tenure is a time [from, to) in which a subscription's plans name the same book.
type tenure struct {
	from, to int64
	book     string // empty if they name none
	account  nhi.ID // of the subscription
	started  int64  // when the subscription did
}

// distance returns how far a time is from the tenure, or 0 if it is within it.
func (t tenure) distance(at int64) int64 { return max(0, t.from-at, at-(t.to-1)) }

type tenures []tenure

// tenuresOf returns a customer's tenures as a view has them. It fails if a plan in [from, to) names a book
// that was not published.
func (s *session) tenuresOf(ctx context.Context, view ledger.View, who nhi.ID, from, to int64) (all tenures, err error) {
	subscriptions, err := s.client.subscriptionsOf(ctx, who)
	for _, sub := range subscriptions {
		var starts []int64
		versions.Table[customer.Subscription](customer.TableSubscription).Back(view, sub.GetId(), versions.Latest, func(x *customer.Subscription, _ uint64) bool {
			starts = append(starts, x.From)
			return true
		})
		starts = slices.Compact(slices.Sorted(slices.Values(append(starts, billing.Forever))))
		first := len(all)
		for i, start := range starts[:len(starts)-1] {
			terms, _, _ := customer.InForce(view, nhi.ID(sub.GetId()), versions.Latest, start)
			plan, _, ok := customer.LookupPlan(view, terms.Plan, terms.PlanLeaf)
			if !ok || terms.Standing == customer.Canceled {
				continue
			}
			t := tenure{from: start, to: starts[i+1], account: terms.Account, started: terms.Start}
			if book, _, published := billing.LookupBook(view, plan.Book, versions.Latest); published {
				t.book = book.ID
			} else if plan.Book != (nhi.Digest{}) && t.from < to && from < t.to {
				return nil, problem(invoicing.NoBook, "plan %s names price book %x, which has not been published", terms.Plan, plan.Book)
			}
			if last := len(all) - 1; last >= first && all[last].book == t.book && all[last].to == t.from {
				all[last].to = t.to
			} else {
				all = append(all, t)
			}
		}
	}
	return all, err
}

// named returns the tenures that have a book.
func (list tenures) named() tenures {
	return slices.DeleteFunc(slices.Clone(list), func(t tenure) bool { return t.book == "" })
}

// nearest returns the tenure that is closest to a time, or the zero value if there is none.
func (list tenures) nearest(at int64) tenure {
	if len(list) == 0 {
		return tenure{}
	}
	return slices.MinFunc(list, func(a, b tenure) int { return cmp.Compare(a.distance(at), b.distance(at)) })
}

// planSpan is a time with one book. It ends where a later one begins.
type planSpan struct {
	from    int64
	book    string // empty if no plan names one
	account nhi.ID // of its plan, if plans with different books overlap in the period
}

// at returns the books of a time with their accounts, that of the oldest subscription first.
func (list tenures) at(at int64) (spans []planSpan) {
	running := slices.DeleteFunc(list.named(), func(t tenure) bool { return t.distance(at) > 0 })
	if len(running) == 0 {
		running = tenures{list.nearest(at)}
	}
	slices.SortStableFunc(running, func(a, b tenure) int { return cmp.Compare(a.started, b.started) })
	for _, t := range running {
		spans = append(spans, planSpan{at, t.book, t.account})
	}
	return spans
}

// spans divides [from, to) by the books of the plans that have begun by its end. Later plans do not
// count, so that a new subscription leaves the invoiced months as they are.
func (list tenures) spans(from, to int64) (spans []planSpan) {
	begun := slices.DeleteFunc(slices.Clone(list), func(t tenure) bool { return t.from >= to })
	cuts := []int64{from}
	for _, x := range begun {
		cuts = append(cuts, x.from, x.to)
		for _, y := range begun {
			if x.to < y.from { // from the middle of the gap on, y is nearer
				cuts = append(cuts, x.to+(y.from-x.to)/2+1)
			}
		}
	}
	cuts = slices.DeleteFunc(slices.Sorted(slices.Values(cuts)), func(at int64) bool { return at < from || at >= to })
	overlap := slices.ContainsFunc(cuts, func(at int64) bool {
		now := begun.at(at)
		return slices.ContainsFunc(now, func(x planSpan) bool { return x.book != now[0].book })
	})
	var last []planSpan
	for _, at := range cuts {
		now := begun.at(at)
		if !overlap {
			now = []planSpan{{from: at, book: now[0].book}}
		}
		if !slices.EqualFunc(last, now, func(a, b planSpan) bool { return a.book == b.book && a.account == b.account }) {
			spans, last = append(spans, now...), now
		}
	}
	return spans
}

// planBooks divides a customer's period by book. Where no plan names one, it has that of the first plan
// to come, or else the default, or else that of the nearest plan with a book.
func (s *session) planBooks(ctx context.Context, who nhi.ID, from, to int64, books bookVersions, byDefault func() (string, error)) ([]planSpan, error) {
	list, err := s.tenuresOf(ctx, s.view, who, from, to)
	if err != nil {
		return nil, err
	}
	spans := list.spans(from, to)
	begun := slices.ContainsFunc(list, func(t tenure) bool { return t.from < to })
	for i, x := range spans {
		if x.book != "" {
			continue
		}
		if next := list.nearest(from).book; !begun && books.at(next, from) != nil {
			spans[i].book = next
		} else if spans[i].book, err = byDefault(); err != nil {
			if spans[i].book = list.named().nearest(x.from).book; spans[i].book == "" {
				return nil, err
			}
		}
	}
	return spans, nil
}

// placeAccounts notes which of the plans that run at the same time each account's usage is on: that of the
// nearest account above it. The prices then have the trials, in place of the sources.
func (s *session) placeAccounts(ctx context.Context, who nhi.ID, t *invoice.Terms) error {
	if !slices.ContainsFunc(t.Prices, func(p invoice.Pricing) bool { return p.Account != "" }) {
		return nil
	}
	subscriptions, err := s.client.subscriptionsOf(ctx, who)
	if err != nil {
		return err
	}
	for i := range t.Prices {
		t.Prices[i].Below = nil
	}
	for n, source := range t.Usage {
		s.keepCanceledTrial(&t.Usage[n], subscriptions)
		name := cmp.Or(source.At, source.Account)
		account, err := nhi.ParseID(name)
		if err != nil {
			return problem(invoicing.Invalid, "read the account of some usage: %w", err)
		}
		path, _, _ := meter.PathAt(s.view, account, cmp.Or(source.End, versions.Latest)-1)
		placed := make(map[int64]bool) // by the start of the prices
		for _, above := range path {
			for i, p := range t.Prices {
				if from := p.From.UnixNano(); p.Account == above.String() && !placed[from] {
					if placed[from] = true; above != account && !slices.Contains(p.Below, name) {
						t.Prices[i].Below = append(p.Below, name)
					}
				}
			}
		}
	}
	return nil
}

// keepCanceledTrial limits a source's trial to the time after its subscription was canceled, which no prices have.
func (s *session) keepCanceledTrial(source *invoice.Source, subscriptions []*cretov1.Subscription) {
	start, end := source.TrialTime()
	source.Trial, source.From = "", ""
	for _, sub := range subscriptions {
		last, _, ok := customer.InForce(s.view, nhi.ID(sub.GetId()), versions.Latest, billing.Forever)
		if ok && last.Start == start && last.TrialEnd == end && last.Standing == customer.Canceled && last.From < end {
			source.Trial, source.From = formatTime(last.From), formatTime(end)
		}
	}
}
