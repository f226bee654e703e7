package inference

import (
	"context"
	"sync"
	"time"
)

// maxSettlementWait is how long a request waits for the settlements of its caller's earlier calls.
const maxSettlementWait = time.Second

// turns orders the reservations of one caller after its earlier settlements. A settlement frees
// part of the budget and records the token counts that bound the next turn.
type turns struct {
	turnsMu sync.Mutex
	fitting chan struct{} // see startFitting
	pending map[chan struct{}]bool
	roomy   uint64    // the remaining budget at the last read
	readAt  time.Time // of roomy
}

// settling records a settlement on its way to the ledger. Call done once the ledger has answered.
func (t *turns) settling() (done func()) {
	answered := make(chan struct{})
	t.turnsMu.Lock()
	defer t.turnsMu.Unlock()
	if t.pending == nil {
		t.pending = map[chan struct{}]bool{}
	}
	t.pending[answered] = true
	return sync.OnceFunc(func() {
		t.turnsMu.Lock()
		defer t.turnsMu.Unlock()
		delete(t.pending, answered)
		close(answered)
	})
}

// awaitSettlements waits for the settlements that are pending now. flush ends their wait for a batch.
func (t *turns) awaitSettlements(ctx context.Context, flush func()) {
	var pending []chan struct{}
	t.turnsMu.Lock()
	for answered := range t.pending {
		pending = append(pending, answered)
	}
	t.turnsMu.Unlock()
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
