package enforce

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/meter/kind"
)

const (
	recallWait  = 600 * time.Millisecond // for other holders to give back what is missing,
	recallRetry = 200 * time.Millisecond // which is asked for this often
	maxEarly    = 1 << 12
)

// ErrShutOut is wrapped by errors of Recalls that mean that the ledger no longer accepts the caller's credentials.
var ErrShutOut = errors.New("credentials are not accepted")

// Recalls tells an enforcer which leases the ledger wants back.
type Recalls interface {
	// WatchRecalls calls hear with the agent's recalled leases from the id from on, those recalled before the call included, until ctx ends or the
	// connection does. It calls hear as soon as it is connected, also with none.
	WatchRecalls(ctx context.Context, from uint64, hear func([]kind.Recall)) error
}

// holdings are the leases that are spent from, for recalls to find them.
type holdings struct {
	mu    sync.Mutex
	byID  map[uint64]opening           // guarded by mu
	early map[uint64]kind.RecallReason // guarded by mu; recalls of unknown leases, which may have overtaken their grants

	added     chan struct{}  // takes one
	stopped   queue[opening] // recalled, and not yet retired by the loop
	recalled  atomic.Uint64
	listening atomic.Bool
}

// begin lets a pool spend from a new lease, and returns the one before. If a recall has overtaken the grant, nothing is spent from it; only after
// a shortage are the calls served that wait, or a holder with a slow connection would never get anything near a limit.
func (e *Enforcer) begin(o opening, now int64) (old *lease) {
	h := &e.held
	h.mu.Lock()
	defer h.mu.Unlock()
	reason, recalled := h.early[o.lease.id]
	if recalled && reason != kind.RecallShortage {
		o.lease.retire(now)
	}
	old = o.pool.lease.Swap(o.lease)
	h.byID[o.lease.id] = o
	o.pool.serve(now)
	if recalled {
		e.stop(o, reason)
	}
	select {
	case h.added <- struct{}{}:
	default:
	}
	return old
}

func (h *holdings) forget(l *lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.byID, l.id)
}

// forgetEarly is called while no request is under way: an unknown lease is then another enforcer's, or has ended.
func (h *holdings) forgetEarly() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.early)
}

func (h *holdings) ids() []uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.byID))
}

func (e *Enforcer) obey(r kind.Recall) {
	h := &e.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if o, ok := h.byID[r.Lease]; ok {
		e.stop(o, r.Reason)
	} else if len(h.early) < maxEarly {
		h.early[r.Lease] = r.Reason
	}
}

// stop ends the spending from a lease at once, and leaves its close to the loop, which may be waiting for the ledger.
func (e *Enforcer) stop(o opening, reason kind.RecallReason) {
	if !o.pool.lease.CompareAndSwap(o.lease, nil) {
		return
	}
	e.cfg.Logger.Debug("lease is recalled", "lease", o.lease.id, "meter", o.pool.meter, "reason", reason)
	e.held.recalled.Add(1)
	e.held.stopped.add(o)
	e.todo.signal()
}

// retireRecalled is the loop's part of stop.
func (e *Enforcer) retireRecalled() {
	for _, o := range e.held.stopped.take() {
		o.pool.retire(o.lease, e.now())
		o.pool.attend()
	}
}

// listen obeys recalls from the first lease on. While it is not connected, leases end with their time.
func (e *Enforcer) listen(ctx context.Context) {
	const shortest, longest = 50 * time.Millisecond, 2 * time.Second
	admitted, warned := false, false
	for pause := shortest; ctx.Err() == nil; {
		ids := e.held.ids()
		if len(ids) == 0 {
			select {
			case <-ctx.Done():
			case <-e.held.added:
			}
			continue
		}
		err := e.cfg.Recalls.WatchRecalls(ctx, slices.Min(ids), func(recalls []kind.Recall) {
			admitted, warned, pause = true, false, shortest
			e.held.listening.Store(true)
			for _, r := range recalls {
				e.obey(r)
			}
		})
		e.held.listening.Store(false)
		if admitted && errors.Is(err, ErrShutOut) { // an agent whose credentials went with its identity is told nothing else
			admitted = false
			for _, id := range e.held.ids() {
				e.obey(kind.Recall{Lease: id, Reason: kind.RecallRevoked})
			}
		}
		if !warned && ctx.Err() == nil {
			warned = true
			e.cfg.Logger.Warn("recalls are not heard: leases last until their time is over", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause/2 + rand.N(pause)): // spreads retries
			pause = min(2*pause, longest)
		}
	}
}

// awaitRecall says whether a refused reservation is tried again shortly, because the refusal recalls leases of others that have what is missing.
// If waiting was in vain, their holders are using them or are gone: then nobody is kept waiting again for a lease's time.
func (p *pool) awaitRecall(r *kind.Refusal, now int64) bool {
	others := r.Open
	for _, l := range append(slices.Clip(p.old), p.lease.Load()) {
		if l != nil {
			others -= min(others, l.unstated())
		}
	}
	if p.e.cfg.Recalls == nil || r.Remaining+others < r.Want {
		return false
	}
	if p.patience == 0 || now > p.patience+int64(p.e.cfg.TTL) {
		p.patience = now + int64(recallWait)
	}
	if now >= p.patience {
		return false
	}
	p.retry = now + int64(recallRetry)
	time.AfterFunc(recallRetry, p.attend)
	return true
}
