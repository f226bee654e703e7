package consensus

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"
)

// Whoever writes while the leadership is handed over learns what became of it: it is committed, or was not proposed.
func TestHandOverLeavesNothingUnsure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, func(cfg *Config) {
			cfg.Network.Fate = func(MemCall) MemFate { return MemFate{Delay: time.Millisecond, ReplyDelay: time.Millisecond} }
		})
		defer c.stopAll()
		l := c.leader()
		var clients sync.WaitGroup
		for i := range 16 {
			clients.Go(func() {
				for {
					switch _, _, err := l.node.Propose(t.Context(), fmt.Appendf(nil, "of client %d", i)); {
					case errors.Is(err, ErrNotLeader):
						return
					case err != nil:
						t.Errorf("propose: %v", err)
						return
					}
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		if err := l.node.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		clients.Wait()
		c.agree(c.propose(c.leader(l.id), "after"))
	})
}

// A leader that cannot hand over says so in time and takes proposals again.
func TestHandOverToNobody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, nil)
		defer c.stopAll()
		l := c.leader()
		if err := l.node.TransferLeadership(t.Context()); !errors.Is(err, errNoSuccessor) {
			t.Errorf("got %v, want %v", err, errNoSuccessor)
		}
		c.propose(l, "goes on")
	})
}
