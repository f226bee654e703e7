// Package spares keeps the reservations that a gateway with admission: ahead makes before their calls
// arrive. It predicts how many a caller needs, and returns those that are unused or outdated.
package spares

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// grace is how long spares stay usable after the start of the last answered check.
	grace = 5 * time.Second
	// maxWait is how long a call waits for a spare that is on its way.
	maxWait = time.Second
	// refillPause lets a refused call have the room of the spares that were returned for it.
	refillPause = time.Second
	maxSpares   = 256 // of one agent
)

// Ledger is the part of [accounting.Client] that a Keeper uses.
type Ledger interface {
	ReserveSpare(by accounting.Caller, call kind.CallReserveBody, linger time.Duration, done func(*creto.Result)) error
	Settle(accounting.Settlement)
	Flush()
}

// Keeper has a gateway's spares. Each is used once or returned. A nil *Keeper has none.
type Keeper struct {
	ledger  Ledger
	observe func(result string)

	mu      sync.Mutex // also guards all pools, and each Limit
	pools   map[Key]*Pool
	checked check // the last one
	// changes counts the checks that outdated a spare. One whose grant was still on its way is among them.
	changes uint64
	closed  bool
}

// Spare is a committed reservation without a call.
type Spare struct {
	ID       uint64
	Reserved int64 // commit time
	Free     bool  // it costs nothing, and no quota counts it

	pool *Pool
	body *kind.CallReserveBody
	// It ends by the ledger's clock or by this process's, whichever is first.
	end      int64
	deadline time.Time
	changes  uint64 // when it was asked for or taken
}

// Holder is the token for which spares are reserved.
type Holder struct {
	Caller accounting.Caller
	Limit  *Limit // the agent's tokens share it
	ready  atomic.Int32
}

// HasReady reports whether a spare is ready for the token.
func (h *Holder) HasReady() bool { return h.ready.Load() > 0 }

// Limit counts an agent's spares, granted or not. A refusal lowers their limit for a while.
type Limit struct {
	count, lowered int
	until          time.Time
}

func (l *Limit) reached(now time.Time) bool {
	return l.count >= maxSpares || l.count >= l.lowered && now.Before(l.until)
}

// New returns a Keeper that tells observe whether each spare was used, unused or refused.
func New(ledger Ledger, observe func(string)) *Keeper {
	return &Keeper{ledger: ledger, observe: observe, pools: map[Key]*Pool{}}
}

// Open records the start of a call, and returns the pool of the calls that are like it.
func (k *Keeper) Open(key Key) *Pool {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.pools[key]
	if p == nil {
		p = &Pool{Key: key, pace: slowPace}
		k.pools[key] = p
	}
	p.started(time.Now())
	return p
}

func (k *Keeper) confirmed(now time.Time) bool {
	return !k.closed && now.Sub(k.checked.asked) < grace
}

func (k *Keeper) usable(r *Spare, now time.Time) bool {
	return k.confirmed(now) && now.Before(r.deadline) && k.checked.ledgerTime < r.end
}

// Take removes a spare that covers a call from its pool. Pass it to Use.
func (k *Keeper) Take(ctx context.Context, p *Pool, call *kind.CallReserveBody) *Spare {
	k.mu.Lock()
	defer k.mu.Unlock()
	for deadline := time.Now().Add(maxWait); ; {
		for now := time.Now(); len(p.ready) > 0; {
			r := p.ready[0]
			p.ready = p.ready[1:]
			if p.Holder.ready.Add(-1); k.usable(r, now) && covers(r.body, call) {
				r.changes = k.changes
				return r
			}
			k.giveBack(r, false)
		}
		if p.asking == 0 || !covers(p.next, call) || !k.awaitAnswer(ctx, p, deadline) {
			return nil
		}
	}
}

// awaitAnswer unlocks until the ledger decides on one of a pool's spares. It reports false if it gave up.
func (k *Keeper) awaitAnswer(ctx context.Context, p *Pool, deadline time.Time) bool {
	if p.answered == nil {
		p.answered = make(chan struct{})
	}
	answered := p.answered
	k.mu.Unlock()
	defer k.mu.Lock()
	k.ledger.Flush()
	select {
	case <-answered:
		return true
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
	}
	return false
}

// Use reports whether a wanted spare may be used now. If not, it returns it to the ledger.
func (k *Keeper) Use(r *Spare, wanted bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !wanted || r.changes != k.changes || !k.usable(r, time.Now()) {
		k.giveBack(r, false)
		return false
	}
	r.pool.Holder.Limit.count--
	k.observe("used")
	k.refill(r.pool, r.pool.depth()-1) // the last one follows the call's settlement, and shares its commit
	return true
}

// Finish records a settled call, and asks for spares that cover next, which can be nil.
func (k *Keeper) Finish(p *Pool, next *kind.CallReserveBody, counts []kind.TokenCount) {
	if p == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	// A long call outlasts its pool.
	p = cmp.Or(k.pools[p.Key], p)
	k.pools[p.Key] = p
	if p.finished(time.Now(), next, counts); next != nil {
		k.refill(p, p.depth())
	}
}

// Linger returns how long a pool's events can wait for a batch, or 0 if that is unknown.
func (k *Keeper) Linger(p *Pool) time.Duration {
	if p == nil {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return p.linger()
}

// Counts returns the token counts that a pool's calls have recorded.
func (k *Keeper) Counts(p *Pool, keys [][16]byte) []uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	counts := make([]uint64, len(keys))
	for i, key := range keys {
		counts[i] = cmp.Or(p.counts[key], p.olderCounts[key])
	}
	return counts
}

func (k *Keeper) refill(p *Pool, depth int) {
	now, limit := time.Now(), p.Holder.Limit
	for p.next != nil && len(p.ready)+p.asking < depth && !limit.reached(now) && k.confirmed(now) && now.After(p.paused) {
		r, body := &Spare{pool: p, body: p.next, changes: k.changes}, *p.next
		body.Spare = uint16(limit.count + 1)
		if k.ledger.ReserveSpare(p.Holder.Caller, body, p.linger(), func(result *creto.Result) { k.decided(r, body.Spare, now, result) }) != nil {
			return // a call reports the cause
		}
		p.asking++
		limit.count++
	}
}

// decided handles the ledger's decision on an agent's nth spare.
func (k *Keeper) decided(r *Spare, n uint16, asked time.Time, result *creto.Result) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, p, limit := time.Now(), r.pool, r.pool.Holder.Limit
	if p.asking--; p.answered != nil {
		close(p.answered)
		p.answered = nil
	}
	if result.Err() != nil {
		k.observe("refused")
		limit.count--
		switch {
		case result.Outcome == verify.OutcomeConflict, result.Outcome == verify.OutcomeTimeQuality: // these pass soon
			p.paused = now.Add(refillPause)
		case now.After(limit.until) || int(n) <= limit.lowered:
			limit.lowered, limit.until = int(n)-1, now.Add(kind.SpareLifetime)
		}
		return
	}
	detail, err := kind.DecodeCallGrant(result.Detail)
	r.ID, r.Reserved, r.Free = result.Index, accounting.CommitTime(result), r.body.MaxCost == 0 && !detail.Counted
	r.end = cmp.Or(detail.Until, r.Reserved+int64(kind.SpareLifetime))
	r.deadline = asked.Add(time.Duration(r.end - r.Reserved)) // the commit came after asked
	if err != nil || r.changes != k.changes || !k.usable(r, now) {
		k.giveBack(r, true)
		return
	}
	p.ready = append(p.ready, r)
	p.Holder.ready.Add(1)
}

// giveBack settles a spare that is in no pool as unused.
func (k *Keeper) giveBack(r *Spare, urgent bool) {
	r.pool.Holder.Limit.count--
	k.observe("unused")
	body := &kind.CallSettleBody{Call: r.ID, Reserved: r.Reserved, Unused: true}
	k.ledger.Settle(accounting.Settlement{Caller: r.pool.Holder.Caller, Body: body, Urgent: urgent, Linger: maxLinger})
}

// drop gives back the ready spares that match. The index counts from the newest.
func (k *Keeper) drop(p *Pool, urgent bool, match func(r *Spare, newer int) bool) {
	newer := len(p.ready)
	p.ready = slices.DeleteFunc(p.ready, func(r *Spare) bool {
		if newer--; !match(r, newer) {
			return false
		}
		p.Holder.ready.Add(-1)
		k.giveBack(r, urgent)
		return true
	})
}

// Sweep gives back the spares that have ended, and all but one of a caller that has paused.
func (k *Keeper) Sweep() {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	for key, p := range k.pools {
		idle := min(now.Sub(p.lastStart), now.Sub(p.lastEnd))
		k.drop(p, k.closed, func(r *Spare, newer int) bool { return !k.usable(r, now) || newer > 0 && idle > slowPace })
		if len(p.ready)+p.asking == 0 && idle > kind.SpareLifetime {
			delete(k.pools, key)
		}
	}
}

// Close gives back all spares, now and when they are granted.
func (k *Keeper) Close() {
	if k != nil {
		k.mu.Lock()
		k.closed = true
		k.mu.Unlock()
		k.Sweep()
	}
}
