package billing

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Fee is a plan's fee for days of a subscription's period.
type Fee struct {
	Plan     string
	Fee      kind.Fee
	Days, Of int
	From, To int64 // ns: the subscription's period
	Refund   bool  // the days were charged in advance, and are given back
}

// Dues are what a subscription costs in a time, whatever is used, and what it includes.
type Dues struct {
	Fees     []Fee
	Included []kind.Included
	Book     nhi.Digest // that the last plan charged in this time names
}

// DuesOf returns the dues of a subscription on an invoice for a time. A fee is on the invoice in which the subscription's period begins, or
// its trial ends, or in which the period ends if it is charged in arrears; included units are on that in which a month of the period begins. loc is the customer's zone.
// An unlimited allowance is on every invoice that has a charged day of its plan.
func DuesOf(v ledger.View, loc *time.Location, id nhi.ID, from, to int64) (d Dues) {
	first, _, ok := customer.InForce(v, id, versions.Latest, Forever)
	if !ok {
		return d
	}
	if from = max(from, first.Start); from >= to {
		return d
	}
	var now []planDays
	for at := from; at < to; at = periodEnd(v, id, at, to) {
		charged, _ := chargedDays(v, loc, id, at, periodEnd(v, id, at, to), Forever)
		now = append(now, charged...)
	}
	for _, c := range now {
		d.Book = c.plan.Book
		for _, i := range c.plan.Included {
			if i.Unlimited && !slices.Contains(d.Included, i) {
				d.Included = append(d.Included, i)
			}
		}
	}
	for at := from; at < to; {
		s, plan, ok := termsAt(v, id, at)
		if !ok {
			return d
		}
		p := s.PeriodAt(loc, plan.Months, at)
		end := periodEnd(v, id, at, p.End)
		begins, ends, known := max(p.Start, s.Start) >= from || deferred(v, id, from), end <= to, to
		if end < p.End && ends { // no later invoice would refund the rest
			known = max(to, end+1)
		}
		charged, of := chargedDays(v, loc, id, p.Start, p.End, known)
		if deferred(v, id, to) {
			charged = nil
		}
		if !begins {
			was, _ := chargedDays(v, loc, id, p.Start, p.End, from)
			d.Fees = append(d.Fees, prorations(was, charged, of, p.Start, p.End)...)
		}
		for n, c := range charged {
			for _, f := range c.plan.Fees {
				days := c.days
				if f.Once {
					// With the period in which the trial ends or, without one, the subscription starts; never a part of it.
					if paid := max(s.Start, s.TrialEnd); n > 0 || paid < p.Start || paid >= p.End {
						continue
					}
					days = of
				}
				if f.Arrears && ends || !f.Arrears && begins {
					d.Fees = append(d.Fees, Fee{c.plan.Name, f, days, of, p.Start, p.End, false})
				}
			}
		}
		// Each month of a longer period has its part: what the first invoice of a year leaves over would be lost for the others.
		for m := p; at < end && at < to; at = m.End {
			if m = s.PeriodAt(loc, 1, at); max(m.Start, s.Start) < from {
				continue
			}
			charged, _ := chargedDays(v, loc, id, m.Start, m.End, Forever)
			for _, c := range charged {
				for _, i := range c.plan.Included {
					if !i.Unlimited {
						d.Included = append(d.Included, kind.Included{Meter: i.Meter, Amount: share(i.Amount, c.days, of)})
					}
				}
			}
		}
		at = end
	}
	return d
}

// deferred reports whether a subscription's fees still wait for the end of its trial, just before a time.
func deferred(v ledger.View, id nhi.ID, before int64) bool {
	s, _, ok := customer.InForce(v, id, versions.Latest, before-1)
	return ok && s.Deferred && s.TrialEnd >= before
}

// periodEnd returns the end of the period that runs at a time: its regular one, unless a plan with
// another length begins before.
func periodEnd(v ledger.View, id nhi.ID, at, end int64) int64 {
	s, _, ok := customer.InForce(v, id, versions.Latest, end-1)
	if !ok || s.Counted <= at || s.Counted >= end {
		return end
	}
	if first := periodEnd(v, id, at, s.Counted); s.Restarts || first < s.Counted {
		return first
	}
	return end
}

// prorations corrects fees in advance for a period in which the subscription has changed since they were billed: days that a plan has lost are given
// back, and those that one has gained are charged.
func prorations(was, is []planDays, of int, start, end int64) (fees []Fee) {
	var gained []planDays
	for n, c := range slices.Concat(was, is) {
		if n < len(was) {
			c.days = -c.days
		}
		if i := slices.IndexFunc(gained, func(g planDays) bool { return g.leaf == c.leaf }); i >= 0 {
			gained[i].days += c.days
		} else {
			gained = append(gained, c)
		}
	}
	for _, c := range gained {
		for _, f := range c.plan.Fees {
			if c.days != 0 && !f.Once && !f.Arrears {
				fees = append(fees, Fee{c.plan.Name, f, max(c.days, -c.days), of, start, end, c.days < 0})
			}
		}
	}
	return fees
}

func termsAt(v ledger.View, id nhi.ID, at int64) (*customer.Subscription, *kind.PlanBody, bool) {
	s, _, ok := customer.InForce(v, id, versions.Latest, at)
	if !ok {
		return nil, nil, false
	}
	plan, _, ok := customer.LookupPlan(v, s.Plan, s.PlanLeaf)
	return s, plan, ok
}

// planDays is for how many days of a period a plan is charged.
type planDays struct {
	plan *kind.PlanBody
	leaf uint64
	days int

	from, to int64 // the start of the first day, and the end of the last
	first    int64 // the start of the period's first day after a trial, even if that is paused
}

// chargedDays returns which plans a period is charged by, and how many days it has. A day belongs to the terms that it begins with; days of
// a trial or a pause belong to none. With a change that charges the running period in full, the first plan of the period has all of them.
// Changes from the instant known on do not count: the terms before it are taken to last.
func chargedDays(v ledger.View, loc *time.Location, id nhi.ID, start, end, known int64) (list []planDays, of int) {
	full, all := false, 0
	var firstDay, last int64
	cut := periodEnd(v, id, start, min(end, known))
	if cut == known {
		cut = end
	}
	first := time.Unix(0, start).In(loc)
	midnight := func(n int) int64 {
		return time.Date(first.Year(), first.Month(), first.Day()+n, 0, 0, 0, 0, loc).UnixNano()
	}
	for ; midnight(of) < end; of++ {
		begins, ends := max(midnight(of), start), midnight(of+1)
		s, plan, ok := termsAt(v, id, min(begins, known-1))
		if !ok { // the day on which it starts
			s, plan, ok = termsAt(v, id, min(ends, known)-1)
		}
		if ok && begins < s.TrialEnd && s.TrialEnd < min(ends, known) { // the first paid day has the terms that follow the trial
			if after, then, ok := termsAt(v, id, s.TrialEnd); ok && (after.Deferred || after.Change == kind.ChangeNext && after.From == s.TrialEnd) {
				s, plan = after, then
			}
		}
		if !ok || s.TrialEnd >= ends || begins >= cut {
			continue
		}
		all, firstDay, last = all+1, cmp.Or(firstDay, begins), ends
		full = full || s.Change == kind.ChangeNow && s.From > s.Start && s.From >= start
		if s.Standing != customer.Active {
			continue
		}
		if n := len(list); n > 0 && list[n-1].leaf == s.PlanLeaf {
			list[n-1].days, list[n-1].to = list[n-1].days+1, ends
		} else {
			list = append(list, planDays{plan, s.PlanLeaf, 1, begins, ends, firstDay})
		}
	}
	if full && len(list) > 0 {
		list = list[:1]
		list[0].days, list[0].from, list[0].to = all, firstDay, last
	}
	return list, of
}

// share returns the part of units that days of a period have, rounded up.
func share(n uint64, days, of int) uint64 {
	hi, lo := bits.Mul64(n, uint64(days))
	lo, carry := bits.Add64(lo, uint64(of-1), 0)
	q, _ := bits.Div64(hi+carry, lo, uint64(of)) // days are at most of, so the quotient fits
	return q
}
