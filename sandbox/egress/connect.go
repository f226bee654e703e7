package egress

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/sandbox/egress/target"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	bufferSize = 32 << 10 // also bounds a ClientHello
	// greetingTimeout bounds the wait for a client that must speak first.
	greetingTimeout = 30 * time.Second
	// refusedTimeout is that wait on a refused connection whose client may expect the server to speak first.
	refusedTimeout = 2 * time.Second
)

// A connection is the guest's end of one TCP connection. Reads and writes are metered.
type connection struct {
	net.Conn
	endpoint
	session *Session
	ctx     context.Context
	cancel  context.CancelFunc // cuts the connection and everything that it has opened
	buffer  *bufio.Reader

	grant   *grant // nil if the connection was never allowed; it then carries only the refusal
	flow    flowKey
	refusal *refusal
	// relayed is set while bytes can pass without a decision per request.
	relayed atomic.Bool
}

// Connect serves a connection that the guest has accepted for a name, and closes it.
func (s *Session) Connect(ctx context.Context, name string, port uint16, conn net.Conn) {
	defer conn.Close()
	c := &connection{Conn: conn, endpoint: endpoint{port: port}, session: s}
	var err error
	if c.host, err = target.Host(name); err != nil {
		c.refuse(deny(ruleHostName, "%v", err))
		return
	}
	defer s.connections.Add(-1)
	if s.connections.Add(1) > MaxConnections {
		c.refuse(deny(ruleLimit, "the sandbox has %d connections", MaxConnections))
		return
	}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	defer c.cancel()
	defer context.AfterFunc(ctx, c.cancel)()
	context.AfterFunc(c.ctx, func() { conn.Close() })
	c.buffer = bufio.NewReaderSize(conn, bufferSize)
	if s.isToolHook(c.endpoint) {
		c.proxy(false)
		return
	}

	if c.grant, c.refusal = s.authorize(c.ctx, c.question()); c.grant != nil {
		c.flow = c.grant.rules.flow(c.question(), kind.FlowAllowed, c.grant.policies)
		if s.meter.allow(c.ctx, c.flow) != nil {
			return
		}
		c.relayed.Store(!c.grant.rules.inspects(c.endpoint))
		defer s.watch(c.grant.rules, &watch{c.question(), c.check, c.cancel})()
	}
	if c.ctx.Err() == nil {
		c.serve()
	}
}

func (c *connection) question() question {
	return question{action: kind.ActionConnect, endpoint: c.endpoint}
}

func (c *connection) check(r *rules) *refusal {
	no := c.grant.check(r)
	if no == nil && c.relayed.Load() && r.inspects(c.endpoint) {
		return deny(ruleNotHTTP, "requests to %s now need a decision", c.endpoint)
	}
	return no
}

// refuse counts a refusal by a built-in rule, and makes it the answer to any request.
func (c *connection) refuse(no *refusal) {
	if c.refusal == nil && no != nil {
		c.refusal = no
		c.relayed.Store(false)
		c.session.refuse(c.session.rules.Load(), c.question(), no)
	}
}

// serve relays the connection, or proxies its requests. A refused connection is proxied too, so
// that an HTTP client learns the reason.
func (c *connection) serve() {
	// Many names share a web port's address, so only TLS and HTTP, which name their host, pass there.
	web := c.port == 80 || c.port == 443
	var out *relay
	if c.relayed.Load() && !web {
		out = c.startRelay() // the server may speak first
	}
	if out == nil {
		timeout := greetingTimeout
		if c.refusal != nil && !web {
			timeout = refusedTimeout
		}
		_ = c.SetReadDeadline(time.Now().Add(timeout))
	}
	p, err := sniff(c.buffer)
	if p == protocolTLS {
		c.refuse(checkHello(c.buffer, c.host))
	}
	_ = c.SetReadDeadline(time.Time{})

	hasSecrets := slices.ContainsFunc(c.session.secrets, func(l *lease) bool { return l.covers(c.endpoint) })
	passTLS := p == protocolTLS && c.relayed.Load() && !hasSecrets && !c.session.isRun()
	if passTLS && out == nil {
		out = c.startRelay()
	}
	switch {
	case out != nil && (passTLS || p == protocolOther):
		out.finish()
	case p != protocolOther:
		if out != nil {
			out.abandon()
		}
		c.relayed.Store(false)
		c.proxy(p == protocolTLS)
	case !errors.Is(err, io.EOF) && c.ctx.Err() == nil:
		c.refuse(deny(ruleNotHTTP, "only HTTP can reach %s", c.endpoint))
	}
}

// Read hands on the bytes that the egress window covers. They are counted after they arrive, so
// an idle connection holds no part of the window.
func (c *connection) Read(p []byte) (int, error) {
	if len(p) == 0 || c.grant == nil {
		return c.buffer.Read(p)
	}
	if _, err := c.buffer.Peek(1); err != nil {
		return 0, err
	}
	n, err := c.session.meter.send(c.ctx, c.flow, min(len(p), c.buffer.Buffered()))
	if err != nil {
		return 0, err
	}
	return c.buffer.Read(p[:n])
}

func (c *connection) Write(p []byte) (int, error) {
	if c.grant != nil {
		if err := c.session.meter.receive(c.ctx, c.flow, len(p)); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}

func (c *connection) CloseWrite() error { return closeWrite(c.Conn) }

func (c *connection) Close() error {
	c.cancel()
	return nil
}

func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return conn.Close()
}

// A relay copies bytes between the guest and its host.
type relay struct {
	guest     *connection
	host      net.Conn
	abandoned atomic.Bool
	received  chan struct{} // closed when the host has no more to send
}

// startRelay connects to the host and starts to copy what it sends. It returns nil after a refusal.
func (c *connection) startRelay() *relay {
	host, no := c.session.gateway.dial(c.ctx, c.endpoint)
	if no != nil {
		c.refuse(no)
		return nil
	}
	context.AfterFunc(c.ctx, func() { host.Close() })
	r := &relay{guest: c, host: host, received: make(chan struct{})}
	go func() {
		defer close(r.received)
		r.copy(c, host)
	}()
	return r
}

func (r *relay) copy(to, from net.Conn) {
	switch _, err := io.Copy(to, from); {
	case r.abandoned.Load():
	case err != nil || closeWrite(to) != nil:
		r.guest.cancel()
	}
}

// finish copies what the guest sends, and waits for both directions to end.
func (r *relay) finish() {
	r.copy(r.host, r.guest)
	<-r.received
}

func (r *relay) abandon() {
	r.abandoned.Store(true)
	r.host.Close()
	<-r.received
}
