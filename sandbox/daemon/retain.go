package daemon

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// outputRetention is how long the unread output of a closed sandbox can still be read.
	outputRetention = 10 * time.Minute
	// maxRetained bounds that output for the whole node. The oldest is dropped first.
	maxRetained = 256 << 20
	// sessionOverhead is what a sandbox counts in addition to its output.
	sessionOverhead = 256 << 10
)

// retention decides how long the node remembers closed sandboxes that have unread output.
type retention struct {
	mu   sync.Mutex
	held []*retained // oldest first
}

type retained struct {
	size int
	drop context.CancelFunc
}

// hold returns when size bytes of output have expired or must make room for newer output.
func (r *retention) hold(ctx context.Context, size int) {
	ctx, drop := context.WithTimeout(ctx, outputRetention)
	defer drop()
	entry, total := &retained{size + sessionOverhead, drop}, 0
	r.mu.Lock()
	r.held = append(r.held, entry)
	for _, e := range slices.Backward(r.held) {
		if total += e.size; total > maxRetained {
			e.drop()
		}
	}
	r.mu.Unlock()

	<-ctx.Done()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = slices.DeleteFunc(r.held, func(e *retained) bool { return e == entry })
}

// buffered returns the size of the commands' output, and whether any output or exit code is unread.
func (t *processTable) buffered() (size int, unread bool) {
	for _, p := range t.started() {
		n, pending := p.out.buffered()
		size, unread = size+n, unread || pending
	}
	return size, unread
}
