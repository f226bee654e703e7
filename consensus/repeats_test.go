package consensus

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A follower is told what it knows ten times in a heartbeat timeout, and a new commit index at once.
func TestIdleLeaderRepeatsLittle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var notices atomic.Int64
		c := newCluster(t, 3, nil, func(cfg *Config) {
			cfg.Heartbeat, cfg.Election, cfg.LeaderLease = time.Second, time.Second, time.Second
			cfg.Network.Fate = func(call MemCall) MemFate {
				if call.Kind == MemAppend && call.Entries == 0 {
					notices.Add(1)
				}
				return MemFate{}
			}
		})
		defer c.stopAll()
		l := c.leader()
		c.agree(c.propose(l, "first"))
		notices.Store(0)
		time.Sleep(time.Second)
		if got := notices.Load(); got < 10 || got > 22 {
			t.Errorf("got %d requests without entries in an idle second, want 5 to 10 for each of two followers", got)
		}

		index := c.propose(l, "news")
		synctest.Wait()
		for id, m := range c.members {
			if got := m.node.State().AppliedIndex; got != index {
				t.Errorf("%s: got entry %d applied, want %d", id, got, index)
			}
		}

		c.net.Isolate(l.id, true)
		time.Sleep(l.node.cfg.LeaderLease + 2*maxQuiet)
		if l.node.Leading() {
			t.Error("a leader that nobody answers leads beyond its lease")
		}
	})
}
