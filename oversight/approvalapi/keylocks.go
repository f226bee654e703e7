package approvalapi

import (
	"context"
	"sync"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

// keyLocks makes a node's requests with one idempotency key take turns. They would otherwise ask for
// the same slot, and all but one would leave a refusal in the log. The zero value is ready to use.
type keyLocks struct {
	mu   sync.Mutex
	held map[agentKey]chan struct{} // each is closed on release
}

type agentKey struct {
	tenant, agent nhi.ID
	key           nhi.Digest
}

func (l *keyLocks) lock(ctx context.Context, key agentKey) (unlock func(), err error) {
	for {
		l.mu.Lock()
		released, busy := l.held[key]
		if !busy {
			if l.held == nil {
				l.held = make(map[agentKey]chan struct{})
			}
			l.held[key] = make(chan struct{})
			l.mu.Unlock()
			return func() { l.unlock(key) }, nil
		}
		l.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

func (l *keyLocks) unlock(key agentKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.held[key])
	delete(l.held, key)
}
