package outbox

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/creto-systems/creto/nhi"
)

// changes tells the worker which tenants to look at, so that it never polls idle ones.
type changes struct {
	noted atomic.Bool // applying is not empty
	wake  chan struct{}

	mu        sync.Mutex
	applying  map[nhi.ID]bool // changed by the running Apply, which readers cannot see yet
	committed map[nhi.ID]bool
}

func newChanges() *changes {
	return &changes{wake: make(chan struct{}, 1), applying: make(map[nhi.ID]bool), committed: make(map[nhi.ID]bool)}
}

func (c *changes) note(tenant nhi.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applying[tenant] = true
	c.noted.Store(true)
}

// Applied wakes the worker if messages have changed. Call it after each ledger.Log.Apply.
func (o *Outbox) Applied() {
	c := o.changes
	if !c.noted.Swap(false) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.committed, c.applying)
	clear(c.applying)
	signal(c.wake)
}

// revisit makes the next drain return a tenant.
func (c *changes) revisit(tenant nhi.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed[tenant] = true
}

func (c *changes) drain() map[nhi.ID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	tenants := c.committed
	c.committed = make(map[nhi.ID]bool)
	return tenants
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
