package consensus

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestAskLeaderSeesAcknowledgedWrites(t *testing.T) {
	for _, voters := range []int{3, 5} {
		inVirtualTime(t, func(t *testing.T) {
			c := newCluster(t, voters, nil, nil)
			defer c.stopAll()
			l := c.leader()
			f := anyFollower(c, l)
			c.agree(c.propose(l, "first"))
			var asked atomic.Int64
			l.node.ServeReadIndexes(t.Context(), func(context.Context) {
				asked.Add(1)
				time.Sleep(time.Millisecond)
			})
			const readers = 50
			for range 5 {
				last := c.propose(l, "next")
				asked.Store(0)
				var all sync.WaitGroup
				for range readers {
					all.Go(func() {
						if index, ok := f.node.AskLeader(t.Context()); !ok || index < last {
							t.Errorf("%d voters: got index %d, %t, want at least %d", voters, index, ok, last)
						}
					})
				}
				all.Wait()
				if n := asked.Load(); n < 1 || n > maxAsks+1 {
					t.Errorf("%d voters: %d readers sent %d requests, want at most %d", voters, readers, n, maxAsks+1)
				}
			}
		})
	}
}

func TestAskLeaderGivesUpAndPauses(t *testing.T) {
	for name, prepare := range map[string]func(context.Context){"not served": nil, "slow": func(ctx context.Context) { <-ctx.Done() }} {
		inVirtualTime(t, func(t *testing.T) {
			c := newCluster(t, 3, nil, nil)
			defer c.stopAll()
			l := c.leader()
			f := anyFollower(c, l)
			c.agree(c.propose(l, "first"))
			if prepare != nil {
				l.node.ServeReadIndexes(t.Context(), prepare)
			}
			start, heartbeat := time.Now(), f.node.cfg.Heartbeat
			if _, ok := f.node.AskLeader(t.Context()); ok || time.Since(start) > heartbeat/2 {
				t.Errorf("%s: got %t after %s, want no index within half a heartbeat", name, ok, time.Since(start))
			}
			l.node.ServeReadIndexes(t.Context(), func(context.Context) {})
			if _, ok := f.node.AskLeader(t.Context()); ok {
				t.Errorf("%s: got an index during the pause", name)
			}
			time.Sleep(askPause * heartbeat)
			if _, ok := f.node.AskLeader(t.Context()); !ok {
				t.Errorf("%s: got no index after the pause", name)
			}
		})
	}
}
