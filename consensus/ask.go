package consensus

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// askMark, as the previous entry of a request of a past term, makes it a follower's request for a read
	// index. Leaders of release 0.7 refuse it as any other of that term.
	askMark = math.MaxUint64
	// maxAsks is how many requests can be under way, so that a read seldom waits for an earlier round trip.
	maxAsks = 3
	// askPause is for how many heartbeats a follower sends no request after one has failed.
	askPause = 10
)

var errNoIndex = errors.New("the leader gave no read index")

// An answerFunc is ReadIndexFor with the leader's preparation and time limit.
type answerFunc func(member string, term uint64) (index uint64, ok bool)

// asks are a follower's requests for a read index. Each serves the readers that arrived before it was sent.
type asks struct {
	// answer is set once this node, as the leader, answers such requests.
	answer atomic.Pointer[answerFunc]

	start sync.Once // of the goroutines that send them
	wake  chan struct{}

	mu     sync.Mutex // guards the rest
	next   *round
	resume time.Time
}

// ServeReadIndexes makes this node answer [Node.AskLeader] whenever it leads, until ctx ends. It calls
// prepare before each answer.
func (n *Node) ServeReadIndexes(ctx context.Context, prepare func(context.Context)) {
	n.trans.asks.answer.Store(new(answerFunc(func(member string, term uint64) (uint64, bool) {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.Heartbeat/2) // the follower has then given up
		defer cancel()
		prepare(ctx)
		index, err := n.ReadIndexFor(ctx, member, term)
		return index, err == nil && ctx.Err() == nil
	})))
}

// AskLeader has the leader call [Node.ReadIndexFor] for this node, over the Raft transport. If it
// reports false, the caller must ask the leader in another way. That takes at most half a heartbeat.
func (n *Node) AskLeader(ctx context.Context) (index uint64, ok bool) {
	a := &n.trans.asks
	a.start.Do(func() {
		a.wake = make(chan struct{}, 1)
		for range maxAsks {
			go n.trans.sendAsks()
		}
	})
	r := a.join()
	if r == nil {
		return 0, false
	}
	patience := time.NewTimer(n.cfg.Heartbeat / 2)
	defer patience.Stop()
	select {
	case <-r.done:
		if r.err == nil {
			return r.index, true
		}
	case <-patience.C:
	case <-n.closed:
	case <-ctx.Done():
		return 0, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.resume = time.Now().Add(askPause * n.cfg.Heartbeat)
	return 0, false
}

// join returns the next round, or nil during a pause.
func (a *asks) join() *round {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().Before(a.resume) {
		return nil
	}
	if a.next == nil {
		a.next = &round{done: make(chan struct{})}
		poke(a.wake)
	}
	return a.next
}

// take closes the next round to new readers, and returns it or nil.
func (a *asks) take() (r *round) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, a.next = a.next, nil
	return r
}

// sendAsks runs until the node is closed, because a new goroutine would grow its stack for each request.
func (t *transport) sendAsks() {
	for {
		select {
		case <-t.asks.wake:
		case <-t.n.closed:
			return
		}
		if r := t.asks.take(); r != nil {
			r.finish(t.ask())
		}
	}
}

// ask reads the term after the round's readers have arrived, as ReadIndexFor requires.
func (t *transport) ask() (uint64, error) {
	addr, id := t.n.raft.LeaderWithID()
	if id == "" || string(id) == t.n.cfg.NodeID || t.alive() != nil {
		return 0, errNoIndex
	}
	req := &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: pastTerm, PrevLogEntry: askMark, PrevLogTerm: t.n.Term()}
	var resp raft.AppendEntriesResponse
	if err := t.rawTransport.AppendEntries(id, t.target(id, addr), req, &resp); err != nil || !resp.Success {
		return 0, errors.Join(errNoIndex, err)
	}
	return resp.LastLog, nil
}

func isAsk(req *raft.AppendEntriesRequest) bool {
	return req.Term == pastTerm && req.PrevLogEntry == askMark
}

// answerAsk refuses a node that is not a member, which would wait for the index in vain.
func (t *transport) answerAsk(req *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	resp := new(raft.AppendEntriesResponse)
	if answer := t.asks.answer.Load(); answer != nil {
		if _, isMember := t.n.server(string(req.ID)); isMember {
			resp.LastLog, resp.Success = (*answer)(string(req.ID), req.PrevLogTerm)
		}
	}
	return resp
}
