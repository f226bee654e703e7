package admission

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/creto-systems/creto/nhi"
)

const largest = 1 << 20

// pending is a stream whose request comes when body is closed, or never.
type pending struct {
	ctx  context.Context
	body chan struct{}
}

func (p *pending) RecvMsg(m any) error {
	select {
	case <-p.body:
		m.(*wrapperspb.BytesValue).Value = make([]byte, 1000)
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// What requests may take up is set aside before they are read; who does not send, or finds no room, is told so in time, and
// everything comes back.
func TestRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRoom(2*largest, largest)
		ctx, end := context.WithCancel(t.Context())
		came := make(chan struct{})
		close(came)
		read := func(party byte, c *Conn, body chan struct{}) error {
			call := r.Client(nhi.ID{party})
			defer call.End()
			return call.Read(t.Context(), c, &pending{ctx, body}, new(wrapperspb.BytesValue))
		}
		good := r.Client(nhi.ID{1})
		if err := good.Read(t.Context(), newConn(nil, nil), &pending{ctx, came}, new(wrapperspb.BytesValue)); err != nil || good.held < 1000 || good.held > 2000 {
			t.Fatalf("read: got %v, %d bytes held, want those of the request", err, good.held)
		}
		good.End()
		// Two that never send hold all room until they are given up on.
		slow := make(chan error)
		for i := range 2 {
			go func() { slow <- read(byte(i), newConn(nil, nil), nil) }()
		}
		synctest.Wait()
		start := time.Now()
		if err := read(2, newConn(nil, nil), came); !errors.Is(err, errCrowded) || time.Since(start) != readWait {
			t.Errorf("without room: got %v after %v, want %v after %v", err, time.Since(start), errCrowded, readWait)
		}
		for range 2 {
			if err := <-slow; !errors.Is(err, errSlowBody) || time.Since(start) != bodyTimeout {
				t.Errorf("late body: got %v after %v, want %v after %v", err, time.Since(start), errSlowBody, bodyTimeout)
			}
		}
		end() // as gRPC does when the handlers have returned
		synctest.Wait()
		if !r.clients.TryAcquire(2 * largest) {
			t.Error("bytes were not given back")
		}

		// One connection reads maxReading requests at a time, however much room there is.
		r = NewRoom(100*largest, largest)
		ctx, end = context.WithCancel(t.Context())
		c := newConn(nil, nil)
		for range maxReading {
			go func() { slow <- read(1, c, nil) }()
		}
		synctest.Wait()
		if err := read(1, c, came); !errors.Is(err, errCrowded) {
			t.Errorf("same connection: got %v, want %v", err, errCrowded)
		}
		if err := read(1, newConn(nil, nil), came); err != nil {
			t.Errorf("another connection: got %v", err)
		}
		end()
		for range maxReading {
			if err := <-slow; !errors.Is(err, context.Canceled) {
				t.Errorf("ended call: got %v", err)
			}
		}

		// Those that wait are bounded too.
		for range maxWaiting {
			r.waiting <- struct{}{}
		}
		if err := read(1, newConn(nil, nil), came); !errors.Is(err, errCrowded) {
			t.Errorf("too many wait: got %v, want %v", err, errCrowded)
		}
	})
}

// One party that sends slowly on every connection holds its share of the room and not more: another party's request is read at
// once, and so is a voter's.
func TestSlowPartyLeavesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRoom(8*largest, largest)
		ctx, end := context.WithCancel(t.Context())
		slow := make(chan error, 64)
		for range 32 {
			call := r.Client(nhi.ID{1})
			go func() {
				defer call.End()
				slow <- call.Read(t.Context(), newConn(nil, nil), &pending{ctx: ctx}, new(wrapperspb.BytesValue))
			}()
		}
		synctest.Wait()
		came := make(chan struct{})
		close(came)
		start := time.Now()
		for i, call := range []*Call{r.Client(nhi.ID{2}), r.Client(nhi.ID{2}), r.Client(nhi.ID{3}), r.Node()} {
			if err := call.Read(t.Context(), newConn(nil, nil), &pending{ctx, came}, new(wrapperspb.BytesValue)); err != nil || time.Since(start) > 0 {
				t.Errorf("request %d of another party: got %v after %v, want it read at once", i, err, time.Since(start))
			}
			call.End()
		}
		for range 32 {
			if err := <-slow; !errors.Is(err, errSlowBody) && !errors.Is(err, errCrowded) {
				t.Errorf("slow request: got %v", err)
			}
		}
		end()
		synctest.Wait()
		if len(r.parties) != 0 || !r.clients.TryAcquire(8*largest) || !r.nodes.TryAcquire(nodesInFlight) {
			t.Errorf("got %d parties, and room that was not given back", len(r.parties))
		}
	})
}

// Callers of one party that open all the calls they can on a few connections leave others their turn: another party, and the voters.
func TestManyCallsLeaveOthersTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRoom(256*largest, 4*largest)
		ctx, end := context.WithCancel(t.Context())
		const conns, streams = 17, 256
		ended := make(chan struct{})
		for range conns {
			c := newConn(nil, nil)
			for range streams {
				go func() {
					call := r.Client(UnknownParty)
					defer call.End()
					_ = call.Read(ctx, c, &pending{ctx: ctx}, new(wrapperspb.BytesValue))
					ended <- struct{}{}
				}()
			}
		}
		synctest.Wait()
		came := make(chan struct{})
		close(came)
		for who, call := range map[string]*Call{"a tenant": r.Client(nhi.ID{2}), "a voter": r.Node()} {
			if err := call.Read(t.Context(), newConn(nil, nil), &pending{ctx, came}, new(wrapperspb.BytesValue)); err != nil {
				t.Errorf("%s beside %d calls of strangers: got %v, want it read", who, conns*streams, err)
			}
			call.End()
		}
		end()
		for range conns * streams {
			<-ended
		}
		synctest.Wait()
		if len(r.parties) != 0 || len(r.waiting) != 0 || len(r.voters) != 0 {
			t.Errorf("got %d parties, %d and %d that wait, want none", len(r.parties), len(r.waiting), len(r.voters))
		}
	})
}

// A sandbox node has so many streams and no more, however many connections it makes.
func TestStreamsOfASandboxNode(t *testing.T) {
	r := NewRoom(largest, largest)
	var ends []func()
	for range maxNodeStreams {
		end, err := r.OpenStream(nhi.ID{1})
		if err != nil {
			t.Fatal(err)
		}
		ends = append(ends, end)
	}
	if _, err := r.OpenStream(nhi.ID{1}); !errors.Is(err, errManyCalls) {
		t.Errorf("one more: got %v, want %v", err, errManyCalls)
	}
	if _, err := r.OpenStream(nhi.ID{2}); err != nil {
		t.Errorf("another node: got %v", err)
	}
	ends[0]()
	if _, err := r.OpenStream(nhi.ID{1}); err != nil {
		t.Errorf("after one has ended: got %v", err)
	}
}

func TestSlowCallerLeavesRoomInItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRoom(16*largest, largest)
		ctx, end := context.WithCancel(t.Context())
		defer end()
		read := func(caller string, body chan struct{}) error {
			call := r.Caller(nhi.ID{1}, caller)
			defer call.End()
			return call.Read(ctx, newConn(nil, nil), &pending{ctx, body}, new(wrapperspb.BytesValue))
		}
		for range 2 * partyWaiting {
			go func() { _ = read("slow", nil) }()
		}
		synctest.Wait()
		came, start := make(chan struct{}), time.Now()
		close(came)
		if err := read("other", came); err != nil || time.Since(start) > 0 {
			t.Errorf("got %v after %v, want the request read at once", err, time.Since(start))
		}
	})
}
