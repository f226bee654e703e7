package mcpgateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	minRequestMemory = 256 << 20
	responseMemory   = 256 << 20

	// messageCopies is how often a message is in memory while it is read, parsed and encoded.
	messageCopies = 8
	// A decoded JSON value takes about valueCost bytes. The largest arguments have half of maxValues.
	valueCost = 64
	maxValues = 1 << 20
	// smallMessage is the least that a request is charged. It also covers a response of that size.
	smallMessage = 64 << 10
	// maxIDLength limits a request's ID, which stays in memory until the server answers.
	maxIDLength = 1024
)

// memory is what the gateway's callers share. Responses have their own pool, because requests that
// fill a share end only when their responses have been read.
type memory struct {
	requests, responses *membudget.Pool
	// oversized is held by the one response that can exceed its caller's share.
	oversized chan struct{}
}

func newMemory(maxRequestBytes int64) *memory {
	return &memory{
		requests:  membudget.New(max(4*messageCopies*maxRequestBytes, minRequestMemory)),
		responses: membudget.New(responseMemory), oversized: make(chan struct{}, 1),
	}
}

func requestCost(size, values int64) int64 {
	return max(messageCopies*size, valueCost*values, smallMessage)
}

// sessionMemory charges a session's messages to its caller.
type sessionMemory struct {
	*memory
	caller string
	// request returns the context of an open request, or one that has ended.
	request func(jsonrpc.ID) context.Context

	mu   sync.Mutex
	last chan struct{} // closed when the latest queued message has been passed on
}

// hold charges a client's message on its way to the server, where it can outlive its HTTP request.
// That never waits, but delays the caller's next requests.
func (m *sessionMemory) hold(size int64) *membudget.Ticket {
	return m.requests.Hold(m.caller, 3*size+smallMessage/4)
}

// enqueue charges a message until pass returns. Messages pass in order.
func (m *sessionMemory) enqueue(msg jsonrpc.Message, pass func()) {
	t := m.hold(messageSize(msg))
	m.mu.Lock()
	defer m.mu.Unlock()
	previous, done := m.last, make(chan struct{})
	m.last = done
	go func() {
		defer close(done)
		defer t.Close()
		if previous != nil {
			<-previous
		}
		pass()
	}()
}

func messageSize(msg jsonrpc.Message) int64 {
	if req, ok := msg.(*jsonrpc.Request); ok {
		return int64(len(req.Method) + len(req.Params))
	}
	resp := msg.(*jsonrpc.Response)
	if e, ok := errors.AsType[*jsonrpc.Error](resp.Error); ok {
		return int64(len(resp.Result) + len(e.Message) + len(e.Data))
	}
	return int64(len(resp.Result))
}

// memoryKey finds the session's memory in the context of a request to an HTTP server.
type memoryKey struct{}

// connect opens a session's connection to its server.
func (m *sessionMemory) connect(ctx context.Context, transport mcp.Transport) (mcp.Connection, error) {
	conn, err := transport.Connect(context.WithValue(ctx, memoryKey{}, m))
	_, overHTTP := transport.(*remote)
	return chargedConnection{conn, m, overHTTP}, err
}

// chargedConnection is a connection to a server.
type chargedConnection struct {
	mcp.Connection
	memory   *sessionMemory
	overHTTP bool // chargedTransport has charged the responses
}

func (c chargedConnection) Write(ctx context.Context, msg jsonrpc.Message) error {
	defer c.memory.hold(messageSize(msg)).Close()
	return c.Connection.Write(ctx, msg)
}

// Read stops reading from the server while its responses wait for a slow client.
func (c chargedConnection) Read(ctx context.Context) (jsonrpc.Message, error) {
	msg, err := c.Connection.Read(ctx)
	if resp, ok := msg.(*jsonrpc.Response); ok && !c.overHTTP && messageSize(resp) > smallMessage {
		charge := &responseCharge{memory: c.memory}
		err = charge.add(ctx, messageSize(resp))
		context.AfterFunc(c.memory.request(resp.ID), charge.release)
	}
	return msg, err
}

// chargedTransport charges the calls to HTTP servers, and their responses as they arrive.
type chargedTransport struct{ outproxy.Transport }

func (t chargedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	call, ok := ctx.Value(outgoingKey{}).(*outgoing)
	if !ok || !call.id.IsValid() || call.method == listenMethod { // a subscription stays open, but keeps nothing
		return t.Transport.RoundTrip(req)
	}
	m := ctx.Value(memoryKey{}).(*sessionMemory)
	sent, request, charge := m.hold(max(req.ContentLength, 0)), m.request(call.id), &responseCharge{memory: m}
	resp, err := t.Transport.RoundTrip(req)
	if err != nil {
		sent.Close()
		return nil, err
	}
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") { // the SDK limits each event
		resp.Body = http.MaxBytesReader(nil, resp.Body, mcpgate.MaxMessage)
	}
	context.AfterFunc(request, charge.release) // the server may keep its stream open
	resp.Body = &chargedBody{resp.Body, func(n int) error { return charge.add(ctx, int64(n)) }, sync.OnceFunc(func() {
		sent.Close()
		context.AfterFunc(request, charge.release)
	})}
	return resp, nil
}

type chargedBody struct {
	io.ReadCloser
	charge func(int) error
	closed func()
}

func (b *chargedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if chargeErr := b.charge(n); chargeErr != nil {
		return 0, chargeErr
	}
	return n, err
}

func (b *chargedBody) Close() error {
	defer b.closed()
	return b.ReadCloser.Close()
}

// responseCharge is the memory of one response. The tool has run, so a response is never refused:
// beyond the caller's share, responses pass one at a time.
type responseCharge struct {
	memory *sessionMemory

	mu        sync.Mutex
	size      int64
	ticket    *membudget.Ticket // nil while the response is small
	oversized bool
}

func (c *responseCharge) add(ctx context.Context, n int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size += n; c.size <= smallMessage || c.oversized || n == 0 {
		return nil
	}
	if c.ticket == nil {
		c.ticket = c.memory.responses.Hold(c.memory.caller, 0)
	}
	if c.ticket.Take(messageCopies * n) {
		return nil
	}
	c.ticket.Turn().Lock() // so that callers take turns
	defer c.ticket.Turn().Unlock()
	select {
	case c.memory.oversized <- struct{}{}:
		c.oversized = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// release can be called again, and add can follow it.
func (c *responseCharge) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ticket != nil {
		c.ticket.Close()
	}
	if c.oversized {
		<-c.memory.oversized
	}
	c.size, c.ticket, c.oversized = 0, nil, false
}
