package guest

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/yamux"
)

// maxListeners bounds memory. Beyond it, the least recently resolved name loses its address.
const maxListeners = 2048

// host is a name that the node has allowed.
type host struct {
	addr      netip.Addr
	listeners map[uint16]net.Listener
	resolved  time.Time
}

// tunnels gives each allowed name a loopback address, and forwards its connections to the node.
type tunnels struct {
	session              *yamux.Session
	lookups, connections chan struct{} // semaphores

	mu        sync.Mutex
	hosts     map[string]*host // nil after close
	listeners int
	last      netip.Addr
}

func newTunnels(session *yamux.Session) *tunnels {
	return &tunnels{
		session: session, lookups: make(chan struct{}, maxLookups), connections: make(chan struct{}, MaxConnections),
		hosts: map[string]*host{},
		// A random start separates guests that share a loopback interface in tests.
		last: netip.AddrFrom4([4]byte{127, byte(64 + rand.N(64)), byte(rand.N(256)), 0}),
	}
}

func (t *tunnels) open(req request) (*stream, error) {
	conn, err := t.session.OpenStream()
	if err != nil {
		return nil, err
	}
	s := &stream{Conn: conn}
	if err := s.send(appendMessage(nil, req)); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// lookup asks the node about a name every time, because its policy can change.
func (t *tunnels) lookup(name string) (netip.Addr, error) {
	t.lookups <- struct{}{}
	defer func() { <-t.lookups }()
	s, err := t.open(request{Op: opResolve, Name: name})
	if err != nil {
		return netip.Addr{}, err
	}
	defer s.Close()
	var r reply
	if err := s.receive(&r, maxMessage); err != nil {
		return netip.Addr{}, err
	}
	if !r.Allowed {
		return netip.Addr{}, errRefused
	}
	return t.listen(name, r.Ports)
}

func (t *tunnels) listen(name string, ports []uint16) (netip.Addr, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hosts == nil {
		return netip.Addr{}, net.ErrClosed
	}
	h := t.hosts[name]
	if h == nil {
		// Addresses are never reused, so a cached one cannot lead to another host.
		if !t.last.Next().IsLoopback() {
			return netip.Addr{}, errors.New("no loopback address is left")
		}
		t.last = t.last.Next()
		h = &host{addr: t.last, listeners: map[uint16]net.Listener{}}
		t.hosts[name] = h
	}
	h.resolved = time.Now()
	for _, port := range ports {
		if port == 0 || h.listeners[port] != nil {
			continue
		}
		l, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(netip.AddrPortFrom(h.addr, port)))
		if err != nil {
			continue // a command listens on this port of every address
		}
		h.listeners[port] = l
		t.listeners++
		go acceptLoop(l, t.connections, func(conn net.Conn) { t.forward(conn.(*net.TCPConn), name, port) })
	}
	for max(t.listeners, len(t.hosts)) > maxListeners {
		oldest := name
		for other, o := range t.hosts {
			if other != name && (oldest == name || o.resolved.Before(t.hosts[oldest].resolved)) {
				oldest = other
			}
		}
		t.remove(oldest)
	}
	return h.addr, nil
}

func (t *tunnels) remove(name string) {
	for _, l := range t.hosts[name].listeners {
		l.Close()
		t.listeners--
	}
	delete(t.hosts, name)
}

func (t *tunnels) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.hosts {
		t.remove(name)
	}
	t.hosts = nil
}

func (t *tunnels) forward(conn *net.TCPConn, name string, port uint16) {
	s, err := t.open(request{Op: opConnect, Name: name, Port: port})
	if err != nil {
		return
	}
	defer s.Close()
	go func() {
		if _, err := io.Copy(s, conn); err != nil || s.CloseWrite() != nil {
			s.Close()
		}
	}()
	if _, err := io.Copy(conn, s); err == nil && conn.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, s.Conn) // until the node closes the other direction too
	}
}

// acceptLoop handles connections within a semaphore until l is closed.
func acceptLoop(l net.Listener, slots chan struct{}, handle func(net.Conn)) {
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			time.Sleep(50 * time.Millisecond) // out of file descriptors
			continue
		}
		slots <- struct{}{}
		go func() {
			handle(conn)
			conn.Close()
			<-slots
		}()
	}
}
