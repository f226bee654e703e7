package invariants

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	okind "github.com/creto-systems/creto/oversight/kind"
	skind "github.com/creto-systems/creto/sandbox/kind"
)

func (q *quotas) counter(c charge) *counter {
	k := q.counters[c.id]
	if k == nil {
		k = &counter{}
		q.counters[c.id] = k
	}
	k.limit = c.limit
	k.loose = k.loose || c.loose
	return k
}

// hold checks Q1 after a counter has grown: within its limit. Only a lowered limit lets a counter lie above, and then it
// cannot grow.
func hold(c charge, k *counter, grown uint64) error {
	if grown > 0 && c.holds && !c.loose && k.charged+k.open > c.limit {
		return fmt.Errorf("Q1: %s of %s (%s): charged %d + open %d is above the limit %d", c.id.meter, c.id.id, c.id.period, k.charged, k.open, c.limit)
	}
	return nil
}

// room is what excess counts in and over does not.
func (k *counter) room(limit uint64) uint64 {
	if used := sum(k.charged, k.open, k.excess); used < limit {
		return limit - used
	}
	return 0
}

// exceed notes usage that the tightest counter of a list had no room for. From level 8 it takes room
// in that account's limits. The leaves do not say at which level they were applied, so if such a
// counter has room again, only its total is compared.
func (q *quotas) exceed(list []charge, over uint64) (loose bool) {
	var tightest *charge
	for i, c := range list {
		if !c.holds {
			continue
		}
		k := q.counter(c)
		loose = loose || k.counted > 0 && k.room(q.limit(c)) > 0
		if tightest == nil || k.room(q.limit(c)) < q.counter(*tightest).room(q.limit(*tightest)) {
			tightest = &list[i]
		}
	}
	if tightest == nil {
		return loose
	}
	room := q.counter(*tightest).room(q.limit(*tightest))
	for _, c := range list {
		if over > room && c.holds && c.id.id == tightest.id.id {
			q.counter(c).counted = sum(q.counter(c).counted, over-room)
		}
	}
	return loose
}

// limit is what the quota of a charge says now; the budget of a link says the same for ever.
func (q *quotas) limit(c charge) uint64 {
	if !c.id.link {
		for _, n := range q.limits[level{c.id.id, c.id.meter}] {
			if n.period == c.id.period {
				return n.at(q.now)
			}
		}
		for _, n := range q.limits[level{q.parents[c.id.id], c.id.meter}] {
			if n.period == c.id.period && n.each != nil {
				return q.defaultFor(n, c.id.id, c.id.meter).at(q.now)
			}
		}
		return 0
	}
	return c.limit
}

// open holds that nothing new is asked of a closed account, or below one.
func (q *quotas) open(account nhi.ID) error {
	for a := account; a != q.tenant && !a.IsZero(); a = q.parents[a] {
		if q.closed[a] {
			return fmt.Errorf("account %s spends, and %s is closed", account, a)
		}
	}
	return nil
}

func (q *quotas) spend(l *verify.Leaf, account nhi.ID, link nhi.LinkID, fact bool) error {
	if !fact {
		if err := q.open(account); err != nil {
			return err
		}
	}
	for _, n := range l.Quantities {
		list, err := q.list(account, link, n.Meter, l.Time)
		if err != nil {
			return err
		}
		q.charged(l, list)
		for _, c := range list {
			k := q.counter(c)
			in := uint64(0)
			if c.holds {
				room := k.room(c.limit)
				k.loose = k.loose || k.counted > 0 && room > 0 // see exceed
				if in = min(n.N, room); in < n.N && !fact && !c.loose {
					return fmt.Errorf("Q5: %d of %s accepted at %s, which has room for %d", n.N, n.Meter, c.id.id, room)
				}
				k.charged += in
			}
			k.excess = sum(k.excess, n.N-in)
			if err := hold(c, k, in); err != nil {
				return err
			}
		}
	}
	return nil
}

// report charges usage that was stated afterwards by whoever used it: what an ask could have had takes room, and all beyond that none.
func (q *quotas) report(l *verify.Leaf, account nhi.ID, link nhi.LinkID) error {
	for _, n := range l.Quantities {
		list, err := q.list(account, link, n.Meter, l.Time)
		if err != nil {
			return err
		}
		q.charged(l, list)
		take, loose := n.N, q.exceed(list, n.N)
		for _, c := range list {
			if c.holds {
				take = min(take, q.counter(c).room(c.limit))
			}
			loose = loose || c.loose
		}
		for _, c := range list {
			k := q.counter(c)
			k.loose = k.loose || loose // one level's room decides for all
			k.over = sum(k.over, n.N-take)
			if !c.holds {
				k.excess = sum(k.excess, take)
				continue
			}
			k.charged += take
			if err := hold(c, k, take); err != nil {
				return err
			}
		}
	}
	return nil
}

func (q *quotas) grant(id uint64, account nhi.ID, m string, n uint64, l *verify.Leaf) error {
	list, err := q.list(account, l.Link, m, l.Time)
	if err != nil {
		return err
	}
	if q.leases[id] != nil {
		return fmt.Errorf("lease %d was granted before", id)
	}
	if err := q.open(account); err != nil {
		return err
	}
	for _, c := range list {
		if !c.holds {
			continue
		}
		k := q.counter(c)
		k.open += n
		if err := hold(c, k, n); err != nil {
			return err
		}
	}
	_, money := kind.MoneyCurrency(m)
	q.leases[id] = &lease{meter: m, granted: n, list: list, account: account, reserved: l.Time, uncapped: money || l.Assurance == verify.AssuranceGateway}
	return nil
}

func (q *quotas) claim(body, detail []byte, l *verify.Leaf) error {
	b, err := okind.DecodeClaimBody(body)
	if err != nil {
		return err
	}
	d, err := okind.DecodeClaimed(detail)
	if err != nil {
		return err
	}
	return q.claimed(b.Request, d, l)
}

// claimed takes the leases of a claim or of an allowed action.
func (q *quotas) claimed(request uint64, d *okind.Claimed, l *verify.Leaf) error {
	req := q.requests[request]
	if req == nil {
		return fmt.Errorf("request %d is not there", request)
	}
	if len(d.Leases) != len(req.Reserve) {
		return fmt.Errorf("%d leases for %d reservations", len(d.Leases), len(req.Reserve))
	}
	for i, w := range req.Reserve {
		account := w.Account
		if account.IsZero() {
			account = q.accounts[request]
		}
		if err := q.grant(d.Leases[i], account, w.Meter, w.Amount, l); err != nil {
			return err
		}
	}
	if req.Action.Operation == kind.Raise {
		return q.approved(&req.Action)
	}
	return nil
}

// sandbox takes the leases of a claim: one for each meter that anything counts, in the order of the limits.
func (q *quotas) sandbox(body, detail []byte, l *verify.Leaf) error {
	b, err := skind.DecodeClaimBody(body)
	if err != nil {
		return err
	}
	d, err := skind.DecodeClaimed(detail)
	if err != nil {
		return err
	}
	c := &claim{account: l.Account, link: l.Link, leases: d.Leases}
	rest := d.Leases
	for _, n := range b.Limits.Most() {
		list, err := q.list(c.account, c.link, n.Meter, l.Time)
		if err != nil {
			return err
		}
		if len(list) == 0 {
			continue
		}
		if len(rest) == 0 {
			return fmt.Errorf("claim holds no room for %s", n.Meter)
		}
		if err := q.grant(rest[0], c.account, n.Meter, n.N, l); err != nil {
			return err
		}
		rest = rest[1:]
	}
	if len(rest) != 0 {
		return fmt.Errorf("claim has %d leases for nothing", len(rest))
	}
	q.claims[l.Index] = c
	return nil
}

// release gives back what the leases of a claim hold that nobody has written off.
func (q *quotas) release(id uint64) error {
	c := q.claims[id]
	if c == nil {
		return fmt.Errorf("claim %d is not there", id)
	}
	for _, n := range c.leases {
		if l := q.leases[n]; l != nil && !l.closed {
			if err := q.close(&kind.CloseBody{Lease: n}); err != nil {
				return err
			}
		}
	}
	c.leases = nil
	return nil
}

func (q *quotas) settle(id, amount uint64) error {
	l := q.leases[id]
	if l == nil {
		return fmt.Errorf("lease %d was never granted", id)
	}
	in := uint64(0)
	if !l.closed {
		in = min(amount, l.granted-l.settled)
	}
	// Beyond the grant: as an ask could have had it, and as much again as was granted at most, it takes room.
	over := amount - in
	take := over
	if !l.uncapped {
		take = min(over, l.granted-l.taken)
	}
	loose := over > 0 && q.exceed(l.list, over)
	for _, c := range l.list {
		if c.holds {
			take = min(take, q.counter(c).room(q.limit(c)))
		}
		loose = loose || over > 0 && q.counter(c).loose
	}
	for _, c := range l.list {
		k := q.counter(c)
		k.over = sum(k.over, over-take)
		k.loose = k.loose || loose // one level's room decides for all
		if !c.holds {
			k.excess = sum(k.excess, in, take)
			continue
		}
		if k.open < in {
			return fmt.Errorf("counter of %s holds %d open, lease %d takes %d", c.id.id, k.open, id, in)
		}
		k.open -= in
		k.charged += in
		k.excess = sum(k.excess, take)
	}
	q.chargeMissed(l.account, l.meter, l.list, l.reserved, amount)
	l.settled += in
	l.taken += take
	l.over = sum(l.over, over)
	if l.settled > l.granted {
		return fmt.Errorf("Q2: lease %d settled %d of %d", id, l.settled, l.granted)
	}
	return nil
}

func (q *quotas) close(b *kind.CloseBody) error {
	l := q.leases[b.Lease]
	switch {
	case l == nil:
		return fmt.Errorf("lease %d was never granted", b.Lease)
	case l.closed:
		return fmt.Errorf("lease %d was closed before", b.Lease)
	case b.Spent < min(sum(l.settled, l.over), kind.MaxAmount):
		return fmt.Errorf("lease %d closed with %d spent, %d were settled", b.Lease, b.Spent, l.settled+l.over)
	}
	more := uint64(0)
	if known := sum(l.settled, l.over); b.Spent > known {
		more = b.Spent - known
	}
	if err := q.settle(b.Lease, more); err != nil {
		return err
	}
	rest := l.granted - l.settled
	for _, c := range l.list {
		if c.holds {
			k := q.counters[c.id]
			if k.open < rest {
				return fmt.Errorf("counter of %s holds %d open, lease %d returns %d", c.id.id, k.open, b.Lease, rest)
			}
			k.open -= rest
		}
	}
	l.closed = true
	return nil
}

func (q *quotas) correct(b *kind.CorrectBody) error {
	id := counterID{false, b.Account, b.Meter, b.Period, b.Start}
	if !b.Link.IsZero() {
		id.link, id.id = true, registry.BudgetCounter(b.Link)
	}
	k := q.counters[id]
	if k != nil && k.loose {
		rest := sum(b.Excess, b.Over)
		for _, n := range [...]*uint64{&k.excess, &k.over, &k.charged} {
			part := min(rest, *n)
			*n -= part
			rest -= part
		}
		return nil
	}
	if k == nil || k.excess < b.Excess || k.over < b.Over {
		return fmt.Errorf("correction takes back %d and %d of %s, which is more than the counter has", b.Excess, b.Over, b.Meter)
	}
	k.excess -= b.Excess
	k.over -= b.Over
	return nil
}
