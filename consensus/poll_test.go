package consensus

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pollTransport shows the answers to polls to a test before the leader gets them.
type pollTransport struct {
	rawTransport
	answered func(*raft.AppendEntriesResponse)
}

func (p *pollTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := p.rawTransport.AppendEntries(id, addr, args, resp)
	if err == nil && args.Term == pastTerm {
		p.answered(resp)
	}
	return err
}

func onPolls(answered func(*raft.AppendEntriesResponse)) func(*Config) {
	return func(cfg *Config) {
		cfg.wrapTransport = func(inner rawTransport) rawTransport { return &pollTransport{inner, answered} }
	}
}

// Reads write nothing while a majority answers, and are refused without one.
func TestPollNeedsAMajorityAndNoEntry(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 5, nil, nil)
		defer c.stopAll()
		l := c.leader()
		time.Sleep(time.Second) // the ticks of a new leader are over
		last := c.propose(l, "before")
		c.agree(last)
		gone := 0
		for id := range c.members {
			if id == l.id || gone == 3 {
				continue
			}
			if index, err := l.node.ReadIndex(t.Context()); err != nil || index != last {
				t.Errorf("%d of 5 voters gone: got index %d, %v, want %d", gone, index, err, last)
			}
			c.net.Isolate(id, true)
			gone++
		}
		if index, err := l.node.ReadIndex(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("3 of 5 voters gone: got index %d, %v, want ErrNotLeader", index, err)
		}
	})
}

// Voters that have gone on to another term confirm nothing: an entry decides.
func TestPollCountsOnlyItsTerm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, onPolls(func(r *raft.AppendEntriesResponse) { r.Term++ }))
		defer c.stopAll()
		l := c.leader()
		time.Sleep(time.Second)
		last := c.propose(l, "before")
		if index, err := l.node.ReadIndex(t.Context()); err != nil || index != last+1 {
			t.Errorf("got index %d, %v, want that of a tick, %d", index, err, last+1)
		}
	})
}

// What voters said before a read arrived answers the read that asked them, and not this one.
func TestPollAnswersNoLaterRead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var held atomic.Int32
		free := make(chan struct{})
		c := newCluster(t, 3, nil, onPolls(func(*raft.AppendEntriesResponse) {
			held.Add(1)
			<-free
		}))
		defer c.stopAll()
		l := c.leader()
		c.agree(c.propose(l, "before"))
		read := func() <-chan error {
			done := make(chan error, 1)
			go func() {
				_, err := l.node.ReadIndex(t.Context())
				done <- err
			}()
			synctest.Wait()
			return done
		}
		first := read()
		if held.Load() != 2 {
			t.Errorf("got %d answers on their way, want 2", held.Load())
		}
		c.net.Isolate(l.id, true)
		second := read()
		close(free)
		if err := <-first; err != nil {
			t.Errorf("the read that asked: %v", err)
		}
		if err := <-second; !errors.Is(err, ErrNotLeader) {
			t.Errorf("the read after it: got %v, want ErrNotLeader", err)
		}
	})
}

// slowSM applies nothing while it has a gate.
type slowSM struct {
	StateMachine
	gate *atomic.Pointer[chan struct{}]
}

func (s slowSM) Apply(entries []Entry) ([]any, error) {
	if gate := s.gate.Load(); gate != nil {
		<-*gate
	}
	return s.StateMachine.Apply(entries)
}

// What is committed may have been read from a follower, so a leader that has not applied it yet waits.
func TestReadWaitsForWhatIsCommitted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var gate atomic.Pointer[chan struct{}]
		c := newCluster(t, 3, nil, func(cfg *Config) { cfg.StateMachine = slowSM{cfg.StateMachine, &gate} })
		defer c.stopAll()
		l := c.leader()
		open := make(chan struct{})
		gate.Store(&open)
		l.node.ProposeAsync([]byte("committed"))
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { close(open) })
		if _, err := l.node.ReadIndex(t.Context()); err != nil || len(l.sm.data()) != 1 {
			t.Errorf("got %v with %q applied, want the command", err, l.sm.data())
		}
	})
}

// Members without a vote elect nobody, so their terms say nothing.
func TestPollAsksVotersOnly(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, nil)
		defer c.stopAll()
		l := c.leader()
		voters := l.node.servers()
		for _, id := range []string{"x", "y"} {
			m := c.prepare(id, nil)
			m.cfg.Join = true
			c.start(id)
			if err := l.node.AddNonvoter(t.Context(), id, c.addrOf(m)); err != nil {
				t.Fatal(err)
			}
		}
		c.agree(c.propose(l, "before"))
		for _, s := range voters {
			c.net.Isolate(s.ID, s.ID != l.id)
		}
		if index, err := l.node.ReadIndex(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("got index %d, %v, want ErrNotLeader", index, err)
		}
	})
}

// barrenTransport delivers no entries while it is told so, and everything else.
type barrenTransport struct {
	rawTransport
	on *atomic.Bool
}

func (b barrenTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if b.on.Load() && !isHeartbeat(args) {
		return errMemTimeout
	}
	return b.rawTransport.AppendEntries(id, addr, args, resp)
}

// A new leader has a majority in its term before it knows what its predecessor has acknowledged.
func TestPollWaitsForAnEntryOfItsTerm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var barren atomic.Bool
		c := newCluster(t, 3, nil, func(cfg *Config) {
			cfg.wrapTransport = func(inner rawTransport) rawTransport { return barrenTransport{inner, &barren} }
		})
		defer c.stopAll()
		old := c.leader()
		acknowledged := c.propose(old, "acknowledged")
		barren.Store(true)
		c.net.Isolate(old.id, true)
		var next *member
		c.eventually("a successor", func() bool {
			for _, m := range c.members {
				if m != old && m.node.raft.State() == raft.Leader {
					next = m
				}
			}
			return next != nil
		})
		voters := make(electorate)
		defer voters.keep(nil)
		if index, ok := next.node.poll(t.Context(), voters); ok {
			t.Errorf("got index %d before any entry of the term is committed; %d was acknowledged", index, acknowledged)
		}
		barren.Store(false)
		c.leader(old.id)
	})
}
