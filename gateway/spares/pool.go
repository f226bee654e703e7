package spares

import (
	"maps"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	// supply is for how long a fast caller's spares must last. Its events wait for three
	// quarters of that to share a commit, which leaves enough time for one between sites.
	supply = time.Second
	// slowPace is the longest gap between calls that enters their average.
	slowPace = 2 * time.Second
	// maxLinger is how long the events of a slow caller wait to share a signature.
	maxLinger     = time.Second
	maxPoolCounts = 128 // in each of two generations
)

// Key has all that a reservation says about a call, except for its size and prices.
type Key struct {
	Holder            *Holder
	Target            any // identifies the deployment and the model; it must be comparable
	Class             kind.DataClass
	Session, Subagent string
}

// Pool has the spares for one kind of call, and predicts how many and how large they must be.
type Pool struct {
	Key
	ready    []*Spare      // oldest first
	asking   int           // spares that the ledger has not decided
	answered chan struct{} // closed at its next decision; nil if nobody waits
	paused   time.Time     // until then, the pool asks for none

	// next covers recent. A session mixes long turns with short side requests.
	next   *kind.CallReserveBody
	recent [4]*kind.CallReserveBody

	counts, olderCounts map[wire.Key]uint64

	lastStart, lastEnd time.Time
	pace               time.Duration // moving average of the time between starts
	gap                time.Duration // between the last end and the last start
}

func (p *Pool) started(now time.Time) {
	p.pace += (min(now.Sub(p.lastStart), slowPace) - p.pace) / 4
	if p.lastStart = now; !p.lastEnd.IsZero() {
		p.gap = now.Sub(p.lastEnd)
	}
}

func (p *Pool) finished(now time.Time, next *kind.CallReserveBody, counts []kind.TokenCount) {
	p.lastEnd = now
	for _, c := range counts {
		if p.counts == nil || len(p.counts) == maxPoolCounts {
			p.counts, p.olderCounts = map[wire.Key]uint64{}, p.counts
		}
		p.counts[c.Key] = c.Tokens
	}
	if p.next = nil; next == nil {
		return
	}
	copy(p.recent[1:], p.recent[:])
	p.recent[0] = next
	all := *next
	all.DataClass, all.Session, all.Subagent, all.Bounds = p.Class, p.Session, p.Subagent, maps.Clone(next.Bounds)
	for _, earlier := range p.recent[1:] {
		if earlier != nil && sameTerms(earlier, next) {
			all.MaxCost = max(all.MaxCost, earlier.MaxCost)
			for meter, n := range earlier.Bounds {
				all.Bounds[meter] = max(all.Bounds[meter], n)
			}
		}
	}
	p.next = &all
}

// depth returns how many spares the pool should have.
func (p *Pool) depth() int { return 1 + int(supply/max(p.pace, supply/maxSpares)) }

// linger returns how long the pool's events can wait for others, and still be committed in time.
func (p *Pool) linger() time.Duration {
	if p.depth() > 1 {
		return min(max(time.Duration(len(p.ready))*p.pace*3/4, time.Millisecond), maxLinger)
	}
	return min(p.gap/4, maxLinger)
}

// sameTerms reports whether two reservations of one pool differ only in size.
func sameTerms(a, b *kind.CallReserveBody) bool {
	return a.Book == b.Book && a.Provider == b.Provider && a.Model == b.Model && a.Region == b.Region
}

// covers reports whether a spare, which can be nil, holds all that a call of its pool can use.
func covers(spare, call *kind.CallReserveBody) bool {
	if spare == nil || !sameTerms(spare, call) || spare.MaxCost < call.MaxCost {
		return false
	}
	for meter, n := range call.Bounds {
		if spare.Bounds[meter] < n {
			return false
		}
	}
	return true
}
