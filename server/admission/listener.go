package admission

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// MaxStrangers is how many calls callers with neither SVID nor token may have under way on one connection.
const MaxStrangers = 16

// Listener bounds the open connections of a listener. At the bound, new ones wait in the kernel; a listener that yields
// closes the oldest connection that is not kept instead, so that whoever holds connections without saying who it is cannot
// keep out those who do.
type Listener struct {
	net.Listener
	yields bool
	slots  chan struct{}
	done   chan struct{}
	once   sync.Once

	mu     sync.Mutex
	conns  *list.List // guarded by mu; of *Conn that nobody has shown anything on, oldest first
	proved *list.List // guarded by mu; of *Conn whose callers have shown who they are, oldest first, without those that are kept
}

// NewListener bounds l to n connections.
func NewListener(l net.Listener, n int, yields bool) *Listener {
	return &Listener{Listener: l, yields: yields, slots: make(chan struct{}, n), done: make(chan struct{}), conns: list.New(), proved: list.New()}
}

// Accept waits for the next connection, which is a *Conn.
func (l *Listener) Accept() (net.Conn, error) {
	if !l.yields {
		if !l.slot(nil) {
			return nil, net.ErrClosed
		}
	}
	c, err := l.Listener.Accept()
	if err != nil {
		if !l.yields {
			<-l.slots
		}
		return nil, err
	}
	if l.yields && !l.slot(l.oldest) {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	lc := newConn(c, l)
	l.mu.Lock()
	lc.in = l.conns
	lc.place = l.conns.PushBack(lc)
	l.mu.Unlock()
	return lc, nil
}

// slot waits for a free slot. full, if not nil, returns a connection to close where there is none.
func (l *Listener) slot(full func() *Conn) bool {
	for full != nil {
		select {
		case l.slots <- struct{}{}:
			return true
		default:
		}
		c := full()
		if c == nil {
			break
		}
		_ = c.Close() // frees its slot
	}
	select {
	case l.slots <- struct{}{}:
		return true
	case <-l.done:
		return false
	}
}

// oldest returns the oldest connection that is not kept, or nil: of those on which nobody has shown who it is, as long as there
// are any.
func (l *Listener) oldest() *Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range []*list.List{l.conns, l.proved} {
		if e := list.Front(); e != nil {
			return e.Value.(*Conn)
		}
	}
	return nil
}

// Close closes the listener, and ends what waits for a slot.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.done) })
	return l.Listener.Close()
}

// Conn is a connection that a listener has let in, and what its calls hold.
type Conn struct {
	net.Conn
	reading   chan struct{} // requests whose bytes are being taken
	strangers atomic.Int32  // calls under way of callers who have shown nothing
	most      int32         // of them
	proved    atomic.Bool

	of    *Listener
	once  sync.Once
	in    *list.List    // guarded by of.mu; where place is
	place *list.Element // guarded by of.mu; nil when kept or closed
}

func newConn(c net.Conn, of *Listener) *Conn {
	return &Conn{Conn: c, of: of, reading: make(chan struct{}, maxReading), most: MaxStrangers}
}

// Carry says, before its first call, that a connection within the process carries the calls of so many callers with connections of their own:
// what one of them does there must not count against the others.
func (c *Conn) Carry(callers int) {
	c.reading, c.most = make(chan struct{}, callers), int32(callers)
}

// EnterStranger counts a call of somebody with neither SVID nor token; leave is to be called once when it has ended.
func (c *Conn) EnterStranger() (leave func(), err error) {
	leave = func() { c.strangers.Add(-1) }
	if c.strangers.Add(1) > c.most {
		leave()
		return nil, errManyCalls
	}
	return leave, nil
}

// Keep says that this connection does not yield to others.
func (c *Conn) Keep() {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.place != nil {
		c.in.Remove(c.place)
		c.place = nil
	}
}

// Prove says that a caller on this connection has shown who it is: it yields to others only when nobody is left who has not.
func (c *Conn) Prove() {
	if c.proved.Load() {
		return
	}
	c.proved.Store(true)
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.place != nil && c.in == c.of.conns {
		c.in.Remove(c.place)
		c.in = c.of.proved
		c.place = c.in.PushBack(c)
	}
}

// HTTPState is the ConnState of an http.Server whose listener yields: a connection on which nothing is asked yields to others before one that
// is answered.
func HTTPState(c net.Conn, state http.ConnState) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if lc, ok := c.(*Conn); ok {
		switch state {
		case http.StateActive:
			lc.move(lc.of.proved)
		case http.StateIdle:
			lc.move(lc.of.conns)
		}
	}
}

// move makes the connection the newest of a list.
func (c *Conn) move(to *list.List) {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.place != nil {
		c.in.Remove(c.place)
		c.in, c.place = to, to.PushBack(c)
	}
}

// Close closes the connection and gives its slot to another.
func (c *Conn) Close() error {
	defer c.once.Do(func() {
		c.Keep()
		<-c.of.slots
	})
	return c.Conn.Close()
}
