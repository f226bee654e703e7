package invariants

import (
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger"
	feature "github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// limitID names an account's own limit, or the default that it has from its parent.
type limitID struct {
	level
	period kind.Period
}

// wholePeriodsSince returns the stamp from which a new limit counts its whole period.
func wholePeriodsSince(s *ledger.Snapshot) (int64, error) {
	if s.Active() < feature.WholePeriods {
		return math.MaxInt64, nil
	}
	for e, err := range logquery.Events(s, ledger.SystemSlot, ledger.Query{Kind: ledger.KindFinalize}) {
		if err != nil {
			return 0, err
		}
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return 0, err
		}
		var b ledger.FinalizeBody
		if e.Leaf.Outcome.Code.Accepted() && canon.Unmarshal(ev.Body, &b) == nil && b.Level == feature.WholePeriods {
			return e.Leaf.Time, nil
		}
	}
	return 0, nil // the ledger began at that level
}

// locate notes the accounts whose usage includes a leaf.
func (q *quotas) locate(l *verify.Leaf, account nhi.ID) {
	if r := q.reports[l.Index]; r != nil {
		for r.path = nil; !account.IsZero() && len(r.path) <= meter.MaxDepth; account = q.parents[account] {
			r.path = append(r.path, account)
		}
	}
}

// effective returns the limit of every account that has one.
func (q *quotas) effective() map[limitID]quota {
	all := map[limitID]quota{}
	for at, list := range q.limits {
		for _, k := range list {
			all[limitID{at, k.period}] = k
			if k.each == nil {
				continue
			}
			for child, parent := range q.parents {
				id := limitID{level{child, at.meter}, k.period}
				if _, own := all[id]; parent == at.account && !own {
					all[id] = *q.defaultFor(k, child, at.meter)
				}
			}
		}
	}
	return all
}

// recount gives each limit that was not in effect before the usage of its period.
func (q *quotas) recount(before map[limitID]quota) {
	if q.now < q.wholeSince {
		return
	}
	for id, k := range q.effective() {
		if was, ok := before[id]; ok && max(was.anchor, 1) == max(k.anchor, 1) {
			continue
		}
		q.recounted[id] = q.now
		from := meter.InstanceAt(k.period, k.anchor, q.loc, q.now).Start
		for n := 1; k.period.Rolling() && n < kind.MaxLast; n++ {
			from = meter.InstanceAt(k.period, k.anchor, q.loc, from-1).Start
		}
		sums := map[counterID]uint64{}
		for _, r := range q.usage {
			i := slices.IndexFunc(r.quantities, func(n verify.Quantity) bool { return n.Meter == id.meter })
			if i >= 0 && !r.reversed && r.time >= from && slices.Contains(r.path, id.account) {
				c := counterID{false, id.account, id.meter, k.period, meter.InstanceAt(k.period, k.anchor, q.loc, r.time).Start}
				sums[c] = sum(sums[c], r.quantities[i].N)
				q.countIn(r, c)
			}
		}
		holds := k.mode == kind.Block || k.mode == kind.Observe && k.until != 0 && q.now >= k.until
		for c, used := range sums {
			n := q.counter(charge{id: c, limit: k.limit, loose: k.loose})
			if used == sum(n.charged, n.excess, n.over) {
				continue
			}
			if n.charged = 0; holds && k.limit > n.open {
				n.charged = min(used, k.limit-n.open)
			}
			n.excess, n.over, n.counted = used-n.charged, 0, 0
		}
	}
}

// countIn notes that a counter holds a report.
func (q *quotas) countIn(r *report, c counterID) {
	if !slices.ContainsFunc(r.counters, func(x reported) bool { return x.id == c }) {
		r.counters = append(r.counters, reported{c, q.parents[c.id]})
	}
}

// chargeMissed charges a settlement to the limits that are newer than its reservation.
func (q *quotas) chargeMissed(account nhi.ID, name string, held []charge, reserved int64, n uint64) {
	list, _ := q.list(account, nhi.LinkID{}, name, q.now) // the reservation has found the account
	for _, c := range list {
		isHeld := func(h charge) bool { return !h.id.link && h.id.id == c.id.id && h.id.period == c.id.period }
		if q.recounted[limitID{level{c.id.id, name}, c.id.period}] <= reserved || slices.ContainsFunc(held, isHeld) {
			continue
		}
		k, in := q.counter(c), uint64(0)
		if c.holds {
			in = min(n, k.room(c.limit))
			k.loose = k.loose || k.counted > 0 && k.room(c.limit) > 0 // see exceed
		}
		k.charged, k.excess = k.charged+in, sum(k.excess, n-in)
		if r := q.reports[q.index]; r != nil {
			q.countIn(r, c.id)
		}
	}
}

// isRecounted reports whether a counter's limit, or its parent's, started with the usage of its period.
func (q *quotas) isRecounted(c reported) bool {
	return q.recounted[limitID{level{c.id.id, c.id.meter}, c.id.period}] != 0 || q.recounted[limitID{level{c.parent, c.id.meter}, c.id.period}] != 0
}
