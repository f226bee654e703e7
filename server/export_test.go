package server

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// stuck is the stream of a client that does not read.
type stuck struct {
	grpc.ServerStream
	ctx     context.Context
	reached atomic.Bool // Send was called
}

func (s *stuck) Context() context.Context { return s.ctx }
func (s *stuck) Send(*cretov1.ExportChunk) error {
	s.reached.Store(true)
	<-s.ctx.Done()
	return s.ctx.Err()
}

// counted counts what is sent.
type counted struct {
	stuck
	bytes       int
	done, total uint64
	backwards   bool
}

func (c *counted) Send(m *cretov1.ExportChunk) error {
	c.bytes += len(m.GetData())
	c.backwards = c.backwards || m.GetDone() < c.done || m.GetDone() > m.GetTotal() || c.total != 0 && m.GetTotal() != c.total
	c.done, c.total = m.GetDone(), m.GetTotal()
	return nil
}

// A reader that stands still holds the state that its export is made from for a bounded time.
func TestSlowExport(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	var last uint64
	req := &cretov1.SubmitRequest{Tenant: c.Tenant[:]}
	for range 200 {
		req.Envelopes = append(req.Envelopes, c.sign(key, c.usage(service, 1)))
	}
	resp, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range resp.GetResults() {
		last = max(last, r.GetIndex())
	}
	s := c.Servers()[0]
	if err := s.waitPublished(t.Context(), c.Tenant, last); err != nil {
		t.Fatal(err)
	}
	open := func() *export {
		snap, at, err := readAnchored(s.ledger, s.anchor)
		if err != nil {
			t.Fatal(err)
		}
		e, err := s.openExport(snap, at, &cretov1.ExportRequest{Tenant: c.Tenant[:], WithPayloads: true})
		if err != nil {
			t.Fatal(err)
		}
		e.chunk = 8 << 10
		return e
	}
	whole := &counted{}
	if err := open().send(whole, time.Minute); err != nil || whole.bytes < 64<<10 {
		t.Fatalf("export: got %d bytes, %v, want more than 64 KiB", whole.bytes, err)
	}
	if whole.backwards || whole.done != whole.total || whole.total < 200 {
		t.Errorf("progress: got %d of %d leaves at the end, backwards: %t, want all of more than 200", whole.done, whole.total, whole.backwards)
	}
	// On a busy machine, a short limit can end the export before it sends anything.
	for limit, blocked := 50*time.Millisecond, false; !blocked; limit *= 2 {
		ctx, cancel := context.WithCancel(t.Context())
		client, e, done, closed := &stuck{ctx: ctx}, open(), make(chan error, 1), make(chan struct{})
		e.close = func() error {
			defer close(closed)
			return e.snap.Close()
		}
		go func() { done <- e.send(client, limit) }()
		// The state is closed while the client still reads nothing.
		<-closed
		blocked = client.reached.Load()
		cancel()
		if err := <-done; !errors.Is(err, errSlowExport) {
			t.Fatalf("got %v, want %v", err, errSlowExport)
		}
	}
	// Over the wire, too, and a client that goes away ends its export.
	stream, err := cretov1.NewLedgerServiceClient(cc).Export(t.Context(), &cretov1.ExportRequest{Tenant: c.Tenant[:], WithPayloads: true})
	if err != nil {
		t.Fatal(err)
	}
	var got counted
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		_ = got.Send(m) // it never fails
	}
	// The heads are newer ones, with proofs of another length.
	if got.done != whole.done || got.bytes < 64<<10 {
		t.Errorf("over gRPC: got %d leaves in %d bytes, want %d in more than 64 KiB", got.done, got.bytes, whole.done)
	}
}
