package meter

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Shortage names a quota that has refused units which its open leases could supply.
type Shortage struct {
	link   bool
	id     nhi.ID
	meter  string
	period kind.Period
	share  nhi.ID // the account whose share is short; zero = what is kept for nobody
}

// Shortages returns what the refusal of an ask at an account shows to be short: the quota, and the asker's share if it has one. Nothing is
// if the ask would fail even with all leases returned.
func (m *Meter) Shortages(v ledger.View, account nhi.ID, r *kind.Refusal) []Shortage {
	if r.Open == 0 || addSat(r.Remaining, r.Open) < r.Want {
		return nil
	}
	s := Shortage{id: r.Account, meter: r.Meter, period: r.Period}
	if !r.Link.IsZero() {
		s.link, s.id = true, registry.BudgetCounter(r.Link)
		return []Shortage{s}
	}
	c := m.charges(v, ledger.Stamp{})
	defer c.recycle()
	out := []Shortage{s}
	if q := c.ownQuota(s.id, s.meter, s.period); q != nil && len(q.Shares) > 0 {
		s.share = c.rightBelow(s.id, account)
		if slices.ContainsFunc(q.Shares, func(o Share) bool { return o.Account == s.share }) {
			out = append(out, s)
		}
	}
	return out
}

// Recall says why accounts and quotas want a lease back at a stamp; "" if they do not. shortages has the index of the latest refusal of each.
// It is a query: nothing in Apply depends on it.
func (m *Meter) Recall(v ledger.View, l *Lease, at int64, shortages map[Shortage]uint64) kind.RecallReason {
	if at >= l.Expires {
		return kind.RecallExpired
	}
	c := m.charges(v, ledger.Stamp{Time: at})
	defer c.recycle()
	if l.State == LeaseWrittenOff || l.State == LeaseReleased || c.open(l.Account, nil, false) != nil {
		return kind.RecallClosed
	}
	var buf [MaxCounters]int
	list, refused := c.list(l.Meter, buf[:0]) // without the budgets of links, which never change
	if refused != nil || slices.ContainsFunc(list, func(i int) bool { return c.outdates(&c.counters[i], l) }) {
		return kind.RecallLimit
	}
	for _, k := range l.charges {
		if k.holds && l.unsettled() > 0 && shortages[Shortage{k.link, k.id, l.Meter, k.inst.Period, c.keptFor(k)}] > c.leafOf(l) {
			return kind.RecallShortage
		}
	}
	// A money budget refuses a reservation in the units of its meter, and other spending in money.
	for _, x := range l.costs {
		for _, k := range x.charges {
			own, money := Shortage{k.link, k.id, l.Meter, k.inst.Period, nhi.ID{}}, Shortage{k.link, k.id, x.Meter, k.inst.Period, nhi.ID{}}
			if k.holds && x.unsettled() > 0 && max(shortages[own], shortages[money]) > c.leafOf(l) {
				return kind.RecallShortage
			}
		}
	}
	return ""
}

// keptFor is the account for which a loaded counter would keep all that comes back on the way it was loaded by; zero if others would get some.
func (c *charges) keptFor(ref counterRef) nhi.ID {
	for i := range c.counters {
		k := &c.counters[i]
		if k.counterRef == ref && slices.ContainsFunc(k.shares, func(s Share) bool { return s.Account == k.via && s.Used <= s.Amount }) {
			return k.via
		}
	}
	return nhi.ID{}
}

// leafOf returns the index of the leaf that granted a lease.
func (c *charges) leafOf(l *Lease) uint64 { return LeaseIDs(c.v).Leaf(l.ID) }

// outdates says whether a counter that a spend would touch now has not agreed to the lease as it stands now.
func (c *charges) outdates(k *counter, l *Lease) bool {
	if !k.refuses() {
		return false
	}
	if q := c.quotaOf(k.id, k.meter, k.inst.Period); q != nil && q.Set > c.leafOf(l) {
		return true
	}
	if !slices.Contains(l.charges, k.counterRef) { // the account has moved, or the quota has stopped observing
		return true
	}
	// A raise has ended.
	return k.holds && k.room() == 0 && subSat(addSat(k.taken(), k.others()), k.covered) > addSat(k.limit, k.carried)
}
