package enforce

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Budget is what can be spent of one meter at one account, recorded under one set of dimensions. It is safe for concurrent use, and
// cheap to keep.
type Budget struct {
	pool *pool
	slot int   // of its dimensions; noSlot = they have none, and nothing is spent,
	err  error // for this reason
}

// noSlot is longer than every lease has slots.
const noSlot = math.MaxInt

// Spend takes n units, at once while a lease has them. Otherwise it waits until the ledger has granted some, at most as long as ctx
// lasts. The error is a *DeniedError if the ledger refuses them; then nothing was spent. Zero units are always there.
func (b *Budget) Spend(ctx context.Context, n uint64) error {
	if b.take(n) {
		return nil
	}
	_, err := b.wait(ctx, n, false)
	return err
}

// TrySpend is Spend for callers that cannot wait: false says that no lease has the units now, and a new one is asked for.
func (b *Budget) TrySpend(n uint64) bool {
	if b.take(n) {
		return true
	}
	if b.slot != noSlot {
		b.pool.want(n)
	}
	return false
}

// take spends n units that a lease has.
func (b *Budget) take(n uint64) bool {
	l := b.pool.lease.Load()
	if l == nil || b.slot >= len(l.spent) {
		return n == 0
	}
	now := b.pool.e.now()
	total, ok := l.take(n, now, b.pool.e.away(now))
	if !ok {
		return n == 0
	}
	l.spent[b.slot].Add(n)
	if total >= l.alert.Load() {
		b.pool.alerted(l)
	}
	return true
}

// Hold sets n units aside for something whose cost is not known yet: the most that it can be. It waits as Spend does.
func (b *Budget) Hold(ctx context.Context, n uint64) (*Hold, error) {
	l, err := b.hold(ctx, n)
	if err != nil {
		return nil, err
	}
	return &Hold{pool: b.pool, lease: l, slot: b.slot, n: n}, nil
}

// hold returns the lease of which n units are held.
func (b *Budget) hold(ctx context.Context, n uint64) (*lease, error) {
	if l, now := b.pool.lease.Load(), b.pool.e.now(); l != nil && b.slot < len(l.spent) {
		if total, ok := l.take(n, now, b.pool.e.away(now)); ok {
			if total >= l.alert.Load() {
				b.pool.alerted(l)
			}
			return l, nil
		}
	}
	return b.wait(ctx, n, true)
}

// Hold is an amount that was set aside. Settle it, whatever happens: what is still held after MaxHold counts as spent.
type Hold struct {
	pool  *pool
	lease *lease
	slot  int
	n     uint64
	done  atomic.Bool
}

// Settle says what it came to, and gives back the rest. More than was held is counted in full: the ledger records it as claimed beyond
// the grant. Then Settle returns when the journal has it, so that no crash can lose it; with an error what exceeds the hold may not be counted.
// Only the first call counts.
func (h *Hold) Settle(spent uint64) error {
	if !h.done.CompareAndSwap(false, true) {
		return nil
	}
	if late := h.lease.settle(h.slot, h.n, spent); late > 0 {
		return (&Budget{pool: h.pool, slot: h.slot}).report(nil, late)
	}
	if spent > h.n && h.pool.e.cfg.Journal != "" {
		return h.pool.e.keep(nil, &note{lease: h.lease})
	}
	if spent < h.n && h.pool.denied.Load() != nil {
		h.pool.denied.Store(nil) // there is room again
		h.pool.attend()
	}
	return nil
}

// Release gives all of it back.
func (h *Hold) Release() { _ = h.Settle(0) }

// waiter is a call that waits for units.
type waiter struct {
	n    uint64
	slot int
	hold bool
	done chan answer // takes one
}

type answer struct {
	lease *lease // that the units were taken from
	err   error
}

// pool is the leases of one meter at one account.
type pool struct {
	e       *Enforcer
	account nhi.ID
	meter   string

	lease   atomic.Pointer[lease] // that is spent from; nil = none
	denied  atomic.Pointer[denial]
	queued  atomic.Bool   // the loop has been asked to look after it,
	raising atomic.Bool   // and for a higher mark
	wanted  atomic.Uint64 // what somebody who does not wait has not got

	mu      sync.Mutex
	waiters []*waiter    // guarded by mu; first come, first served
	dims    [][]kind.Dim // guarded by mu; by slot, append only

	// Of the loop alone.
	old    []*lease // retired, and not closed on the ledger yet
	asking bool     // a reservation is under way
	rate   float64  // units per ns, as the last lease was spent
	due    int64    // when the loop looks after it unasked,
	place  int      // and where it stands among all for which it does, from 1 on; 0 = it does not

	patience int64 // until when callers wait for recalled leases of others; 0 = they have not had to
	retry    int64 // no reservation before this
}

// denial is a refusal that holds for a moment, so that callers who try again at once do not ask the ledger each time.
type denial struct {
	err   *DeniedError
	from  uint64 // amounts that it is about: this and more
	until int64
}

// attend asks the loop to look after the pool.
func (p *pool) attend() {
	if p.queued.CompareAndSwap(false, true) {
		p.e.queue(p)
	}
}

// want asks for a lease with room for n units, unless that was refused a moment ago.
func (p *pool) want(n uint64) {
	if d := p.denied.Load(); n > kind.MaxAmount || d != nil && n >= d.from && p.e.now() < d.until {
		return
	}
	for w := p.wanted.Load(); n > w && !p.wanted.CompareAndSwap(w, n); w = p.wanted.Load() {
	}
	p.attend()
}

// alerted is told when a lease has been spent so far that the journal's mark has to rise, or that a new one is wanted.
func (p *pool) alerted(l *lease) {
	if a := l.alert.Load(); a != math.MaxUint64 && l.alert.CompareAndSwap(a, math.MaxUint64) {
		if l.mark.Load() < l.granted {
			p.e.raise(p)
		}
		p.attend()
	}
}

func (b *Budget) wait(ctx context.Context, n uint64, hold bool) (*lease, error) {
	p := b.pool
	if b.slot == noSlot {
		return nil, b.err
	}
	if n > kind.MaxAmount { // asked for, it would have the others refused too
		return nil, &DeniedError{Meter: p.meter, Outcome: verify.OutcomeInvalid, Refusal: kind.Refusal{Hint: "amount too large: must be below 2^63"}}
	}
	w := &waiter{n: n, slot: b.slot, hold: hold, done: make(chan answer, 1)}
	if d := p.denied.Load(); d != nil && n >= d.from && p.e.now() < d.until {
		if l := p.lease.Load(); l == nil || n > l.remaining() { // else it only waits for the journal
			return nil, d.err
		}
	}
	p.mu.Lock()
	if len(p.waiters) >= maxWaiters {
		p.mu.Unlock()
		return nil, ErrBusy
	}
	p.waiters = append(p.waiters, w)
	p.mu.Unlock()
	if l := p.lease.Load(); l != nil && l.mark.Load() < l.limit(p.e.away(p.e.now())) {
		p.e.raise(p)
	}
	p.attend()
	for waiting := true; waiting; {
		select {
		case a := <-w.done:
			return a.lease, a.err
		case <-time.After(awayTime + tickTime):
			if l := p.lease.Load(); l != nil && l.beyond > 0 && p.e.away(p.e.now()) {
				p.e.raise(p)
			}
			continue
		case <-p.e.ended:
		case <-ctx.Done():
		}
		waiting = false
	}
	p.mu.Lock()
	i := slices.Index(p.waiters, w)
	if i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	}
	p.mu.Unlock()
	if i < 0 { // it was answered meanwhile
		a := <-w.done
		return a.lease, a.err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("wait for a lease of %s: %w", p.meter, err)
	}
	return nil, ErrClosed
}

// serve gives waiting calls what a lease has for them, in their order, and returns what the others need.
func (p *pool) serve(now int64) (need uint64, slots int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, away := p.lease.Load(), p.e.away(now)
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		if l != nil && w.slot < len(l.spent) {
			if _, ok := l.take(w.n, now, away); ok {
				if !w.hold {
					l.spent[w.slot].Add(w.n)
				}
				w.done <- answer{lease: l}
				return true
			}
		}
		need = max(need, w.n, 1)
		return false
	})
	if w := p.wanted.Load(); w > 0 {
		if l != nil && len(p.dims) <= len(l.spent) && l.has(w, now, away) {
			p.wanted.CompareAndSwap(w, 0) // whoever tries again gets it
		} else {
			need = max(need, w)
		}
	}
	return need, len(p.dims)
}

// deny refuses the waiting calls that want least units or more, and those that come within a moment.
func (p *pool) deny(err *DeniedError, least uint64, now int64) {
	p.denied.Store(&denial{err: err, from: least, until: now + int64(denialTime)})
	if w := p.wanted.Load(); w >= least {
		p.wanted.CompareAndSwap(w, 0)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		if w.n < least {
			return false
		}
		w.done <- answer{err: err}
		return true
	})
}

// slotOf returns the place of a set of dimensions, which are sorted. The error says why they have none.
func (p *pool) slotOf(dims []kind.Dim) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.dims, func(d []kind.Dim) bool { return slices.Equal(d, dims) }); i >= 0 {
		return i, nil
	}
	if len(p.dims) >= maxSlots {
		return noSlot, ErrTooMany
	}
	if _, err := (kind.UsageBody{Quantities: []verify.Quantity{{Meter: p.meter, N: 1}}, Dims: dims}).Encode(); err != nil {
		return noSlot, &DeniedError{Meter: p.meter, Outcome: verify.OutcomeInvalid, Refusal: kind.Refusal{Hint: err.Error()}} // what was spent could not be stated
	}
	p.dims = append(p.dims, dims)
	return len(p.dims) - 1, nil
}

func (p *pool) dimensions() [][]kind.Dim {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dims
}
