package consensus

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowTermStore delays the next write of the term.
type slowTermStore struct {
	raft.StableStore
	delayNext atomic.Bool
}

func (s *slowTermStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, keyCurrentTerm) && s.delayNext.Swap(false) {
		time.Sleep(100 * time.Millisecond)
	}
	return s.StableStore.SetUint64(key, value)
}

// fastPath keeps the library's heartbeat handler.
type fastPath struct {
	*raft.InmemTransport
	handle func(raft.RPC)
}

func (f *fastPath) SetHeartbeatHandler(handle func(raft.RPC)) { f.handle = handle }

// A follower becomes a candidate just as a heartbeat of term 2 reaches the handler, which then
// stores that term. While that write takes its time, an entry of term 3 arrives.
func TestHazardHeartbeatLowersTheTerm(t *testing.T) {
	for name, want := range map[string]uint64{"library": 2, "ours": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := raft.NewInmemStore()
				if err := errors.Join(store.StoreLogs(stale(5)), store.SetUint64(keyCurrentTerm, 2)); err != nil {
					t.Fatal(err)
				}
				slow := &slowTermStore{StableStore: store}
				var stable raft.StableStore = slow
				terms := newTermGuard(slow)
				if name == "ours" {
					stable = terms
				} else {
					terms.term.Store(2)
				}
				transport := &fastPath{}
				_, transport.InmemTransport = raft.NewInmemTransport("a")
				_, z := raft.NewInmemTransport("z")
				z.Connect("a", transport.InmemTransport)
				cfg := plainConfig("a")
				cfg.HeartbeatTimeout, cfg.LeaderLeaseTimeout = time.Second, time.Second
				r, err := raft.NewRaft(cfg, &plainSM{}, store, stable, raft.NewInmemSnapshotStore(), transport)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = r.Shutdown().Error() }()

				header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("z"), Addr: []byte("z")}
				beat := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: 2}, RespChan: make(chan raft.RPCResponse, 1)}
				appended := make(chan error, 1)
				beside(beat, r, terms, func(rpc raft.RPC) {
					for r.State() != raft.Candidate {
						time.Sleep(10 * time.Millisecond)
					}
					slow.delayNext.Store(true)
					time.AfterFunc(time.Millisecond, func() {
						appended <- z.AppendEntries("a", "a", &raft.AppendEntriesRequest{
							RPCHeader: header, Term: 3, PrevLogEntry: 5, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 6, Term: 3}},
						}, &raft.AppendEntriesResponse{})
					})
					transport.handle(rpc)
				}, func(raft.RPC) {})
				if err := <-appended; err != nil || r.LastIndex() != 6 {
					t.Fatalf("got %v and the last index %d, want entry 6", err, r.LastIndex())
				}
				stored, err := store.GetUint64(keyCurrentTerm)
				if err != nil || stored != want || r.CurrentTerm() != want {
					t.Errorf("got the term %d, and %d in the store (%v), want %d", r.CurrentTerm(), stored, err, want)
				}
			})
		})
	}
}

// The library reports a new term only after it has stored it.
func TestHeartbeatIsQueuedOnceALaterTermIsBeingStored(t *testing.T) {
	terms := newTermGuard(raft.NewInmemStore())
	if err := terms.SetUint64(keyCurrentTerm, 6); err != nil {
		t.Fatal(err)
	}
	queued := false
	beside(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 5}}, &place{raft.Follower, 5}, terms,
		func(raft.RPC) { t.Error("the heartbeat took the fast path") }, func(raft.RPC) { queued = true })
	if !queued {
		t.Error("the heartbeat was not queued")
	}
}
