package invoiceapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// This file finds the ID of the price book that a customer's plans give each time.

// tenure is a time [from, to) in which a subscription's plans name the same book.
type tenure struct {
	from, to int64
	book     string // empty if they name none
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
			t := tenure{from: start, to: starts[i+1]}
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

// nearest returns the book of the tenure that is closest to a time, or "" if there is none.
func (list tenures) nearest(at int64) string {
	if len(list) == 0 {
		return ""
	}
	return slices.MinFunc(list, func(a, b tenure) int { return cmp.Compare(a.distance(at), b.distance(at)) }).book
}

// bookAt returns the book of a time in a period. Of overlapping plans, the one that lasts longer in the
// period decides.
func (list tenures) bookAt(at, periodEnd int64) (string, error) {
	running := slices.DeleteFunc(list.named(), func(t tenure) bool { return t.distance(at) > 0 })
	if len(running) == 0 {
		return list.nearest(at), nil
	}
	end := func(t tenure) int64 { return min(t.to, periodEnd) }
	longest := slices.MaxFunc(running, func(a, b tenure) int { return cmp.Compare(end(a), end(b)) })
	if i := slices.IndexFunc(running, func(t tenure) bool { return end(t) == end(longest) && t.book != longest.book }); i >= 0 {
		a, b := longest.book, running[i].book
		return "", problem(invoicing.NoBook, "the customer's plans name several price books (%s, %s): choose one", min(a, b), max(a, b))
	}
	return longest.book, nil
}

// planSpan is a time with one book. It ends where the next one begins.
type planSpan struct {
	from int64
	book string // empty if no plan names one
}

// spans divides [from, to) by the books of the plans that have begun by its end. Later plans do not
// count, so that a new subscription leaves the invoiced months as they are.
func (list tenures) spans(from, to int64) (spans []planSpan, err error) {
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
	for _, at := range slices.Sorted(slices.Values(cuts)) {
		if at < from || at >= to {
			continue
		}
		book, err := begun.bookAt(at, to)
		if err != nil {
			return nil, err
		}
		if len(spans) == 0 || spans[len(spans)-1].book != book {
			spans = append(spans, planSpan{at, book})
		}
	}
	return spans, nil
}

// planBooks divides a customer's period by book. Where no plan names one, it has that of the first plan
// to come, or else the default, or else that of the nearest plan with a book.
func (s *session) planBooks(ctx context.Context, who nhi.ID, from, to int64, books bookVersions, byDefault func() (string, error)) ([]planSpan, error) {
	list, err := s.tenuresOf(ctx, s.view, who, from, to)
	if err != nil {
		return nil, err
	}
	spans, err := list.spans(from, to)
	begun := slices.ContainsFunc(list, func(t tenure) bool { return t.from < to })
	for i, x := range spans {
		if x.book != "" {
			continue
		}
		if next := list.nearest(from); !begun && books.at(next, from) != nil {
			spans[i].book = next
		} else if spans[i].book, err = byDefault(); err != nil {
			if spans[i].book = list.named().nearest(x.from); spans[i].book == "" {
				return nil, err
			}
			err = nil
		}
	}
	return spans, err
}
