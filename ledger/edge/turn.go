package edge

import (
	"context"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// maxPause bounds how long one envelope's second decision can delay its tenant's other events.
const maxPause = time.Second

// pause stops a tenant's commands while envelopes with stale verdicts are decided again.
//
// Frequent events raise an epoch: a new customer, a sub-agent, a first sign-in. A second verdict
// that queued behind those would be stale too. So the edge waits until the tenant's commands are
// applied, decides on that state, and proposes the envelope before everything that waits. Apply
// still compares the epochs, so no verdict depends on the pause for its validity.
type pause struct {
	holders int
	idle    chan struct{} // closed once the tenant has no command under way
}

// awaitTurn pauses a tenant's commands, and returns when none is under way or ctx has ended. The
// pause lasts until resume is called, or for maxPause. resume can be called more than once.
func (e *Edge) awaitTurn(ctx context.Context, tenant nhi.ID) (resume func()) {
	e.mu.Lock()
	p := e.paused[tenant]
	if p == nil {
		p = &pause{idle: make(chan struct{})}
		e.paused[tenant] = p
		if e.flying[tenant] == 0 {
			close(p.idle)
		}
	}
	p.holders++
	e.mu.Unlock()

	release := sync.OnceFunc(func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if p.holders--; p.holders == 0 {
			delete(e.paused, tenant)
			e.poke()
		}
	})
	select {
	case <-p.idle:
	case <-ctx.Done():
	}
	limit := time.AfterFunc(maxPause, release)
	return func() {
		limit.Stop()
		release()
	}
}
