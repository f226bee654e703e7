package invoiceapi

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/nhi"
)

// This file finds the usage that happened before some time, and was committed after it.

// arrival is a leaf of such usage.
type arrival struct {
	key
	index           uint64
	used, committed int64
}

// arrivals is the late usage of one time.
type arrivals struct {
	all     []arrival            // in log order
	byPayer map[nhi.ID][]arrival // set by lateUsageOf
}

// arrivalsAfter returns the usage from before a time that was committed from then on.
func (s *session) arrivalsAfter(ctx context.Context, at int64) (*arrivals, error) {
	if list := s.late[at]; list != nil {
		return list, nil
	}
	upgrade, err := s.finalizedAt()
	if err != nil {
		return nil, err
	}
	list := new(arrivals)
	last, err := s.recordedBy(at + int64(invoice.MaxDelay))
	if err != nil || last < upgrade.time {
		return list, err
	}
	first, err := s.snap.IndexAt(s.tenant.Slot, at)
	if err != nil {
		return nil, err
	}
	end, err := s.snap.IndexAt(s.tenant.Slot, last)
	if err != nil {
		return nil, err
	}
	first = max(first, upgrade.index)
	for start := first - first%blockSize; start < end && first < end; start += blockSize {
		b, err := s.block(ctx, start)
		if err != nil {
			return nil, err
		}
		for k := range b.leaves {
			for _, l := range b.between(k, first, end) {
				if l.used < at {
					list.all = append(list.all, arrival{key: k, index: l.index, used: l.used})
				}
			}
		}
	}
	slices.SortFunc(list.all, func(a, b arrival) int { return cmp.Compare(a.index, b.index) })
	for i, a := range list.all {
		if list.all[i].committed, err = s.timeOf(a.index); err != nil {
			return nil, err
		}
	}
	s.late[at] = list
	return list, nil
}

// lateUsageOf returns those of arrivalsAfter that a customer pays for.
func (s *session) lateUsageOf(ctx context.Context, who nhi.ID, at int64) ([]arrival, error) {
	list, err := s.arrivalsAfter(ctx, at)
	if err != nil {
		return nil, err
	}
	if list.byPayer == nil {
		list.byPayer = make(map[nhi.ID][]arrival)
		for _, a := range list.all {
			payer := s.payerOf(a.origin, a.index)
			list.byPayer[payer] = append(list.byPayer[payer], a)
		}
	}
	return list.byPayer[who], nil
}

// payerOf returns the customer who pays for a leaf of an origin.
func (s *session) payerOf(o invoice.Origin, index uint64) nhi.ID {
	who, _ := billing.PayerFor(s.view, billing.Source{Account: o.Account, External: o.External, Lease: o.Lease, Last: index}, index)
	return who.Customer
}

// eventTime returns the EventTime of a log's terms, or nil if its usage counts at commit time.
func (a *allowances) eventTime(from, to int64, sources *invoice.Sources) *invoice.EventTime {
	if a.ownTimeSince == nil {
		return nil
	}
	return invoice.NewEventTime(*a.ownTimeSince, from, to, sources.Arrived)
}

// touchLate marks the stretches with usage that the customer's last invoice does not count. That invoice
// knows the log up to an index, but one that was made from an export lacks its own late usage.
func (r *restater) touchLate(ctx context.Context, list []*stretch, last *stretch, known uint64) error {
	late, err := r.lateUsageOf(ctx, r.customer, last.to)
	counted := last.to
	if doc := r.docs[last.record.GetNumber()]; r.isTakenAsBilled(last.record, doc) {
		counted, known = math.MaxInt64, last.record.GetIssuedIndex()
	} else if doc != nil {
		counted = doc.Terms.CommittedBy(last.to)
	}
	for _, a := range late {
		if a.index < known && (a.used < last.period || a.committed < counted) {
			continue
		}
		for _, x := range list {
			if x.overlaps(a.used, a.used+1) {
				x.touch(causeLate)
			}
		}
	}
	return err
}

// hasLateUsageOf reports whether an external ID has usage in a stretch that was committed after it.
func (r *restater) hasLateUsageOf(ctx context.Context, external nhi.Digest, x *stretch) (bool, error) {
	list, err := r.arrivalsAfter(ctx, x.to)
	return err == nil && slices.ContainsFunc(list.all, func(a arrival) bool { return a.origin.External == external && a.used >= x.from }), err
}

// hasUsageSince reports whether the customer has usage in a stretch that was committed from its billedFrom on.
func (r *restater) hasUsageSince(ctx context.Context, x *stretch) (bool, error) {
	month, _ := invoice.Month(time.Unix(0, x.billedFrom).In(r.loc)) // customers share the arrivals of a month
	late, err := r.lateUsageOf(ctx, r.customer, max(x.to, month.UnixNano()))
	return slices.ContainsFunc(late, func(a arrival) bool { return a.committed >= x.billedFrom && x.overlaps(a.used, a.used+1) }), err
}

// hasTimelyUsage reports whether any of the origins has quantities in the period that were committed in it.
func (p *span) hasTimelyUsage(origins []invoice.Origin) bool {
	for _, o := range origins {
		for s, e := range p.shapes[o] {
			if s.quantities != "" && e.earliest < p.to && e.first < p.end {
				return true
			}
		}
	}
	return false
}

// setUnbilledPart makes the part of a stretch that nobody bills count as billed. It reports whether the
// stretch has any other part.
func (r *restater) setUnbilledPart(ctx context.Context, x *stretch, b basis) (bool, error) {
	late, err := r.hasUsageSince(ctx, x)
	if err != nil || !late && !x.last.restated {
		return false, err
	}
	b.arrivedBy = x.billedFrom
	inv, err := r.compute(ctx, x, &b, nil, nil)
	if inv != nil {
		x.own.net, x.last.unpriced = number(inv.Net), append(x.last.unpriced, inv.Unpriced...)
		x.last.fees = feesOf(inv.Terms)
	}
	return inv != nil, err
}
