package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
)

// link is what a network does to what one node sends to another.
type link struct {
	cut       bool
	loss      int           // percent of requests, and of answers
	delay     time.Duration // up to so much, each way
	hold      time.Duration // answers are held so long
	duplicate int           // percent of requests arrive twice
}

// links is the network between the nodes. Its zero value delivers everything at once, but for a little delay.
type links struct {
	mu     sync.Mutex
	random *rand.Rand // guarded by mu
	state  map[[2]string]link
	// forge answers for a follower that hears nothing.
	forge bool
}

// set changes what happens on the way from one node to another.
func (l *links) set(from, to string, change func(*link)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.state[[2]string{from, to}]
	change(&s)
	l.state[[2]string{from, to}] = s
}

// heal takes all faults away.
func (l *links) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.state)
}

// fate draws what becomes of one request.
func (l *links) fate(c consensus.MemCall) (f consensus.MemFate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	there, back := l.state[[2]string{c.From, c.To}], l.state[[2]string{c.To, c.From}]
	delay := func(d time.Duration) time.Duration {
		return time.Duration(l.random.Int64N(int64(d + time.Millisecond)))
	}
	f.Delay, f.ReplyDelay = delay(there.delay), delay(back.delay)+back.hold
	f.Lost = there.cut || l.random.IntN(100) < there.loss
	f.ReplyLost = back.cut || l.random.IntN(100) < back.loss
	if l.random.IntN(100) < there.duplicate {
		f.Again = delay(2 * time.Second)
	}
	f.Forged = l.forge && f.Lost && c.Kind == consensus.MemAppend
	return f
}

// errLost is what a caller gets whose request or answer was lost: it cannot tell which.
var errLost = errors.New("no answer in time")

// call runs do on another node as a request over the network.
func call[T any](ctx context.Context, from *process, to *machine, do func(ctx context.Context, p *process) (T, error)) (out T, err error) {
	var zero T
	f := from.m.w.links.fate(consensus.MemCall{From: from.m.id.String(), To: to.id.String(), Kind: "call"})
	if f.Lost {
		return zero, wait(ctx, 5*time.Second, errLost)
	}
	if err := sleep(ctx, f.Delay); err != nil {
		return zero, err
	}
	p := to.running()
	if p == nil || from.killed.Load() {
		return zero, fmt.Errorf("%w: %s", errDown, to.name)
	}
	out, err = do(ctx, p)
	if f.ReplyLost || p.killed.Load() {
		return zero, wait(ctx, 5*time.Second, errLost)
	}
	if err := sleep(ctx, f.ReplyDelay); err != nil {
		return zero, err
	}
	return out, err
}

// wait returns err after d, or the context's own.
func wait(ctx context.Context, d time.Duration, err error) error {
	return errors.Join(err, sleep(ctx, d))
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leader is the machine that this node takes for the leader, another one than itself.
func (p *process) leader() (*machine, error) {
	id := p.raft.State().Leader.ID
	for _, m := range p.m.w.nodes() {
		if m.id.String() == id && m != p.m {
			return m, nil
		}
	}
	return nil, fmt.Errorf("%w: no leader is known", edge.ErrUnavailable)
}

// Forward passes envelopes to the leader, one hop.
func (p *process) Forward(ctx context.Context, tenant nhi.ID, subs []edge.Submission) ([]edge.Result, error) {
	to, err := p.leader()
	if err != nil {
		return nil, err
	}
	results, err := call(ctx, p, to, func(ctx context.Context, q *process) ([]edge.Result, error) {
		return q.edge.SubmitHere(ctx, tenant, subs)
	})
	if errors.Is(err, errLost) || errors.Is(err, errDown) {
		err = fmt.Errorf("%w: %w", edge.ErrUnavailable, err)
	}
	return results, err
}

// barrier returns when this node's state reflects every write that was acknowledged, by any node, before the call.
func (p *process) barrier(ctx context.Context) error {
	_, err := p.raft.ReadIndex(ctx)
	if !errors.Is(err, consensus.ErrNotLeader) {
		return err
	}
	to, err := p.leader()
	if err != nil {
		return err
	}
	if index, ok := p.raft.AskLeader(ctx); ok {
		return p.raft.WaitApplied(ctx, index)
	}
	self := p.raft.State()
	index, err := call(ctx, p, to, func(ctx context.Context, q *process) (uint64, error) {
		return q.raft.ReadIndexFor(ctx, self.ID, self.Term)
	})
	if err != nil {
		return err
	}
	return p.raft.WaitApplied(ctx, index)
}

// fresh is barrier, unless a bug is planted.
func (p *process) fresh(ctx context.Context) error {
	if lease := p.m.w.opt.Break.ReadLease; lease > 0 {
		if p.raft.Leading() {
			p.lease.Store(time.Now().Add(lease).UnixNano())
		}
		if time.Now().UnixNano() < p.lease.Load() {
			return nil
		}
	}
	return p.barrier(ctx)
}

// peer is another node as the publisher sees it.
type peer struct {
	from *process
	to   *machine
}

func (p *process) peers() []publish.Peer {
	var out []publish.Peer
	for _, m := range p.m.w.nodes() {
		if m != p.m {
			out = append(out, peer{p, m})
		}
	}
	return out
}

// ID is the other node's.
func (p peer) ID() nhi.ID { return p.to.id }

// Exchange hands our cosignature over.
func (p peer) Exchange(ctx context.Context, own publish.Cosignature) (*publish.Cosignature, error) {
	return call(ctx, p.from, p.to, func(_ context.Context, q *process) (*publish.Cosignature, error) {
		theirs, err := q.publisher.Receive(own)
		var e *publish.EquivocationError
		if errors.As(err, &e) {
			q.m.w.found("I3", q.m.name, "node %s signed another root for size %d", e.Node, e.Size)
		}
		return theirs, err
	})
}
