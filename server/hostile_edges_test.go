package server

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// heapWatch follows how large this process's heap gets.
type heapWatch struct {
	base, peak uint64
	stop       chan struct{}
	done       chan struct{}
}

func watchHeap() *heapWatch {
	w := &heapWatch{stop: make(chan struct{}), done: make(chan struct{})}
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	w.base, w.peak = m.HeapInuse, m.HeapInuse
	go func() {
		defer close(w.done)
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-tick.C:
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				w.peak = max(w.peak, m.HeapInuse)
			}
		}
	}()
	return w
}

// grew ends the watch and says by how many bytes the heap was larger than before, at most.
func (w *heapWatch) grew() uint64 {
	close(w.stop)
	<-w.done
	return w.peak - w.base
}

// listeners are the addresses of a node that strangers can reach.
func (s *Server) strangersReach() map[string]string {
	return map[string]string{"peer": s.PeerAddr(), "grpc": s.addresses.GRPC, "read": s.addresses.Read, "metrics": s.addresses.Metrics}
}

// Strangers who send a byte now and then to every listener are cut off, ten thousand connections that say nothing close one another,
// requests larger than allowed are refused: memory stays bounded, and the tenant's events are acknowledged all the while.
func TestFault17HostileConnections(t *testing.T) {
	lane.Volume(t)
	const (
		slow     = 100 // connections to each listener
		idle     = 10_000
		maxGrown = 512 << 20
	)
	c := startDev(t, DevConfig{Nodes: 1})
	s := c.Servers()[0]
	src, err := spiffe.OpenSource(time.Now, "dev.creto.internal", c.AdminSVID)
	if err != nil {
		t.Fatal(err)
	}
	heap := watchHeap()
	tr := c.startTraffic(src, 0)
	tr.more(5, 0)

	// Slow: a TLS hello, or an HTTP request, one byte after the other.
	start := time.Now()
	var cut, open atomic.Int64
	var group sync.WaitGroup
	ctx, stop := context.WithTimeout(t.Context(), 60*time.Second)
	defer stop()
	for name, addr := range s.strangersReach() {
		for range slow {
			open.Add(1)
			group.Go(func() {
				conn, err := net.Dial("tcp", addr)
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
				defer conn.Close()
				// The first bytes of a TLS record that announces more than ever comes, or of a request line without an end.
				hello := append([]byte{0x16, 3, 1, 0x40, 0}, make([]byte, 4096)...)
				if name == "read" || name == "metrics" {
					hello = []byte("GET /" + strings.Repeat("a", 4096))
				}
				gone := make(chan struct{})
				go func() {
					defer close(gone)
					_, _ = io.Copy(io.Discard, conn)
				}()
				tick := time.NewTicker(200 * time.Millisecond)
				defer tick.Stop()
				for _, b := range hello {
					select {
					case <-gone:
						cut.Add(1)
						return
					case <-ctx.Done():
						return
					case <-tick.C:
						if _, err := conn.Write([]byte{b}); err != nil {
							cut.Add(1)
							return
						}
					}
				}
			})
		}
	}
	group.Wait()
	if cut.Load() != open.Load() {
		t.Errorf("got %d of %d slow connections cut off within %v, want all", cut.Load(), open.Load(), time.Since(start))
	}
	t.Logf("%d slow connections to %d listeners were cut off within %v", cut.Load(), len(s.strangersReach()), time.Since(start))
	tr.more(5, 0)

	// Idle: far more than the listener keeps.
	var conns []net.Conn
	for range idle {
		conn, err := net.Dial("tcp", s.addresses.GRPC)
		if err != nil {
			t.Fatalf("connection %d: %v", len(conns), err)
		}
		conns = append(conns, conn)
	}
	tr.more(5, 0)
	limit := s.cfg.Limits.Connections
	closed := 0
	for _, conn := range conns[:idle-limit] {
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
		if _, err := conn.Read(make([]byte, 1)); err != nil && !isTimeout(err) {
			closed++
		}
	}
	if closed != idle-limit {
		t.Errorf("got %d of the oldest %d idle connections closed, want all: %d are kept", closed, idle-limit, limit)
	}
	fresh := c.dial(0, c.ReadToken, false)
	if err := second(cretov1.NewIdentityServiceClient(fresh).GetTenant(t.Context(), &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})); err != nil {
		t.Errorf("a new client beside idle connections: %v", err)
	}
	for _, conn := range conns {
		_ = conn.Close()
	}

	// Giant.
	big := &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{{Payloads: [][]byte{make([]byte, maxMessage)}, KeyId: make([]byte, 32), Signature: make([]byte, 64)}}}
	events := cretov1.NewEventServiceClient(fresh)
	for range 20 {
		if err := second(events.Submit(t.Context(), big, grpc.MaxCallSendMsgSize(64<<20))); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a request of %d bytes: got %v, want it refused as too large", maxMessage, err)
			break
		}
	}
	wide := &cretov1.ListEventsRequest{Tenant: c.Tenant[:], Cursor: strings.Repeat("x", maxSmallMessage)}
	if err := second(events.ListEvents(t.Context(), wide)); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a large request to a small method: got %v, want invalid", err)
	}
	long := metadata.AppendToOutgoingContext(t.Context(), "x-long", strings.Repeat("y", 2*maxHeaderList))
	if err := second(events.ListEvents(long, &cretov1.ListEventsRequest{Tenant: c.Tenant[:]})); err == nil {
		t.Error("a header of 32 KiB was taken")
	}
	tr.more(5, 0)
	tr.check()
	if len(tr.failed) > 0 {
		t.Errorf("got %d of %d events without acknowledgement, want none: %v", len(tr.failed), len(tr.indices), errors.Join(tr.failed[:min(3, len(tr.failed))]...))
	}
	if got := heap.grew(); got > maxGrown {
		t.Errorf("the heap of node and clients grew by %d MiB, want at most %d", got>>20, maxGrown>>20)
	} else {
		t.Logf("the heap of node and clients grew by %d MiB; %d events acknowledged", got>>20, len(tr.indices))
	}
}

// Ten calls at once on every node, of more events each than a node takes before it knows how fast it is: what is admitted is acknowledged
// and is in every log, leaf by leaf; what is not is refused with a delay, and memory stays below its limit. The rest
// of the scenario, which is about time, is a part of the bench.
func TestRaft35Overload(t *testing.T) {
	lane.Volume(t)
	defer debug.SetGCPercent(debug.SetGCPercent(25)) // the gate's GOGC would count mostly garbage
	const (
		requestBytes = 16 << 20 // of every node: room for three requests being read
		senders      = 30
		maxGrown     = 400 << 20
	)
	c := startDev(t, DevConfig{Nodes: 3, configure: func(_ int, cfg *datadir.Config) {
		cfg.Limits.RequestBytes = requestBytes
		// A machine that is busy with something else is no overload of this cluster.
		cfg.Raft.Heartbeat, cfg.Raft.Election, cfg.Raft.LeaderLease = 3*time.Second, 3*time.Second, 3*time.Second
	}})
	src, err := spiffe.OpenSource(time.Now, "dev.creto.internal", c.AdminSVID)
	if err != nil {
		t.Fatal(err)
	}
	term := c.Servers()[0].raft.State().Term
	service, key := c.register(c.dial(0, c.ReadToken, false), registry.Service)
	// What is sent is signed before anything is sent, so that all come at once however busy the machine is.
	clients, requests := make([]cretov1.EventServiceClient, senders), make([]*cretov1.SubmitRequest, senders)
	for i := range senders {
		clients[i], requests[i] = cretov1.NewEventServiceClient(c.dialAs(i%3, src, c.ReadToken, false)), c.megabyte(key, service)
	}
	heap := watchHeap()
	var mu sync.Mutex
	acked, calls, refused, late, lost := make(map[uint64]nhi.Digest), 0, 0, 0, 0
	var group sync.WaitGroup
	for i, client := range clients {
		group.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
			defer cancel()
			resp, err := client.Submit(ctx, requests[i])
			mu.Lock()
			defer mu.Unlock()
			switch code := status.Code(err); {
			case err == nil:
				calls++
				for _, r := range resp.GetResults() {
					if !sequenced(r) {
						lost++
						continue
					}
					if _, twice := acked[r.GetIndex()]; twice {
						t.Errorf("index %d was acknowledged twice", r.GetIndex())
					}
					acked[r.GetIndex()] = nhi.Digest(r.GetLeafHash())
				}
			case code == codes.ResourceExhausted:
				refused++
				if !slices.ContainsFunc(status.Convert(err).Details(), func(d any) bool {
					delay, ok := d.(*errdetails.RetryInfo)
					return ok && delay.GetRetryDelay().AsDuration() > 0
				}) {
					t.Errorf("refused without a delay: %v", err)
				}
			case code == codes.Unavailable || code == codes.DeadlineExceeded:
				late++ // it may have taken effect and was not acknowledged
			default:
				t.Errorf("submit: %v", err)
			}
		})
	}
	group.Wait()
	grown := heap.grew()
	// Whether a machine that runs other tests too gets by without an election is for the bench to say; one turns away what was taken.
	elected := c.Servers()[0].raft.State().Term != term
	if elected {
		t.Log("somebody was elected")
	}
	if len(acked) == 0 && !elected {
		t.Fatal("nothing was admitted")
	}
	if refused == 0 {
		t.Error("nobody was refused")
	}
	c.holds(acked)
	if lost > 0 && !elected {
		t.Errorf("%d calls were taken, and %d of their events turned away after all, want none: who is not served is refused before", calls, lost)
	}
	if grown > maxGrown {
		t.Errorf("the heap of three nodes and %d senders grew by %d MiB, want at most %d", senders, grown>>20, maxGrown>>20)
	}
	t.Logf("%d calls of 1 MiB admitted (%d events), %d refused, %d without an answer; heap of three nodes and the senders +%d MiB",
		calls, len(acked), refused, late, grown>>20)
}

// megabyte is a submission of a megabyte: signed batches of events.
func (c *cluster) megabyte(key nhi.Signer, service nhi.ID) *cretov1.SubmitRequest {
	req := &cretov1.SubmitRequest{Tenant: c.Tenant[:]}
	for size := 0; size < 1<<20; {
		var payloads [][]byte
		for range 256 {
			p, err := c.usage(service, 1).Encode()
			if err != nil {
				c.t.Error(err)
				return req
			}
			payloads = append(payloads, p)
			size += len(p)
		}
		env, err := nhi.SignBatch(key, c.LedgerID, c.Tenant, payloads)
		if err != nil {
			c.t.Error(err)
			return req
		}
		req.Envelopes = append(req.Envelopes, &cretov1.Envelope{Payloads: env.Payloads, KeyId: env.KeyID[:], Signature: env.Signature, Batch: true})
	}
	return req
}
