package consensus

import (
	"bytes"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// A termGuard is the library's stable store. It keeps the term from going backward.
//
// The library's heartbeat handler runs beside its main loop. If the node becomes a candidate
// meanwhile, the handler stores the heartbeat's term, even if the main loop has moved to a later
// one. So a later term waits for a running handler, and no handler of an earlier term starts after it.
type termGuard struct {
	raft.StableStore
	// term is the highest term that the library has begun to store.
	term atomic.Uint64
	// running has an element while a handler runs. Unlike a mutex, it lets virtual time pass.
	running chan struct{}
}

func newTermGuard(store raft.StableStore) *termGuard {
	return &termGuard{StableStore: store, running: make(chan struct{}, 1)}
}

// SetUint64 stores a value. Only the main loop raises the term.
func (g *termGuard) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, keyCurrentTerm) && value > g.term.Load() {
		g.term.Store(value)
		g.running <- struct{}{}
		<-g.running
	}
	return g.StableStore.SetUint64(key, value)
}

// during calls handle if term is the current one, and stores no later term until handle returns.
func (g *termGuard) during(term uint64, handle func()) (called bool) {
	g.running <- struct{}{}
	defer func() { <-g.running }()
	if g.term.Load() != term {
		return false
	}
	handle()
	return true
}
