package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

// place is a library that stands somewhere.
type place struct {
	state raft.RaftState
	term  uint64
}

func (p *place) State() raft.RaftState { return p.state }
func (p *place) CurrentTerm() uint64   { return p.term }

// A heartbeat is taken beside the library's queue only by who follows in its term or refuses it, and once more through the queue if that has changed
// meanwhile: a candidate that remembers a leader refuses everybody's pre-vote, for ever.
func TestHeartbeatsThatChangeSomethingAreQueued(t *testing.T) {
	for _, c := range []struct {
		name            string
		at              *place
		then            raft.RaftState // while it is handled
		handled, queued int
	}{
		{"before the library has started", nil, raft.Follower, 0, 1},
		{"a follower in its term", &place{raft.Follower, 5}, raft.Follower, 1, 0},
		{"a follower in an older term", &place{raft.Follower, 4}, raft.Follower, 0, 1},
		{"a follower in a newer term", &place{raft.Follower, 6}, raft.Follower, 1, 0},
		{"a candidate", &place{raft.Candidate, 5}, raft.Candidate, 0, 1},
		{"a leader of an older term", &place{raft.Leader, 4}, raft.Leader, 0, 1},
		{"a leader of a newer term", &place{raft.Leader, 6}, raft.Leader, 1, 0},
		{"a follower that becomes a candidate", &place{raft.Follower, 5}, raft.Candidate, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			handled, queued := 0, 0
			rpc := raft.RPC{Command: &raft.AppendEntriesRequest{Term: 5}, RespChan: make(chan raft.RPCResponse, 1)}
			var self standing
			if c.at != nil {
				self = c.at
			}
			terms := newTermGuard(nil)
			terms.term.Store(5)
			beside(rpc, self, terms, func(raft.RPC) {
				handled++
				c.at.state = c.then
			}, func(q raft.RPC) {
				queued++
				if again := q.RespChan != rpc.RespChan; again != (handled > 0) {
					t.Errorf("queued with an answer of its own: %t, handled before: %d times", again, handled)
				}
			})
			if handled != c.handled || queued != c.queued {
				t.Errorf("handled %d times, queued %d times, want %d and %d", handled, queued, c.handled, c.queued)
			}
		})
	}
}
