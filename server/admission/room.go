package admission

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
)

// Bounds of what callers hold before anybody knows whether their requests are good.
const (
	nodesInFlight  = 128 << 20        // bytes of voters' requests, apart from clients': forwarding goes on when clients are many
	maxReading     = 8                // requests of one connection whose bytes are being taken
	maxWaiting     = 4096             // clients' requests that wait to be read, each with at most one window of bytes; those of voters, apart
	partyWaiting   = maxWaiting / 4   // of them, of one party
	callerWaiting  = 896              // of those, of one caller
	maxNodeStreams = 8                // streams under way of one sandbox node, on all its connections
	readWait       = 10 * time.Second // until a request's turn to be read comes
	bodyTimeout    = 30 * time.Second // until a request has come whole
)

// Room bounds what requests hold of the node's memory: how many bytes are being read or served, and how many requests
// wait for that. A request is read only once its largest possible size has been set aside; until then HTTP/2 holds it back
// with the client. Whoever cannot be admitted in time is told to try again.
type Room struct {
	largest        int64 // bytes that one request may have
	clients, nodes *semaphore.Weighted
	share          int64 // of clients' room that callers of one party may have at most
	waiting        queue // clients' requests
	voters         queue // voters' requests

	mu      sync.Mutex
	streams map[nhi.ID]int      // guarded by mu; of sandbox nodes
	parties map[partyKey]*party // guarded by mu; those with calls under way
}

// queue counts requests that wait for their turn to be read.
type queue chan struct{}

// enter takes a place in all queues, or in none if one of them is full.
func enter(all []queue) bool {
	for i, q := range all {
		select {
		case q <- struct{}{}:
		default:
			leave(all[:i])
			return false
		}
	}
	return true
}

func leave(all []queue) {
	for _, q := range all {
		<-q
	}
}

// party is whoever calls as one tenant, as one member of the cluster, or as nobody that this node knows.
type party struct {
	key     partyKey
	room    *semaphore.Weighted
	waiting queue
	calls   int // guarded by Room.mu
}

// partyKey names a party, or one of its callers.
type partyKey struct {
	id     nhi.ID
	caller string
}

// UnknownParty is everybody whose token no tenant was seen to accept yet: what strangers hold is theirs together.
var UnknownParty nhi.ID

// NewRoom returns room for so many bytes of clients' requests, none of which is larger than largest: the transport refuses those.
func NewRoom(bytes, largest int64) *Room {
	return &Room{
		largest: largest, clients: semaphore.NewWeighted(max(bytes, largest)), nodes: semaphore.NewWeighted(nodesInFlight), share: max(bytes/2, largest),
		waiting: make(queue, maxWaiting), voters: make(queue, maxWaiting), streams: make(map[nhi.ID]int), parties: make(map[partyKey]*party),
	}
}

// Call is what one call holds of a room. It belongs to the goroutine that serves the call.
type Call struct {
	room    *Room
	queues  []queue               // where it waits for its turn
	shares  []*semaphore.Weighted // where its bytes are set aside, from the narrowest to the widest
	parties []*party
	held    int64
}

// Node begins the call of a voter. End is to be called when the call has ended.
func (r *Room) Node() *Call {
	return &Call{room: r, queues: []queue{r.voters}, shares: []*semaphore.Weighted{r.nodes}}
}

// Client begins a call on behalf of a party. End is to be called when the call has ended. Parties are counted by who has calls
// under way, so there are never more than calls.
func (r *Room) Client(id nhi.ID) *Call { return r.Caller(id, "") }

// Caller is like Client. A caller with a name gets half of the party's share, so that it cannot stop
// the party's other callers.
func (r *Room) Caller(id nhi.ID, caller string) *Call {
	c := &Call{room: r, queues: make([]queue, 0, 3), shares: make([]*semaphore.Weighted, 0, 3), parties: make([]*party, 0, 2)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if caller != "" {
		c.join(partyKey{id, caller}, max(r.share/2, 2*r.largest), callerWaiting)
	}
	c.join(partyKey{id, ""}, r.share, partyWaiting)
	c.queues, c.shares = append(c.queues, r.waiting), append(c.shares, r.clients)
	return c
}

// join needs the room's lock.
func (c *Call) join(key partyKey, share int64, waiting int) {
	p := c.room.parties[key]
	if p == nil {
		p = &party{key: key, room: semaphore.NewWeighted(share), waiting: make(queue, waiting)}
		c.room.parties[key] = p
	}
	p.calls++
	c.queues, c.shares, c.parties = append(c.queues, p.waiting), append(c.shares, p.room), append(c.parties, p)
}

// End gives everything back.
func (c *Call) End() {
	if c.held > 0 {
		c.release(c.held)
		c.held = 0
	}
	c.room.mu.Lock()
	defer c.room.mu.Unlock()
	for _, p := range c.parties {
		if p.calls--; p.calls == 0 {
			delete(c.room.parties, p.key)
		}
	}
	c.parties = nil
}

func (c *Call) acquire(ctx context.Context, n int64) error {
	for i, share := range c.shares {
		if err := share.Acquire(ctx, n); err != nil {
			for _, acquired := range c.shares[:i] {
				acquired.Release(n)
			}
			return err
		}
	}
	return nil
}

func (c *Call) release(n int64) {
	for _, share := range c.shares {
		share.Release(n)
	}
}

// Receiver is the stream that a request comes on. RecvMsg ends with the call at the latest.
type Receiver interface {
	RecvMsg(m any) error
}

// Read reads one request of the call: it waits for its turn, on its connection and on the node, and gives up on a body that
// does not come. What the request takes up stays with the call.
func (c *Call) Read(ctx context.Context, conn *Conn, stream Receiver, m any) error {
	if !enter(c.queues) {
		return errCrowded
	}
	wctx, cancel := context.WithTimeout(ctx, readWait)
	err := c.turn(wctx, conn)
	cancel()
	leave(c.queues)
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return errCrowded
	}
	// RecvMsg can be ended only with its call, and the call ends when its handler returns. A body that is late is left to this
	// goroutine, which gives back what was set aside when the stream has ended.
	received := make(chan error, 1)
	late := new(atomic.Bool)
	giveBack := sync.OnceFunc(func() {
		c.release(c.room.largest)
		<-conn.reading
	})
	go func() {
		received <- receive(stream, m)
		if late.Load() {
			giveBack()
		}
	}()
	timer := time.NewTimer(bodyTimeout)
	defer timer.Stop()
	select {
	case err := <-received:
		if p, ok := m.(proto.Message); ok && err == nil {
			size := min(int64(proto.Size(p)), c.room.largest)
			c.held += size
			c.release(c.room.largest - size)
			<-conn.reading
			return nil
		}
		giveBack()
		return err
	case <-timer.C:
		late.Store(true)
		select {
		case <-received: // it has come between the two, and may have looked before late was set
			giveBack()
		default:
		}
		return errSlowBody
	}
}

// receive is RecvMsg, of which a panic ends the call and not the process.
func receive(stream Receiver, m any) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("read request: panic: %v", r)
		}
	}()
	return stream.RecvMsg(m)
}

// turn waits for a place on the connection and for room on the node.
func (c *Call) turn(ctx context.Context, conn *Conn) error {
	select {
	case conn.reading <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := c.acquire(ctx, c.room.largest); err != nil {
		<-conn.reading
		return err
	}
	return nil
}

// OpenStream counts a stream on which a sandbox node sends at its leisure; what ends it is to be called once.
func (r *Room) OpenStream(id nhi.ID) (end func(), err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams[id] >= maxNodeStreams {
		return nil, errManyCalls
	}
	r.streams[id]++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.streams[id]--; r.streams[id] == 0 {
			delete(r.streams, id)
		}
	}, nil
}
