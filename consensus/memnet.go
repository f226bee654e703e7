package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

func keepalive(t *net.TCPConn) {
	_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3})
}

// MemCall is one request between two nodes of a [MemNetwork].
type MemCall struct {
	From, To string
	Kind     MemCallKind
	// Entries is how many log entries the request carries.
	Entries int
}

// MemCallKind is what a request asks for.
type MemCallKind string

// The kinds of requests.
const (
	MemAppend    MemCallKind = "append"
	MemHeartbeat MemCallKind = "heartbeat"
	MemVote      MemCallKind = "vote"
	MemPreVote   MemCallKind = "prevote"
	MemTimeout   MemCallKind = "timeout"  // the request to lead
	MemSnapshot  MemCallKind = "snapshot" // which no node of ours sends
)

// MemFate is what becomes of a request. The zero value is a network without faults.
type MemFate struct {
	// Lost and ReplyLost take the request, or only its answer, away.
	Lost, ReplyLost bool
	// Delay and ReplyDelay hold them on their way. A request may arrive after its sender has given up.
	Delay, ReplyDelay time.Duration
	// Again, when positive, delivers the request a second time so much later; that answer is lost.
	Again time.Duration
	// Forged answers the request with success although it is lost: no network does this, a follower that acknowledges
	// what it has not stored does. Tests use it to see whether they would notice.
	Forged bool
}

// memTimeout is how long a sender waits for an answer unless the network says otherwise.
const memTimeout = 500 * time.Millisecond

// MemNetwork connects nodes of one process without sockets, for tests. A node's address on it is its id.
type MemNetwork struct {
	// Fate, when not nil, decides about every request. It is called from many goroutines, must not block, and is set before
	// the first node joins.
	Fate func(MemCall) MemFate
	// Timeout (500ms) is how long a sender waits for an answer.
	Timeout time.Duration
	// Direct hands heartbeats to the library's handler for them, beside its queue, as its transport over sockets does: a node whose
	// disk hangs then still answers them.
	Direct bool

	// mu guards what follows.
	mu    sync.Mutex
	nodes map[string]*memTransport
	cut   map[string]bool
}

// NewMemNetwork returns a network on which every node reaches every other.
func NewMemNetwork() *MemNetwork {
	return &MemNetwork{nodes: make(map[string]*memTransport), cut: make(map[string]bool)}
}

// join adds or replaces a node.
func (m *MemNetwork) join(id string) *memTransport {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := &memTransport{id: id, network: m, inbox: make(chan raft.RPC), closed: make(chan struct{})}
	m.nodes[id] = t
	return t
}

// Isolate cuts a node off from all others, or brings it back.
func (m *MemNetwork) Isolate(id string, off bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut[id] = off
}

// Unplug takes a node's connection away for good, as the end of its process does. What it has sent is still delivered; a node that is
// opened under this id has another connection.
func (m *MemNetwork) Unplug(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.nodes[id]; t != nil {
		_ = t.Close() // closes a channel
		delete(m.nodes, id)
	}
}

// route returns the node at an address if one reaches the other now.
func (m *MemNetwork) route(from, to string) (*memTransport, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.nodes[to]
	if t == nil || m.cut[from] || m.cut[to] {
		return nil, fmt.Errorf("failed to connect to peer: %s", to)
	}
	return t, nil
}

// memTransport is one node's end of a MemNetwork.
type memTransport struct {
	id        string
	network   *MemNetwork
	inbox     chan raft.RPC
	closed    chan struct{}
	closeOnce sync.Once

	// mu guards heartbeat.
	mu        sync.Mutex
	heartbeat func(raft.RPC)
}

var _ rawTransport = (*memTransport)(nil)

var (
	errMemTimeout = errors.New("no answer in time")
	errMemClosed  = errors.New("peer is closed")
)

func (t *memTransport) Consumer() <-chan raft.RPC     { return t.inbox }
func (t *memTransport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.id) }

func (t *memTransport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (t *memTransport) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }

func (t *memTransport) SetHeartbeatHandler(fn func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = fn
}

func (t *memTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return nil
}

func (t *memTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// InstallSnapshot delivers the request without its data: refusing it is the receiver's task.
func (t *memTransport) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	sent := *args
	return memCall(t, MemCall{From: t.id, To: string(to), Kind: MemSnapshot}, &sent, resp, nil)
}

// isHeartbeat is what the library's own transport takes for one.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.Term != 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

func (t *memTransport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	// What arrives, perhaps twice and later, is what was sent.
	sent := *args
	sent.Entries = make([]*raft.Log, len(args.Entries))
	for i, l := range args.Entries {
		entry := *l
		sent.Entries[i] = &entry
	}
	c := MemCall{From: t.id, To: string(to), Kind: MemAppend, Entries: len(args.Entries)}
	if isHeartbeat(args) {
		c.Kind = MemHeartbeat
	}
	forged := &raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, LastLog: args.PrevLogEntry + uint64(len(args.Entries)), Success: true}
	return memCall(t, c, &sent, resp, forged)
}

func (t *memTransport) RequestVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	sent := *args
	return memCall(t, MemCall{From: t.id, To: string(to), Kind: MemVote}, &sent, resp, nil)
}

func (t *memTransport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	sent := *args
	return memCall(t, MemCall{From: t.id, To: string(to), Kind: MemPreVote}, &sent, resp, nil)
}

func (t *memTransport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	sent := *args
	return memCall(t, MemCall{From: t.id, To: string(to), Kind: MemTimeout}, &sent, resp, nil)
}

// memAnswer is what came back, or not.
type memAnswer struct {
	resp any
	err  error
}

// memCall sends a request and waits for its answer. Whatever is still on its way then goes on, for ten timeouts at most.
func memCall[R any](t *memTransport, c MemCall, args any, resp, forged *R) error {
	timeout := t.network.Timeout
	if timeout == 0 {
		timeout = memTimeout
	}
	var fate MemFate
	if t.network.Fate != nil {
		fate = t.network.Fate(c)
	}
	if fate.Forged && forged != nil {
		*resp = *forged
		return nil
	}
	select {
	case <-t.closed:
		return errMemClosed
	default:
	}
	answer := make(chan memAnswer, 1)
	if !fate.Lost {
		if _, err := t.network.route(t.id, c.To); err != nil {
			return err
		}
		go func() {
			a := t.deliver(c, args, fate.Delay, 10*timeout)
			if !t.pause(fate.ReplyDelay) {
				return
			}
			if _, err := t.network.route(c.To, t.id); err == nil && !fate.ReplyLost {
				answer <- a
			}
		}()
		if fate.Again > 0 {
			go t.deliver(c, args, fate.Delay+fate.Again, 10*timeout)
		}
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case a := <-answer:
		if a.err != nil {
			return a.err
		}
		*resp = *a.resp.(*R)
		return nil
	case <-timer.C:
		return errMemTimeout
	case <-t.closed:
		return errMemClosed
	}
}

// pause waits, and reports whether the sender still runs.
func (t *memTransport) pause(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-t.closed:
		return false
	}
}

// deliver hands a request to the node that has the address when it arrives. A request that is on its way survives its sender.
func (t *memTransport) deliver(c MemCall, args any, delay, patience time.Duration) memAnswer {
	if delay > 0 {
		time.Sleep(delay)
	}
	to, err := t.network.route(t.id, c.To)
	if err != nil {
		return memAnswer{err: err}
	}
	back := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: args, RespChan: back}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	to.mu.Lock()
	heartbeat := to.heartbeat
	to.mu.Unlock()
	if c.Kind == MemHeartbeat && t.network.Direct && heartbeat != nil {
		heartbeat(rpc)
	} else {
		select {
		case to.inbox <- rpc:
		case <-to.closed:
			return memAnswer{err: errMemClosed}
		case <-timer.C:
			return memAnswer{err: errMemTimeout}
		}
	}
	select {
	case r := <-back:
		return memAnswer{r.Response, r.Error}
	case <-to.closed:
		return memAnswer{err: errMemClosed}
	case <-timer.C:
		return memAnswer{err: errMemTimeout}
	}
}
