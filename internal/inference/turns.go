package inference

import (
	"context"
	"sync"
	"time"
)

// maxSettlementWait is how long a request waits for the settlements of earlier calls.
const maxSettlementWait = time.Second

// turns orders the reservations of one caller after its earlier settlements. A settlement frees
// part of the budget and records the token counts that bound the next turn.
type turns struct {
	pendingSettlements
	turnsMu sync.Mutex
	fitting chan struct{} // see startFitting
	roomy   uint64        // the remaining budget at the last read
	readAt  time.Time     // of roomy
}

// pendingSettlements is a set of settlements that the ledger has not answered.
type pendingSettlements struct {
	pendingMu sync.Mutex
	pending   map[chan struct{}]bool
}

// settling records a settlement on its way to the ledger. Call done once the ledger has answered.
func (p *pendingSettlements) settling() (done func()) {
	answered := make(chan struct{})
	p.pendingMu.Lock()
	defer p.pendingMu.Unlock()
	if p.pending == nil {
		p.pending = map[chan struct{}]bool{}
	}
	p.pending[answered] = true
	return sync.OnceFunc(func() {
		p.pendingMu.Lock()
		defer p.pendingMu.Unlock()
		delete(p.pending, answered)
		close(answered)
	})
}

// awaitSettlements waits for the settlements that are pending now. flush ends their wait for a batch.
func (p *pendingSettlements) awaitSettlements(ctx context.Context, flush func()) {
	var pending []chan struct{}
	p.pendingMu.Lock()
	for answered := range p.pending {
		pending = append(pending, answered)
	}
	p.pendingMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, maxSettlementWait)
	defer cancel()
	for _, answered := range pending {
		// A settlement is announced before it is queued, so one flush can be too early.
		for waiting := true; waiting; {
			flush()
			select {
			case <-answered:
				waiting = false
			case <-ctx.Done():
				return
			case <-time.After(minLinger):
			}
		}
	}
}

// startFitting lets one request at a time read the remaining budget and reserve a share of it, so
// that parallel calls do not all take a share of the same amount. At its deadline a request goes on
// without its turn, which is safe because the ledger decides.
func (t *turns) startFitting(ctx context.Context, deadline time.Time) (done func()) {
	t.turnsMu.Lock()
	if t.fitting == nil {
		t.fitting = make(chan struct{}, 1)
	}
	fitting := t.fitting
	t.turnsMu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	select {
	case fitting <- struct{}{}:
		return func() { <-fitting }
	case <-ctx.Done():
		return func() {}
	}
}
