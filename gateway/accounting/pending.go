package accounting

import (
	"context"
	"sync"
	"time"
)

// MaxSettlementWait is how long a request waits for the settlements of earlier calls.
const MaxSettlementWait = time.Second

// Pending is a set of settlements that the ledger has not answered. The zero value is empty.
type Pending struct {
	mu      sync.Mutex
	pending map[chan struct{}]bool
}

// Add records a settlement on its way to the ledger. Call done once the ledger has answered.
func (p *Pending) Add() (done func()) {
	answered := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending == nil {
		p.pending = map[chan struct{}]bool{}
	}
	p.pending[answered] = true
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.pending, answered)
		close(answered)
	})
}

// AwaitSettlements waits for the settlements of all callers that are pending now.
func (c *Client) AwaitSettlements(ctx context.Context) { c.pending.Wait(ctx, c.Flush) }

// Wait waits up to [MaxSettlementWait] for the settlements that are pending now. flush ends their
// wait for a batch.
func (p *Pending) Wait(ctx context.Context, flush func()) {
	var pending []chan struct{}
	p.mu.Lock()
	for answered := range p.pending {
		pending = append(pending, answered)
	}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, MaxSettlementWait)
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
