package authn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// syncInterval is the least time between the starts of two barriers. It bounds the Raft work
	// that invalid credentials can cause.
	syncInterval = 10 * time.Millisecond
	// syncTimeout bounds one barrier, and one caller's wait.
	syncTimeout = 10 * time.Second
)

// ErrUnavailable means that the node cannot tell whether a credential is valid. Callers retry.
var ErrUnavailable = errors.New("cannot check credentials until this node catches up with a leader")

// Gate delays decisions about credentials until the local state is new enough. It is safe for
// concurrent use.
type Gate struct {
	recovered func() bool
	barrier   func(context.Context) error

	mu      sync.Mutex
	next    *round // guarded by mu; not started yet, nil if nobody waits
	running *round // guarded by mu; the latest that started
}

// round is one barrier, shared by all callers that arrived before it started.
type round struct {
	done    chan struct{}
	started time.Time // valid after done
	err     error     // valid after done
}

// NewGate returns the gate of a node. recovered reports whether the state is at least as new as
// before the last restart. barrier returns once it includes every write acknowledged before the call.
func NewGate(recovered func() bool, barrier func(context.Context) error) *Gate {
	return &Gate{recovered: recovered, barrier: barrier}
}

// Recover returns nil once the state is new enough to accept a credential.
func (g *Gate) Recover(ctx context.Context) error {
	if g.recovered() {
		return nil
	}
	return g.Sync(ctx)
}

// Sync returns nil once the state is new enough to reject a credential.
func (g *Gate) Sync(ctx context.Context) error {
	g.mu.Lock()
	if g.next == nil {
		// A barrier that already runs may have missed a write that this caller saw acknowledged.
		g.next = &round{done: make(chan struct{})}
		go g.run(context.WithoutCancel(ctx), g.next, g.running)
	}
	r := g.next
	g.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	select {
	case <-r.done:
		return unavailable(r.err)
	case <-ctx.Done():
		return unavailable(ctx.Err())
	}
}

func (g *Gate) run(ctx context.Context, r, previous *round) {
	defer close(r.done)
	if previous != nil {
		<-previous.done
		time.Sleep(syncInterval - time.Since(previous.started))
	}
	g.mu.Lock()
	g.next, g.running = nil, r
	g.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	r.started = time.Now()
	r.err = g.barrier(ctx)
}

// Check applies both rules to a lookup in the local state, which it calls at most twice. Its errors
// match [ErrUnavailable].
func (g *Gate) Check(ctx context.Context, valid func() (bool, error)) (bool, error) {
	if g.recovered() {
		if ok, err := valid(); ok && err == nil {
			return true, nil
		}
	}
	if err := g.Sync(ctx); err != nil {
		return false, err
	}
	ok, err := valid()
	return ok && err == nil, unavailable(err)
}

// unavailable keeps only the text of the cause, so that a wrapped "not found" or a peer's gRPC
// status cannot become the caller's answer.
func unavailable(cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, cause.Error())
}
