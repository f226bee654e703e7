package inference

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/inference/accounting"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// spareGrace is how long spares stay usable after the start of the last answered check.
	spareGrace = 5 * time.Second
	// maxSpareWait is how long a call waits for a spare that is on its way.
	maxSpareWait = time.Second
	// sparePause lets a refused call have the room of the spares that were returned for it.
	sparePause = time.Second
	maxSpares  = 256 // of one agent
)

// spareLedger is the part of [accounting.Client] that spares uses.
type spareLedger interface {
	ReserveSpare(by accounting.Caller, call kind.CallReserveBody, linger time.Duration, done func(*creto.Result)) error
	Settle(accounting.Settlement)
	Flush()
}

// spares keeps the reservations that the gateway made before their calls arrived. Each is used once
// or returned. A nil *spares has none.
type spares struct {
	ledger  spareLedger
	observe func(result string)

	mu      sync.Mutex // also guards all pools, and each spender's spareLimit
	pools   map[spareKey]*sparePool
	checked spareCheck // the last one
	// changes counts the checks that outdated a spare. One whose grant was still on its way is among them.
	changes uint64
	closed  bool
}

// spareCheck is the ledger's answer to which spares are outdated.
type spareCheck struct {
	asked      time.Time
	logSize    uint64
	ledgerTime int64
	outdated   map[uint64]bool
}

// spare is a committed reservation without a call.
type spare struct {
	pool     *sparePool
	body     *kind.CallReserveBody
	id       uint64
	reserved int64 // commit time
	free     bool  // see grant
	// It ends by the ledger's clock or by this process's, whichever is first.
	end      int64
	deadline time.Time
	changes  uint64 // when it was asked for or taken
}

// spareLimit counts an agent's spares, granted or not. A refusal lowers their limit for a while.
type spareLimit struct {
	count, lowered int
	until          time.Time
}

func (l *spareLimit) reached(now time.Time) bool {
	return l.count >= maxSpares || l.count >= l.lowered && now.Before(l.until)
}

func newSpares(ledger spareLedger, observe func(string)) *spares {
	return &spares{ledger: ledger, observe: observe, pools: map[spareKey]*sparePool{}}
}

// begin records the start of a call, and returns the pool of the calls that are like it.
func (s *spares) begin(x *exchange, t target) *sparePool {
	if s == nil || x.api.Counts() {
		return nil
	}
	key := spareKey{caller: x.caller, target: t, class: x.class}
	key.session, key.subagent = x.labels()
	return s.open(key)
}

func (s *spares) open(key spareKey) *sparePool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pools[key]
	if p == nil {
		p = &sparePool{spareKey: key, pace: slowPace}
		s.pools[key] = p
	}
	p.started(time.Now())
	return p
}

func (s *spares) confirmed(now time.Time) bool {
	return !s.closed && now.Sub(s.checked.asked) < spareGrace
}

func (s *spares) usable(r *spare, now time.Time) bool {
	return s.confirmed(now) && now.Before(r.deadline) && s.checked.ledgerTime < r.end
}

// take removes a spare that covers a call from its pool. Pass it to use.
func (s *spares) take(ctx context.Context, p *sparePool, call *kind.CallReserveBody) *spare {
	s.mu.Lock()
	defer s.mu.Unlock()
	for deadline := time.Now().Add(maxSpareWait); ; {
		for now := time.Now(); len(p.ready) > 0; {
			r := p.ready[0]
			p.ready = p.ready[1:]
			if p.caller.spares.Add(-1); s.usable(r, now) && covers(r.body, call) {
				r.changes = s.changes
				return r
			}
			s.giveBack(r, false)
		}
		if p.asking == 0 || !covers(p.next, call) || !s.awaitAnswer(ctx, p, deadline) {
			return nil
		}
	}
}

// awaitAnswer unlocks until the ledger decides on one of a pool's spares. It reports false if it gave up.
func (s *spares) awaitAnswer(ctx context.Context, p *sparePool, deadline time.Time) bool {
	if p.answered == nil {
		p.answered = make(chan struct{})
	}
	answered := p.answered
	s.mu.Unlock()
	defer s.mu.Lock()
	s.ledger.Flush()
	select {
	case <-answered:
		return true
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
	}
	return false
}

// use reports whether a wanted spare may be used now. If not, it returns it to the ledger.
func (s *spares) use(r *spare, wanted bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !wanted || r.changes != s.changes || !s.usable(r, time.Now()) {
		s.giveBack(r, false)
		return false
	}
	r.pool.caller.spareLimit.count--
	s.observe("used")
	s.refill(r.pool, r.pool.depth()-1) // the last one follows the call's settlement, and shares its commit
	return true
}

// finish records a settled call, and asks for spares that cover next, which can be nil.
func (s *spares) finish(p *sparePool, next *kind.CallReserveBody, counts []kind.TokenCount) {
	if p == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A long call outlasts its pool.
	p = cmp.Or(s.pools[p.spareKey], p)
	s.pools[p.spareKey] = p
	if p.finished(time.Now(), next, counts); next != nil {
		s.refill(p, p.depth())
	}
}

// linger returns how long a pool's events can wait for a batch, or 0 if that is unknown.
func (s *spares) linger(p *sparePool) time.Duration {
	if p == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.linger()
}

// counts returns the token counts that a pool's calls have recorded.
func (s *spares) counts(p *sparePool, keys [][16]byte) []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := make([]uint64, len(keys))
	for i, key := range keys {
		counts[i] = cmp.Or(p.counts[key], p.olderCounts[key])
	}
	return counts
}

func (s *spares) refill(p *sparePool, depth int) {
	now, limit := time.Now(), &p.caller.spareLimit
	for p.next != nil && len(p.ready)+p.asking < depth && !limit.reached(now) && s.confirmed(now) && now.After(p.paused) {
		r, body := &spare{pool: p, body: p.next, changes: s.changes}, *p.next
		body.Spare = uint16(limit.count + 1)
		if s.ledger.ReserveSpare(p.caller.Caller, body, p.linger(), func(result *creto.Result) { s.decided(r, body.Spare, now, result) }) != nil {
			return // a call reports the cause
		}
		p.asking++
		limit.count++
	}
}

// decided handles the ledger's decision on an agent's nth spare.
func (s *spares) decided(r *spare, n uint16, asked time.Time, result *creto.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, p, limit := time.Now(), r.pool, &r.pool.caller.spareLimit
	if p.asking--; p.answered != nil {
		close(p.answered)
		p.answered = nil
	}
	if result.Err() != nil {
		s.observe("refused")
		limit.count--
		switch {
		case result.Outcome == verify.OutcomeConflict, result.Outcome == verify.OutcomeTimeQuality: // these pass soon
			p.paused = now.Add(sparePause)
		case now.After(limit.until) || int(n) <= limit.lowered:
			limit.lowered, limit.until = int(n)-1, now.Add(kind.SpareLifetime)
		}
		return
	}
	detail, err := kind.DecodeCallGrant(result.Detail)
	r.id, r.reserved, r.free = result.Index, accounting.CommitTime(result), r.body.MaxCost == 0 && !detail.Counted
	r.end = cmp.Or(detail.Until, r.reserved+int64(kind.SpareLifetime))
	r.deadline = asked.Add(time.Duration(r.end - r.reserved)) // the commit came after asked
	if err != nil || r.changes != s.changes || !s.usable(r, now) {
		s.giveBack(r, true)
		return
	}
	p.ready = append(p.ready, r)
	p.caller.spares.Add(1)
}

// giveBack settles a spare that is in no pool as unused.
func (s *spares) giveBack(r *spare, urgent bool) {
	r.pool.caller.spareLimit.count--
	s.observe("unused")
	body := &kind.CallSettleBody{Call: r.id, Reserved: r.reserved, Unused: true}
	s.ledger.Settle(accounting.Settlement{Caller: r.pool.caller.Caller, Body: body, Urgent: urgent, Linger: maxSpareLinger})
}

// drop gives back the ready spares that match. The index counts from the newest.
func (s *spares) drop(p *sparePool, urgent bool, match func(r *spare, newer int) bool) {
	newer := len(p.ready)
	p.ready = slices.DeleteFunc(p.ready, func(r *spare) bool {
		if newer--; !match(r, newer) {
			return false
		}
		p.caller.spares.Add(-1)
		s.giveBack(r, urgent)
		return true
	})
}

// checkedSize returns the index from which the next check must read the log.
func (s *spares) checkedSize() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checked.logSize
}

// confirm applies the result of a check. The zero value makes all spares unusable.
func (s *spares) confirm(check spareCheck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// A restore may have replaced the log that had the spares, and the new one cannot list them.
	now := time.Now()
	all := !s.confirmed(now) || check.logSize < s.checked.logSize
	if s.checked = check; !all && len(check.outdated) == 0 {
		return
	}
	s.changes++
	for _, p := range s.pools {
		before := len(p.ready)
		if s.drop(p, true, func(r *spare, _ int) bool { return all || check.outdated[r.id] }); len(p.ready) < before {
			p.paused = now.Add(sparePause)
		}
	}
}

// sweep gives back the spares that have ended, and all but one of a caller that has paused.
func (s *spares) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for key, p := range s.pools {
		idle := now.Sub(later(p.lastStart, p.lastEnd))
		s.drop(p, s.closed, func(r *spare, newer int) bool { return !s.usable(r, now) || newer > 0 && idle > slowPace })
		if len(p.ready)+p.asking == 0 && idle > kind.SpareLifetime {
			delete(s.pools, key)
		}
	}
}

// close gives back all spares, now and when they are granted.
func (s *spares) close() {
	if s != nil {
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		s.sweep()
	}
}
