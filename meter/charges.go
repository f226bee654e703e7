package meter

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// charges is the working state of one decision: the counters it has loaded, by which later steps of the same decision see
// earlier ones, and the writes it will return.
type charges struct {
	m        *Meter
	v        ledger.View
	at       int64
	loc      *time.Location        // the tenant's, nil until asked for
	path     []nhi.ID              // account first, root last
	fact     bool                  // what is charged has happened
	budgets  []registry.LinkBudget // of the chain, root first
	counters []counter             // every one loaded, each once
	standing []*standing           // what their quotas keep, each once
	observed []kind.Refusal        // by quotas under observation
	costs    []verify.Quantity     // for the cells, ascending by name; see addCost
	key      []byte                // scratch
	arena    []byte                // keys and values of the writes, one after the other

	firstCommit int64 // see FirstCommit

	// steadyUntil is the first time at which a period or a quota that was loaded changes by itself.
	steadyUntil int64
	keepsLists  bool          // for the later events of a tally
	lists       []counterList // the results of list, if keepsLists

	pathBuf    [MaxDepth]nhi.ID
	quotaBuf   [3]Quota
	counterBuf [6]counter
	keyBuf     [cellKeySize]byte
}

// counterList has the positions of a meter's counters.
type counterList struct {
	meter     string
	positions []int
	loaded    int // counters at that time
}

// kept returns what was appended to the arena from start on. It stays valid when the arena grows.
func (c *charges) kept(start int) []byte { return c.arena[start:len(c.arena):len(c.arena)] }

func (m *Meter) charges(v ledger.View, at ledger.Stamp) *charges {
	c := spareCharges.Get().(*charges)
	c.m, c.v, c.at, c.steadyUntil = m, v, at.Time, math.MaxInt64
	c.key, c.counters = c.keyBuf[:0], c.counterBuf[:0]
	return c
}

// spareCharges are blank, but for the room in their arenas.
var spareCharges = sync.Pool{New: func() any { return new(charges) }}

// recycle lets a later decision use c, which is some KiB: worth it for what every event does. The writes stay valid, since the
// arena goes on behind them.
func (c *charges) recycle() {
	const least, fresh = 1 << 10, 16 << 10
	room := c.arena[len(c.arena):]
	if cap(room) < least {
		room = make([]byte, 0, fresh)
	}
	*c = charges{}
	c.arena = room
	spareCharges.Put(c)
}

// open finds the levels that a spend at account under chain, which may be nil, is charged to. A closed account takes facts only.
func (c *charges) open(account nhi.ID, chain *registry.Chain, fact bool) *Refusal {
	if account.IsZero() {
		return refusal(verify.OutcomeInvalid, "the event names no account")
	}
	path, closed, ok := walk(c.v, account, c.pathBuf[:0])
	if !ok {
		return refusal(verify.OutcomeNotFound, "the account does not exist")
	}
	if closed && !fact {
		return refusal(verify.OutcomeClosed, "the account, or one above it, is closed")
	}
	c.path, c.fact = path, fact
	if chain != nil {
		c.budgets = chain.Budgets
	}
	return nil
}

// under finds the budgets of the chain that a link ends (zero = none), whether the chain still holds or not.
func (c *charges) under(link nhi.LinkID) error {
	if link.IsZero() {
		return nil
	}
	links, err := registry.Walk(ledger.RegistryView(c.v), link, c.v.NextIndex())
	for _, l := range links {
		c.budgets = append(c.budgets, registry.LinkBudget{Link: l.ID, Counter: registry.BudgetCounter(l.ID), Budgets: l.Link.Budgets})
	}
	return err
}

// instance returns the instance of a period that the decision's stamp lies in.
func (c *charges) instance(p kind.Period, anchor int) (Instance, *Refusal) {
	if p != kind.Total && c.loc == nil {
		loc, ok := c.m.location(c.v)
		if !ok {
			return Instance{}, refusal(verify.OutcomeNotFound, "the system log has no rules for the tenant's time zone")
		}
		c.loc = loc
	}
	inst := InstanceAt(p, anchor, c.loc, c.at)
	c.steadyUntil = min(c.steadyUntil, inst.End)
	return inst, nil
}

// list loads the counters a spend of meter is charged to: for every level from the account up to the root, then for every
// link from the root of the chain down, the current instance of each quota. It appends their positions in c.counters to dst.
func (c *charges) list(meter string, dst []int) ([]int, *Refusal) {
	for i := range c.lists {
		if c.lists[i].meter == meter {
			return append(dst, c.lists[i].positions...), nil
		}
	}
	start := len(dst)
	var below periodSet // for which periods the account below has quotas of its own
	for i, id := range c.path {
		c.key = append(append(c.key[:0], id[:]...), meter...)
		value, ok := c.v.Get(TableQuota, c.key)
		if !ok {
			below = 0
			continue
		}
		var own periodSet
		qs := readQuotas(c.quotaBuf[:0], c.key, value)
		for j := range qs {
			q := &qs[j]
			own.add(q.Period)
			if q.Each != nil && i > 0 && !below.has(q.Period) {
				each := q.defaultFor(c.v, c.path[i-1], meter)
				k, r := c.charge(c.path[i-1], meter, &each)
				if r != nil {
					return nil, r
				}
				dst = append(dst, k)
			}
			k, r := c.charge(id, meter, q)
			if r != nil {
				return nil, r
			}
			c.counters[k].through(c.before(i))
			dst = append(dst, k)
		}
		below = own
	}
	for i := range c.budgets {
		for _, b := range c.budgets[i].Budgets {
			if b.Meter != meter {
				continue
			}
			inst, r := c.instance(kind.Period(b.Window), 1)
			if r != nil {
				return nil, r
			}
			dst = append(dst, c.load(counter{
				counterRef: counterRef{link: true, id: c.budgets[i].Counter, linkID: c.budgets[i].Link, inst: inst, holds: true, budget: b.Limit},
				meter:      meter, limit: b.Limit, mode: kind.Block,
			}, nil))
		}
	}
	if len(dst) > MaxCounters && !(c.fact && c.v.Active() >= level.UncappedFacts) {
		return nil, refusal(verify.OutcomeLimit, "more quotas stand above this account than one spend may touch")
	}
	if c.keepsLists {
		c.lists = append(c.lists, counterList{meter, slices.Clone(dst[start:]), len(c.counters)})
	}
	return dst, nil
}

// before is the account before the i-th of the path: the one right below it that a spend comes through.
func (c *charges) before(i int) nhi.ID {
	if i == 0 {
		return nhi.ID{}
	}
	return c.path[i-1]
}

// periodSet is a set of periods.
type periodSet uint8

func (s *periodSet) add(p kind.Period)     { *s |= 1 << p }
func (s periodSet) has(p kind.Period) bool { return s&(1<<p) != 0 }

// charge loads the counter of a quota, for the instance that the stamp lies in.
func (c *charges) charge(id nhi.ID, meter string, q *Quota) (int, *Refusal) {
	inst, r := c.instance(q.Period, q.Anchor)
	if r != nil {
		return 0, r
	}
	return c.load(counter{counterRef: counterRef{id: id, inst: inst, holds: q.modeAt(c.at) == kind.Block}, meter: meter}, q), nil
}

// load returns the position of a counter, reading its row if it was not loaded yet. q is the quota in force; nil = none, or the
// budget of a link.
func (c *charges) load(n counter, q *Quota) int {
	for i := range c.counters {
		o := &c.counters[i]
		if o.id == n.id && o.link == n.link && o.inst == n.inst && o.meter == n.meter {
			return i
		}
	}
	c.key = n.appendKey(c.key[:0], n.meter)
	value, ok := c.v.Get(TableCounter, c.key)
	if ok {
		n.read(c.key, value)
	}
	if q != nil {
		n.limit, n.mode, n.thresholds, n.set = q.limitAt(c.at), q.modeAt(c.at), q.Thresholds, q.Set
		c.steadyUntil = min(c.steadyUntil, q.changesAfter(c.at))
		n.carried = min(n.carried, q.Carry.Max) // it ends with the quota that carries
		if n.mode == kind.Block {
			n.share(q.Shares)
		} else {
			n.share(nil)
		}
		if q.second() {
			c.second(&n, q, ok)
		}
	}
	if n.inst.Period.Rolling() && !n.link && n.standing == nil {
		n.standing = c.stand(n.id, n.meter, n.inst.Period) // its window remembers it, whatever became of the quota
	}
	n.noted = n.taken()
	c.counters = append(c.counters, n)
	return len(c.counters) - 1
}

// second completes a counter whose quota has what feature level 2 brought.
func (c *charges) second(n *counter, q *Quota, known bool) {
	n.beyond = q.Beyond
	if !known {
		n.carried = c.carried(n, q)
	}
	if q.Last == 0 && q.Mode != kind.Throttle && !q.Credited {
		return
	}
	s := c.stand(n.id, n.meter, q.Period)
	n.standing = s
	if s.burst = min(q.Burst, n.limit); q.Burst == 0 {
		s.burst = n.limit
	}
	if q.Last != 0 {
		if now, r := c.instance(q.Period, 0); r == nil {
			s.last, s.loc = int(q.Last), c.loc
			s.from = shift(q.Period, now.Start, 1-s.last, c.loc)
		}
	}
}

// carried is what an instance that begins gets from the one before: what was left of the limit, within the bounds of the quota. What
// that one had been carried itself was used first, and ends with it.
func (c *charges) carried(n *counter, q *Quota) uint64 {
	if q.Carry.Max == 0 || n.inst.Start <= q.Since || c.loc == nil {
		return 0
	}
	before := counter{counterRef: n.counterRef}
	before.inst = InstanceAt(q.Period, q.Anchor, c.loc, n.inst.Start-1)
	key := before.appendKey(nil, n.meter)
	if value, ok := c.v.Get(TableCounter, key); ok {
		before.read(key, value)
	}
	left := subSat(q.Limit, subSat(subSat(before.taken(), before.covered), before.carried))
	return min(max(left, q.Carry.Min), q.Carry.Max)
}

// tightest returns the counter of list with the least room, of those that refuse; of equals the one nearest to the account.
func (c *charges) tightest(list []int) (*counter, uint64) {
	var t *counter
	room := uint64(math.MaxUint64)
	for _, i := range list {
		if n := &c.counters[i]; n.refuses() && (t == nil || n.room() < room) {
			t, room = n, n.room()
		}
	}
	return t, room
}

// spend charges n directly to every counter of list, if all of them have room. A fact is charged in any case; what a
// counter has no room for becomes its excess.
func (c *charges) spend(list []int, n uint64, fact bool) *Refusal {
	if t, room := c.tightest(list); t != nil && n > room && !fact {
		return t.exhausted(n)
	}
	for _, i := range list {
		k := &c.counters[i]
		in := min(n, k.room())
		if !fact || k.mode != kind.Throttle { // a fact has flowed when room was set aside for it
			k.take(in)
		}
		if !k.holds {
			in = 0
		}
		k.charged += in // ≤ limit
		k.excess = addSat(k.excess, n-in)
		k.dirty = true
	}
	return nil
}

// manner is how a spend comes to be charged.
type manner uint8

const (
	asked    manner = iota // before: refused where there is no room
	measured               // by a node of the cluster, afterwards: charged at each level as far as that has room
	reported               // by whoever used it, afterwards: it takes what an ask could have had
)

// report charges n that its spender says was used. What an ask could have had takes room, all beyond that is over and takes nobody's:
// as with leases, no claim costs the levels above more than the limits below them let through.
func (c *charges) report(list []int, n uint64) {
	take := n
	t, room := c.tightest(list)
	if t != nil {
		take = min(n, room)
	}
	for _, i := range list {
		k := &c.counters[i]
		k.take(take)
		if k.holds {
			k.charged += take // ≤ limit
		} else {
			k.excess = addSat(k.excess, take)
		}
		c.addOver(k, t, n-take)
		k.dirty = true
	}
}

// addOver adds usage that did not fit. exceeded is the counter that had no room for it, or nil.
// The usage takes room only in the limits of that counter's account or link. At the levels above,
// one false report would block everybody.
func (c *charges) addOver(k, exceeded *counter, n uint64) {
	k.over = addSat(k.over, n)
	if n > 0 && exceeded != nil && exceeded.holds && k.holds && k.id == exceeded.id && k.link == exceeded.link && c.v.Active() >= level.CountedOver {
		k.counted = addSat(k.counted, n)
	}
}

// notices returns the leaves of the thresholds that the spends of this decision have crossed, and remembers them.
func (c *charges) notices() []ledger.SystemLeaf {
	var leaves []ledger.SystemLeaf
	for i := range c.counters {
		k := &c.counters[i]
		if !k.dirty {
			continue
		}
		used := addSat(k.used(), k.others())
		for _, t := range k.thresholds {
			if uint64(t) <= k.notified || used == 0 || !reached(used, k.limit, uint64(t)) {
				continue
			}
			k.notified = uint64(t)
			leaves = append(leaves, ledger.SystemLeaf{
				Kind: kind.ThresholdReached, Account: k.id, CauseKind: verify.CauseEvent,
				Body: canon.MustMarshal(kind.Threshold{
					Account: k.id, Meter: k.meter, Period: k.inst.Period, Start: k.inst.Start, Percent: t, Limit: k.limit, Used: used,
				}),
			})
		}
	}
	return leaves
}

// writes appends the rows of all counters that have changed.
func (c *charges) writes(dst []ledger.Write) []ledger.Write {
	for i := range c.counters {
		if k := &c.counters[i]; k.dirty {
			if k.inst.Period.Rolling() && k.standing != nil {
				k.standing.hold(k.inst.Start, subSat(k.taken(), k.covered))
			}
			k.through(k.via)
			start := len(c.arena)
			c.arena = k.appendKey(c.arena, k.meter)
			key := c.kept(start)
			start = len(c.arena)
			c.arena = k.appendRow(c.arena)
			dst = append(dst, ledger.Write{Table: TableCounter, Key: key, Value: c.kept(start)})
		}
	}
	return c.standingWrites(dst)
}
