package invoice

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// This file decides which of an invoice's books prices some usage.

// timetable has the prices of an invoice by time.
type timetable struct {
	prices   []Pricing
	times    []pricedTime
	accounts []map[nhi.ID]bool // by position in prices
	drafts   map[BookRef]*Draft
}

// pricedTime is a time [from, to) with the same prices. They have the positions [first, end).
type pricedTime struct {
	from, to   int64
	first, end int
}

func newTimetable(prices []Pricing) (*timetable, error) {
	t := &timetable{prices: prices, drafts: make(map[BookRef]*Draft)}
	for i, p := range prices {
		accounts := make(map[nhi.ID]bool)
		for _, text := range slices.DeleteFunc(append([]string{p.Account}, p.Below...), func(s string) bool { return s == "" }) {
			id, err := nhi.ParseID(text)
			if err != nil {
				return nil, fmt.Errorf("read terms: account of price book %q: %w", p.Book.ID, err)
			}
			accounts[id] = true
		}
		t.accounts = append(t.accounts, accounts)
		if i > 0 && p.From.Equal(prices[i-1].From) {
			t.times[len(t.times)-1].end++
			continue
		}
		if i > 0 {
			t.times[len(t.times)-1].to = p.From.UnixNano()
		}
		t.times = append(t.times, pricedTime{p.From.UnixNano(), math.MaxInt64, i, i + 1})
	}
	return t, nil
}

// at returns the position of the prices of a group's usage at a time. The first also apply before their start.
func (t *timetable) at(k groupKey, ns int64) int {
	return t.choose(k, t.times[max(0, sort.Search(len(t.times), func(i int) bool { return t.times[i].from > ns })-1)])
}

// choose returns the position of a group's prices among those of one time. Usage is on the plan of its
// account, or else on the first. If that plan's book lacks the meter, the first book that has it applies.
func (t *timetable) choose(k groupKey, x pricedTime) int {
	if x.end == x.first+1 {
		return x.first
	}
	own := x.first + max(0, slices.IndexFunc(t.accounts[x.first:x.end], func(set map[nhi.ID]bool) bool { return set[k.from.Account] }))
	for _, has := range []func(*Draft, string) bool{(*Draft).hasMeter, (*Draft).readsQuantity} {
		if has(t.drafts[t.prices[own].Book], k.meter) {
			return own
		}
		if i := slices.IndexFunc(t.prices[x.first:x.end], func(p Pricing) bool { return has(t.drafts[p.Book], k.meter) }); i >= 0 {
			return x.first + i
		}
	}
	return own
}

func (d *Draft) hasMeter(name string) bool { return d.meters[name] != nil }

// readsQuantity reports whether one of the book's meters is defined on a quantity.
func (d *Draft) readsQuantity(name string) bool {
	return slices.ContainsFunc(d.ruled, func(m *meterOf) bool { return m.rule.Quantity == name })
}

// schedule places the draft of one version among the prices of its invoice.
type schedule struct {
	*timetable
	own BookRef
}

// era says how the time of some usage relates to the version of a book that a draft has.
type era uint8

const (
	eraOwn     era = iota // the version prices it
	eraEarlier            // an earlier version of the same book does, so it fills the tiers
	eraLater              // a later version does
	eraOther              // another book does; it only uses up included units
)

// eraOf returns the era of a group's usage at a time. A meter that does not add up has one value for the
// whole period, which every version needs.
func (s *schedule) eraOf(k groupKey, m *meterOf, ns int64) era {
	if s == nil || !m.additive() {
		return eraOwn
	}
	i := s.at(k, ns)
	switch book := s.prices[i].Book; {
	case book == s.own:
		return eraOwn
	case book.ID != s.own.ID:
		return eraOther
	case slices.ContainsFunc(s.prices[i:], func(p Pricing) bool { return p.Book == s.own }):
		return eraEarlier
	}
	return eraLater
}

// planOf returns the account of the plan that has a peak or another value of the whole period, given the
// time of its usage. It returns "" for sums, and for levels, which last and so can move between plans.
func (s *schedule) planOf(k groupKey, m *meterOf, ns int64) string {
	if s == nil || m.additive() || m.lasts() {
		return ""
	}
	return s.prices[s.at(k, ns)].Account
}

// duration returns for how many nanoseconds before a time the version prices any usage.
func (s *schedule) duration(until int64) int64 {
	return s.sum(until, func(x pricedTime) bool {
		return slices.ContainsFunc(s.prices[x.first:x.end], func(p Pricing) bool { return p.Book == s.own })
	})
}

// durationFor returns for how many nanoseconds before a time the version bills a group of a meter.
func (s *schedule) durationFor(k groupKey, m *meterOf, until int64) int64 {
	bills := func(p Pricing) bool {
		return p.Book == s.own && !(m.lasts() && p.Trial || m.def.Recurring && p.Canceled)
	}
	return s.sum(until, func(x pricedTime) bool {
		if k.plan == "" {
			return bills(s.prices[s.choose(k, x)])
		}
		return slices.ContainsFunc(s.prices[x.first:x.end], func(p Pricing) bool { return bills(p) && p.Account == k.plan })
	})
}

// isFree reports whether usage at a time is in the trial of the plan that prices it. A level still counts.
func (s *schedule) isFree(k groupKey, m *meterOf, ns int64) bool {
	return s != nil && !m.lasts() && s.prices[s.at(k, ns)].Trial
}

// unchargedPart returns the part of a monthly amount for the days on which no plan with the book is charged.
func (s *schedule) unchargedPart(amount price.Decimal) price.Decimal {
	p := s.prices[slices.IndexFunc(s.prices, func(p Pricing) bool { return p.Book == s.own })]
	return rest(amount, price.Int(int64(p.Days)), price.Int(int64(p.Of)))
}

func (s *schedule) sum(until int64, counts func(pricedTime) bool) (ns int64) {
	for _, x := range s.times {
		if x.from < until && counts(x) {
			ns += min(x.to, until) - x.from
		}
	}
	return ns
}

// isOthers reports whether a group of a meter that does not add up is on other plans for a whole period.
func (s *schedule) isOthers(k groupKey, g *group, p Period) bool {
	return s != nil && !g.meter.additive() && s.durationFor(k, g.meter, p.To.UnixNano()) == 0
}

// isWeighted reports whether a meter's value is a level that is averaged over time.
func (m *meterOf) isWeighted() bool { return m.rule != nil && m.rule.Aggregation == kind.WeightedSum }

// lasts reports whether a meter has a level, which stays until an event changes it. m can be nil.
func (m *meterOf) lasts() bool { return m != nil && (m.isWeighted() || m.def.Recurring) }

// ownShare returns the fraction part/whole that the version bills of a charge whose meter does not add
// up. It is the share of the value that falls in the version's time. Only a weighted sum is not spread evenly.
func (d *Draft) ownShare(c *charged, p Period) (part, whole price.Decimal) {
	from, to := p.From.UnixNano(), p.To.UnixNano()
	for k, units := range c.groups {
		g := d.groups[k]
		own := d.schedule.durationFor(k, g.meter, to)
		if !g.meter.isWeighted() {
			part, whole = part.Add(units.Mul(price.Int(own))), whole.Add(units.Mul(price.Int(to-from)))
			continue
		}
		all, inOwnTime := g.meter.newAggregate(), g.meter.newAggregate()
		g.mergeInto(all, p)
		if g.inOwnTime != nil {
			inOwnTime.Merge(g.inOwnTime)
		}
		g.addChanges(inOwnTime, p, func(ns int64) int64 { return d.schedule.durationFor(k, g.meter, ns) })
		part, whole = part.Add(price.BigInt(inOwnTime.ValueOver(0, own).Num)), whole.Add(price.BigInt(all.ValueOver(from, to).Num))
	}
	if whole.IsZero() {
		return price.Int(d.schedule.duration(to)), price.Int(to - from)
	}
	return part, whole
}

// addInOwnTime adds a change of a weighted sum on a clock that runs only while the version prices its group.
func (s *schedule) addInOwnTime(k groupKey, g *group, u use) {
	if s == nil || !u.of.isWeighted() {
		return
	}
	if g.inOwnTime == nil {
		g.inOwnTime = u.of.newAggregate()
	}
	u.Time = s.durationFor(k, u.of, u.Time)
	g.inOwnTime.Add(u.Sample)
}
