package mcpgateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

// session is one client's use of one server. For its gate, it is the connection to the client.
//
// Stateless clients have no sessions. The gateway keeps one for each principal and server, which has
// their running calls, tasks and stdio process.
type session struct {
	sessionKey
	callers callers
	server  *ServerConfig
	log     *slog.Logger
	metrics *metrics
	memory  *sessionMemory

	// ending is done once the session takes no more requests. Running calls are still answered.
	ending context.Context
	end    context.CancelFunc
	// events has the server's messages that belong to no request. Its context is the parent of the
	// other streams, and ends when the session is closed.
	events   *stream
	incoming chan jsonrpc.Message

	mu       sync.Mutex
	open     map[jsonrpc.ID]*request // unanswered, by the ID that the gate sees
	streams  map[uint64]*request     // that a client can read
	lastID   uint64                  // of a stream
	requests int                     // open HTTP requests, including the event stream
	lastUsed time.Time
}

// sessionKey has a server's name, and either a session's ID or a stateless client's principal.
type sessionKey struct {
	name, id string
	principal
}

func (s *session) stateless() bool { return s.id == "" }

// connected is the transport of an open connection.
type connected struct{ mcp.Connection }

func (c connected) Connect(context.Context) (mcp.Connection, error) { return c.Connection, nil }

// startSession connects to a server for a caller, and runs their gate. A stateless caller gets its
// existing session, if it has one.
func (g *Gateway) startSession(c *caller, server *ServerConfig, stateless bool) (*session, error) {
	key := sessionKey{name: server.Name, principal: c.principal}
	if !stateless {
		key = sessionKey{name: server.Name, id: g.sessionPrefix() + rand.Text()}
	} else if s := g.find(key); s != nil {
		return s, nil
	}
	ctx, config := g.lasting, g.config.Load()
	s := &session{
		sessionKey: key, server: server, log: g.Log.With("server", server.Name, "account", c.account), metrics: g.metrics,
		events: newStream(ctx, 0, jsonrpc.ID{}), incoming: make(chan jsonrpc.Message), open: map[jsonrpc.ID]*request{}, streams: map[uint64]*request{},
	}
	s.callers.latest.Store(c)
	s.memory = &sessionMemory{memory: g.memory, caller: c.agent, request: s.requestContext}
	s.ending, s.end = context.WithCancel(ctx)
	if existing, err := g.add(s); existing != nil || err != nil {
		_ = s.Close() // cannot fail
		return existing, err
	}
	logf := func(format string, args ...any) { s.log.Info(fmt.Sprintf(format, args...)) }
	keys := &credentials{server: server, callers: &s.callers, tokens: g.Tokens}
	var upstream mcp.Connection
	transport, err := g.transport(keys, stateless, logf)
	if err == nil {
		upstream, err = s.memory.connect(ctx, transport)
	}
	if err != nil {
		g.remove(s)
		return nil, err
	}
	go func() {
		defer g.remove(s)
		var watcher sync.WaitGroup
		watcher.Go(func() { s.endWhenIdle(config.IdleTimeout) })
		tools := server.ToolServer()
		f := newFilter(ctx, upstream, &s.callers, server, g.toolRecorder(server.Name, tools))
		err := mcpgate.Run(ctx, mcpgate.Config{
			Cluster: &s.callers, Tenant: g.Tenant, Name: server.Name, StateDir: filepath.Join(g.stateDir, c.account),
			Wait: config.Wait, Timeout: g.Timeout, Drain: g.drainTime, Logf: logf,
			RequestContext: withOrigin, Ready: keys.ready, Disconnected: s.disconnected, CallTokens: server.Auth == authCreto,
			SandboxRun: c.run, Server: tools,
		}, connected{s}, connected{f})
		if err != nil {
			s.log.Warn("session failed", "err", err)
		}
		_, _ = s.Close(), f.Close() // Run may have failed before it connected
		watcher.Wait()
	}()
	return s, nil
}

func (s *session) endWhenIdle(timeout time.Duration) {
	for idle := time.Duration(0); idle < timeout; idle = s.idleFor() {
		select {
		case <-s.ending.Done():
			return
		case <-time.After(timeout - idle):
		}
	}
	s.end()
}

// idleFor returns how long the session has had no open HTTP request. A session with an unanswered
// request is idle too, because its client may never return.
func (s *session) idleFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests > 0 || s.lastUsed.IsZero() {
		return 0
	}
	return time.Since(s.lastUsed)
}

// use notes an HTTP request of an authenticated caller, and returns the function that ends it.
func (s *session) use(c *caller) (done func()) {
	s.callers.latest.Store(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests--
		s.lastUsed = time.Now()
	}
}

// deliver passes a client's message to the gate. It does not wait.
func (s *session) deliver(msg jsonrpc.Message) {
	s.memory.enqueue(msg, func() {
		select {
		case s.incoming <- msg:
		case <-s.ending.Done():
		}
	})
}

// requestContext returns a context that ends with an open request's stream, or one that has ended.
func (s *session) requestContext(id jsonrpc.ID) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if open := s.open[id]; open != nil {
		return open.ctx
	}
	ended, end := context.WithCancel(s.ending)
	end()
	return ended
}

func (s *session) SessionID() string { return s.id }

func (s *session) Read(ctx context.Context) (jsonrpc.Message, error) {
	select {
	case msg := <-s.incoming:
		return msg, nil
	case <-s.ending.Done():
		return nil, io.EOF
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *session) Write(_ context.Context, msg jsonrpc.Message) error {
	if resp, ok := msg.(*jsonrpc.Response); ok {
		return s.respond(resp)
	}
	return s.notify(msg.(*jsonrpc.Request))
}

// Close answers the requests that are still open, and ends the streams.
func (s *session) Close() error {
	cause := mcpgate.ErrNoResponse
	if s.ending.Err() != nil {
		cause = &jsonrpc.Error{Code: jsonrpc.CodeInternalError, Message: "the gateway is stopping, or has ended the session" + mayHaveRun}
	}
	s.end()
	s.mu.Lock()
	var unanswered []*jsonrpc.Response
	for id, req := range s.open {
		resp := &jsonrpc.Response{ID: id, Error: cause}
		if req.method == listenMethod {
			resp.Result, resp.Error = []byte(`{"resultType":"complete","_meta":{"`+subscriptionKey+`":0}}`), nil
		}
		unanswered = append(unanswered, resp)
	}
	s.mu.Unlock()
	var errs []error
	for _, resp := range unanswered {
		errs = append(errs, s.respond(resp))
	}
	s.events.discard()
	return errors.Join(errs...)
}

func errorResponse(id jsonrpc.ID, code int64, message string) *jsonrpc.Response {
	return &jsonrpc.Response{ID: id, Error: &jsonrpc.Error{Code: code, Message: message}}
}
