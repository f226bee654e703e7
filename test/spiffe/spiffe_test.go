package spiffe

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/test/lane"
)

const domain = "workload.test"

// clock is a time that a test moves.
type clock struct {
	mu sync.Mutex
	at time.Time // guarded by mu
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

func (c *clock) set(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = at
}

// world is an endpoint, a CA, and a source that watches.
type world struct {
	*testing.T
	ca     *spiffe.CA
	socket string
	end    *Server
	clock  *clock
	told   chan error
	w      *spiffe.Workload
}

func newWorld(t *testing.T) *world {
	t.Helper()
	ca, err := spiffe.NewCA(rand.Reader, domain, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "creto-w-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	w := &world{T: t, ca: ca, socket: filepath.Join(dir, "api"), clock: &clock{at: time.Now()}, told: make(chan error, 64)}
	w.start()
	w.w = &spiffe.Workload{Addr: Addr(w.socket), TrustDomain: domain, Now: w.clock.now, Want: func(p spiffe.Principal) bool { return p == node(1) }, Told: func(err error) { w.told <- err }}
	return w
}

func (w *world) start() {
	w.Helper()
	s, err := Start(w.socket)
	if err != nil {
		w.Fatal(err)
	}
	w.end = s
	w.Cleanup(s.Stop)
}

func node(n byte) spiffe.Principal {
	return spiffe.Principal{TrustDomain: domain, System: true, Role: spiffe.RoleNode, ID: nhi.ID{n}}
}

func (w *world) svid(ca *spiffe.CA, p spiffe.Principal) *spiffe.SVID {
	w.Helper()
	v, err := ca.NewSVID(spiffe.Order{Principal: p}, w.clock.now())
	if err != nil {
		w.Fatal(err)
	}
	return v
}

func (w *world) bundle(ca *spiffe.CA) *spiffe.Bundle {
	w.Helper()
	b, err := ca.Bundle()
	if err != nil {
		w.Fatal(err)
	}
	return b
}

func (w *world) give(v *spiffe.SVID, b *spiffe.Bundle) {
	w.Helper()
	if err := w.end.Give(v, b); err != nil {
		w.Fatal(err)
	}
}

// hear returns the next thing that the client says of its endpoint, ok or not.
func (w *world) hear(ok bool) {
	w.Helper()
	for {
		select {
		case err := <-w.told:
			if (err == nil) == ok {
				return
			}
		case <-time.After(time.Minute):
			w.Fatalf("heard nothing with ok %t", ok)
		}
	}
}

// run opens the source and watches until the test ends.
func (w *world) run() *spiffe.Source {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
	defer cancel()
	s, err := w.w.Open(ctx)
	if err != nil {
		w.Fatal(err)
	}
	watch, stop := context.WithCancel(w.Context())
	done := make(chan error, 1)
	go func() { done <- w.w.Run(watch, s) }()
	w.Cleanup(func() {
		stop()
		if err := <-done; !errors.Is(err, context.Canceled) {
			w.Errorf("run: got %v, want that it was canceled", err)
		}
	})
	return s
}

// What the endpoint gives is taken up while it runs, and after it was away; what is not this process's, or hangs together with
// nothing, is not.
func TestWorkload(t *testing.T) {
	lane.Integration(t)
	w := newWorld(t)
	first := w.svid(w.ca, node(1))
	w.give(first, w.bundle(w.ca))
	s := w.run()
	w.hear(true)
	if !s.SVID().Certificate().Equal(first.Certificate()) || len(s.Bundle().Roots()) != 1 {
		t.Fatalf("got %v, want the SVID that was given", s.SVID().Principal())
	}
	second := w.svid(w.ca, node(1))
	w.give(second, w.bundle(w.ca))
	w.hear(true)
	if !s.SVID().Certificate().Equal(second.Certificate()) {
		t.Error("a rotated SVID was not taken up")
	}
	foreign, err := spiffe.NewCA(rand.Reader, domain, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for name, give := range map[string]func(){
		"another's":                   func() { w.give(w.svid(w.ca, node(2)), w.bundle(w.ca)) },
		"one that its bundle refuses": func() { w.give(w.svid(foreign, node(1)), w.bundle(w.ca)) },
		"none":                        w.end.Deny,
	} {
		give()
		w.hear(false)
		if !s.SVID().Certificate().Equal(second.Certificate()) {
			t.Errorf("%s was taken up", name)
		}
	}
	// Away, and back with something new.
	w.end.Stop()
	w.hear(false)
	w.start()
	third := w.svid(w.ca, node(1))
	w.give(third, w.bundle(w.ca))
	w.hear(true)
	if !s.SVID().Certificate().Equal(third.Certificate()) {
		t.Error("after the endpoint was away its SVID was not taken up")
	}
}

// A process that starts waits for an endpoint that is late, and not for ever.
func TestWorkloadIsLate(t *testing.T) {
	lane.Integration(t)
	w := newWorld(t)
	w.end.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := w.w.Open(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("no endpoint: got %v, want a deadline", err)
	}
	opened := make(chan error, 1)
	go func() {
		_, err := w.w.Open(t.Context())
		opened <- err
	}()
	w.hear(false)
	w.start()
	w.hear(false) // no identity yet
	w.give(w.svid(w.ca, node(1)), w.bundle(w.ca))
	if err := <-opened; err != nil {
		t.Errorf("late endpoint: %v", err)
	}
	for _, addr := range []string{"", "/run/spire.sock", "unix:", "tcp://localhost:1", "http://127.0.0.1:1"} {
		if err := spiffe.CheckWorkloadAddr(addr); err == nil {
			t.Errorf("address %q: accepted", addr)
		}
	}
}

// shake makes a TLS connection between two sources and says how each side fared.
func shake(t *testing.T, server, client *spiffe.Source) (state tls.ConnectionState, serverErr, clientErr error) {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	deadline := time.Now().Add(time.Minute)
	_, _ = a.SetDeadline(deadline), b.SetDeadline(deadline)
	nodes := spiffe.AllowRoles(domain, spiffe.RoleNode)
	sc, cc := tls.Server(a, spiffe.ServerTLS(server, nodes, true)), tls.Client(b, spiffe.ClientTLS(client, nodes))
	done := make(chan error, 1)
	go func() {
		err := sc.Handshake()
		if err != nil {
			_ = a.Close()
		}
		done <- err
	}()
	clientErr = cc.Handshake()
	if clientErr != nil {
		_ = b.Close()
	}
	return sc.ConnectionState(), <-done, clientErr
}

// While the endpoint is away everything goes on with what there is; when the bundle has expired nothing connects, in neither
// direction, and connections that stand are good for nothing more; a new bundle opens everything again.
func TestRaft32ExpiredBundleFailsClosed(t *testing.T) {
	lane.Integration(t)
	w := newWorld(t)
	w.give(w.svid(w.ca, node(1)), w.bundle(w.ca))
	s := w.run()
	w.hear(true)
	peer, err := spiffe.NewSource(w.clock.now, w.svid(w.ca, node(2)), w.bundle(w.ca))
	if err != nil {
		t.Fatal(err)
	}
	w.end.Stop()
	w.hear(false)
	state, serr, cerr := shake(t, s, peer)
	if serr != nil || cerr != nil {
		t.Fatalf("while the endpoint is away: got %v and %v, want a connection", serr, cerr)
	}
	if _, err := s.PeerPrincipal(state); err != nil {
		t.Errorf("the connection's peer: %v", err)
	}
	w.clock.set(w.ca.Certificate().NotAfter.Add(time.Second))
	for name, pair := range map[string][2]*spiffe.Source{"to it": {s, peer}, "from it": {peer, s}} {
		if _, serr, cerr := shake(t, pair[0], pair[1]); serr == nil && cerr == nil {
			t.Errorf("%s, with an expired bundle: connected", name)
		}
	}
	if _, err := s.PeerPrincipal(state); !errors.Is(err, spiffe.ErrNoBundle) {
		t.Errorf("the standing connection's peer: got %v, want %v", err, spiffe.ErrNoBundle)
	}
	next, err := spiffe.NewCA(rand.Reader, domain, w.clock.now())
	if err != nil {
		t.Fatal(err)
	}
	w.start()
	w.give(w.svid(next, node(1)), w.bundle(next))
	w.hear(true)
	if peer, err = spiffe.NewSource(w.clock.now, w.svid(next, node(2)), w.bundle(next)); err != nil {
		t.Fatal(err)
	}
	if _, serr, cerr := shake(t, s, peer); serr != nil || cerr != nil {
		t.Errorf("with a new bundle: got %v and %v, want a connection", serr, cerr)
	}
}
