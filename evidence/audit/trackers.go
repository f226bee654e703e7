package audit

import (
	"cmp"
	linked "container/list"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Limits of the trackers. Reaching maxOpen reports an exception early instead of dropping it.
const (
	maxOpen    = 10_000
	maxSenders = 100_000

	maxActionBytes = 512
)

// emit adds a row to a list.
type emit func(list string, r *row)

// queue is a map that remembers the order of insertion.
type queue[K comparable, V any] struct {
	order linked.List
	byKey map[K]*linked.Element
}

type queued[K comparable, V any] struct {
	key   K
	value V
}

func (q *queue[K, V]) len() int { return q.order.Len() }

// push adds a key that the queue does not have.
func (q *queue[K, V]) push(key K, v V) {
	if q.byKey == nil {
		q.byKey = map[K]*linked.Element{}
	}
	q.byKey[key] = q.order.PushBack(queued[K, V]{key, v})
}

func (q *queue[K, V]) take(key K) (v V, ok bool) {
	e, ok := q.byKey[key]
	if !ok {
		return v, false
	}
	delete(q.byKey, key)
	return q.order.Remove(e).(queued[K, V]).value, true
}

func (q *queue[K, V]) takeOldest() V {
	v, _ := q.take(q.order.Front().Value.(queued[K, V]).key)
	return v
}

// openItems holds rows that a later entry may close, and reports those that none does.
type openItems struct {
	queue[uint64, *row]
	list string
	emit emit
}

func (o *openItems) open(key uint64, r *row) {
	o.take(key)
	if o.push(key, r); o.len() > maxOpen {
		o.emit(o.list, o.takeOldest().noted("still open when %d later ones were; not followed further", maxOpen))
	}
}

func (o *openItems) finish() {
	for o.len() > 0 {
		o.emit(o.list, o.takeOldest())
	}
}

// breakGlass pairs break-glass approvals with their reviews.
type breakGlass struct {
	openItems
	actions  queue[uint64, string] // of the latest requests
	decision *row                  // the latest approval.decide, which a break-glass grant follows
	v1       bool
}

func (b *breakGlass) add(e *entry) {
	if !e.accepted() {
		return
	}
	switch e.Kind {
	case "approval.request":
		if b.actions.push(e.Index, truncate(e.row().Details, maxActionBytes)); b.actions.len() > maxOpen {
			b.actions.takeOldest()
		}
	case "approval.decide":
		b.decision = e.row()
	case "system.approval.granted":
		request := e.body().at(1).uint()
		action, _ := b.actions.take(request)
		if !e.body().at(13).bool() {
			return
		}
		r := e.row()
		if votes := e.body().at(12).items(); len(votes) > 0 && b.decision != nil && b.decision.Index == votes[0].uint() {
			r = b.decision.noted("granted in entry %d", e.Index) // it names the person
		}
		if first, ok := b.take(request); ok && !b.v1 {
			r = r.noted("also by %s in entry %d, which a restore voided", first.Accountable, first.Index)
		}
		b.open(request, r.noted("%s", cmp.Or(action, fmt.Sprintf("action: run `creto approval evidence %d`", request))))
	case "approval.review":
		if r, ok := b.take(e.body().at(1).uint()); ok {
			r = r.noted("reviewed by %s in entry %d | finding: %s", e.row().Accountable, e.Index, finding(e.body().at(1)))
			r.OtherNames = e.people.namesIn(r.Details)
			b.emit(listReviewed, r)
		}
	}
}

// calls finds the model calls without a final settlement.
type calls struct{ openItems }

func (c *calls) add(e *entry) {
	switch {
	case !e.accepted():
	case e.is("inference.reserve"):
		c.open(e.Index, e.row())
	case e.is("inference.settle") && e.body().at(8).bool():
		c.open(e.body().at(1).uint(), e.row())
	case e.is("inference.settle", "system.inference.resolved") && !e.payloadMissing():
		c.take(e.body().at(1).uint())
	}
}

// addLater takes the entries outside the period. A call that was only running at its end is no exception.
func (c *calls) addLater(e *entry, end int64) {
	if e.Time < end || !e.accepted() || !e.is("inference.settle", "system.inference.resolved") || e.payloadMissing() || e.body().at(8).bool() {
		return
	}
	call := e.body().at(1).uint()
	switch r, ok := c.take(call); {
	case !ok:
	case e.system():
		c.push(call, r.noted("resolved by hand after the period, in entry %d, for %s", e.Index, billionths(value{e.body().at(4).uint()})))
	case r.Index != call:
		c.push(call, r.noted("settled after the period, in entry %d", e.Index))
	}
}

// reapprovals finds the grants of requests that a restore reopened.
type reapprovals struct {
	requests *requests
	restore  uint64 // the latest
	emit     emit
}

func (t *reapprovals) add(e *entry) {
	switch {
	case e.is(kindRestored):
		t.restore = e.Index
	case !e.outside && e.is("system.approval.granted") && !e.payloadMissing():
		index := e.body().at(1).uint()
		if r := t.requests.byIndex[index]; index < t.restore && (r == nil || r.reopened != 0) {
			t.emit(listReapproved, e.row().noted("reopened by the restore in entry %d", t.restore))
		}
	}
}

// sequences finds the numbers missing between each sender's lowest and highest. Concurrent events
// can be committed out of order, so a gap stays open until the end.
type sequences struct {
	emit    emit
	senders queue[senderKey, *sender] // least recently seen first
	gaps    int
	dropped uint64 // senders forgotten because of maxSenders
	v1      bool
}

type senderKey struct {
	agent    nhi.ID // zero for a gateway, which has one sequence for all its callers
	instance [8]byte
}

type sender struct {
	low, high uint64
	gaps      []gap // ascending
	withdraws bool  // it numbers events that it may never send
}

// mayBeWithdrawn reports whether the sender of an entry drops such events when the ledger is slow
// to answer. Earlier releases numbered them, so their gaps do not show that a record is missing. The
// ledger's own accounting does: a call without a settlement stays unresolved, and a sandbox without
// its last report gets a gap entry. No ordinary sender can produce such an entry.
func mayBeWithdrawn(e *entry) bool {
	return e.is("inference.reserve") && e.Assurance == verify.AssuranceGateway || e.accepted() && e.is("sandbox.node", "sandbox.offer")
}

type gap struct {
	first, last uint64
	row         *row // the entry that revealed it
}

func (s *sequences) add(e *entry) {
	n := e.Seq.N
	if n == 0 {
		return
	}
	key := senderKey{instance: e.Seq.Instance}
	if e.Assurance == verify.AssuranceSelf {
		key.agent = e.Agent
	}
	from, ok := s.senders.take(key)
	if !ok {
		from = &sender{low: n, high: n}
	}
	s.senders.push(key, from)
	s.gaps -= len(from.gaps)
	from.add(n, e)
	from.withdraws = from.withdraws || !s.v1 && mayBeWithdrawn(e)
	s.gaps += len(from.gaps)
	if s.senders.len() > maxSenders {
		s.report(s.senders.takeOldest())
		s.dropped++
	}
	if s.gaps > maxOpen {
		s.finish()
	}
}

func (s *sender) add(n uint64, e *entry) {
	switch {
	case n > s.high:
		if n-s.high > 1 {
			s.gaps = append(s.gaps, gap{s.high + 1, n - 1, e.row()})
		}
		s.high = n
	case n < s.low:
		if s.low-n > 1 {
			s.gaps = slices.Insert(s.gaps, 0, gap{n + 1, s.low - 1, e.row()})
		}
		s.low = n
	default:
		i, _ := slices.BinarySearchFunc(s.gaps, n, func(g gap, n uint64) int { return cmp.Compare(g.last, n) })
		if i == len(s.gaps) || n < s.gaps[i].first {
			return
		}
		g := s.gaps[i]
		var rest []gap
		if g.first < n {
			rest = append(rest, gap{g.first, n - 1, g.row})
		}
		if n < g.last {
			rest = append(rest, gap{n + 1, g.last, g.row})
		}
		if s.gaps = slices.Replace(s.gaps, i, i+1, rest...); len(s.gaps) < cap(s.gaps)/4 {
			s.gaps = append([]gap(nil), s.gaps...) // an idle sender must not keep a large array
		}
	}
}

func (s *sequences) report(from *sender) {
	for _, g := range from.gaps {
		if from.withdraws {
			s.emit(listUnused, g.row.noted("the log has no entry for this sender's numbers %d to %d, as is usual in a failover; a lost record would be listed as an unresolved call or a sandbox gap", g.first, g.last))
		} else {
			s.emit(listGaps, g.row.noted("this sender's numbers %d to %d are missing", g.first, g.last))
		}
	}
	s.gaps -= len(from.gaps)
	from.gaps = nil
}

// finish reports all open gaps.
func (s *sequences) finish() {
	for e := s.senders.order.Front(); e != nil; e = e.Next() {
		s.report(e.Value.(queued[senderKey, *sender]).value)
	}
}
