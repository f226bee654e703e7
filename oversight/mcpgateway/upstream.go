package mcpgateway

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	// notificationTimeout limits a POST that carries no request.
	notificationTimeout = 30 * time.Second
	reconnectDelay      = 2 * time.Second
)

var (
	errNoSession   = errors.New("the server has no session")
	errInvalidData = errors.New("its response broke off or is not valid MCP")
)

// transport prepares one session's connection to a server. Secrets are read for each process and
// each HTTP request, so that they can be replaced while the gateway runs.
func (g *Gateway) transport(keys *credentials, stateless bool, logf func(string, ...any)) (mcp.Transport, error) {
	s := keys.server
	if s.URL != "" {
		_, _, err := s.credential()
		return &remote{
			server: s, keys: keys, stateless: stateless, base: g.upstream, logf: logf, failures: g.metrics.serverFailures.WithLabelValues(s.Name),
		}, err
	}
	program := s.Command[0]
	if filepath.Base(program) != program {
		program = resolve(s.dir, program)
	}
	program, err := exec.LookPath(program)
	if err != nil {
		return nil, fmt.Errorf("command: %w", err)
	}
	cmd := exec.Command(program, s.Command[1:]...)
	cmd.Dir = s.dir
	cmd.Env, err = s.environment()
	secrets, certain := s.processSecrets(cmd.Env)
	return &process{command: cmd, secrets: secrets, keys: certain, stderr: g.Stderr, logf: logf}, err
}

// remote is the transport and connection of a Streamable HTTP server. The SDK's transport carries the
// requests. It sets the version header and opens the event stream only for its own client, so this
// type does both. Of the caller's headers, only Mcp-Param-* reach the server.
type remote struct {
	mcp.Connection
	server    *ServerConfig
	base      http.RoundTripper
	logf      func(string, ...any)
	keys      *credentials
	stateless bool
	failures  prometheus.Counter

	url      *url.URL
	sent     sentKeys
	client   *http.Client
	version  atomic.Pointer[string] // negotiated
	open     context.Context        // ends on Close
	stop     context.CancelCauseFunc
	messages chan jsonrpc.Message
	listen   sync.Once
	calls    sync.Map // of a stateless server: the context.CancelFunc of each unanswered request, by ID
}

// outgoing describes a message to RoundTrip, which finds it in the HTTP request's context.
type outgoing struct {
	origin
	id                jsonrpc.ID // of a call
	method, callToken string
	task              string // that the request is about
}

type outgoingKey struct{}

// describe returns the description of a message. ctx is the one that the gate wrote it with.
func (r *remote) describe(ctx context.Context, msg jsonrpc.Message) *outgoing {
	out := &outgoing{origin: origin{caller: r.keys.callers.of(ctx)}, callToken: mcpgate.CallToken(ctx)}
	if req, ok := msg.(*jsonrpc.Request); ok {
		out.id, out.method = req.ID, req.Method
		if o, ok := req.Extra.(*origin); ok && r.stateless && req.Method == "tools/call" {
			out.params = o.params
		}
		if r.stateless && strings.HasPrefix(req.Method, "tasks/") {
			out.task = mcpgate.ParseObject(req.Params).Text("taskId")
		}
	}
	return out
}

func (r *remote) Connect(ctx context.Context) (_ mcp.Connection, err error) {
	// A redirect would take the key and the arguments to a URL that is not configured.
	r.client = &http.Client{Transport: r, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if r.url, err = url.Parse(r.server.URL); err != nil {
		return nil, redact.WithoutURL(err)
	}
	transport := &mcp.StreamableClientTransport{Endpoint: r.origin(), HTTPClient: r.client, MaxEventSize: mcpgate.MaxMessage}
	if r.Connection, err = transport.Connect(ctx); err != nil {
		return nil, err
	}
	r.messages = make(chan jsonrpc.Message)
	r.open, r.stop = context.WithCancelCause(ctx)
	go func() {
		for {
			msg, err := r.Connection.Read(r.open)
			if err != nil {
				r.stop(err)
				return
			}
			if resp, ok := msg.(*jsonrpc.Response); ok {
				r.inspect(resp)
			}
			r.deliver(msg)
		}
	}()
	return r, nil
}

// origin stands for the server's URL until send, because the errors of the SDK and of the HTTP client
// quote their URL, which can have a key.
func (r *remote) origin() string { return r.url.Scheme + "://" + r.url.Host }

func (r *remote) inspect(resp *jsonrpc.Response) {
	if cancel, ok := r.calls.LoadAndDelete(resp.ID); ok {
		time.AfterFunc(time.Second, cancel.(context.CancelFunc)) // a stream that ends by itself keeps its connection
	}
	if _, fromServer := resp.Error.(*jsonrpc.Error); resp.Error != nil && !fromServer {
		resp.Error = r.lost(resp.Error)
	}
	if !r.stateless && r.version.Load() == nil { // the first result is that of initialize
		if version := mcpgate.ParseObject(resp.Result).Text("protocolVersion"); version != "" {
			r.version.Store(&version)
		}
	}
}

// lost logs why a request got no response. The caller learns only an HTTP status, since the rest of
// the text can be the server's.
func (r *remote) lost(err error) error {
	if r.open.Err() == nil {
		r.failures.Inc()
		r.logf("the MCP server did not answer: %v", r.loggable(err))
	}
	if lost, ok := errors.AsType[*lostError](err); ok {
		return lost
	}
	return mcpgate.ErrNoResponse
}

// loggable returns the part of an error that quotes nothing of a response. The SDK's errors can quote one,
// and with it a tool's arguments or result.
func (r *remote) loggable(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if refused, ok := errors.AsType[*refusedError](failed); ok {
			return refused.withoutText()
		}
		return failed.Err
	}
	for _, known := range []error{io.EOF, errNoSession, mcp.ErrConnectionClosed, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return known
		}
	}
	return errInvalidData
}

func (r *remote) secrets() redact.Secrets { return r.server.secrets(r.sent.all()...) }

func (r *remote) RoundTrip(req *http.Request) (*http.Response, error) {
	out, ok := req.Context().Value(outgoingKey{}).(*outgoing)
	if !ok {
		out = r.describe(req.Context(), nil)
	}
	resp, key, err := r.send(req, out, "")
	if err == nil && resp.StatusCode == http.StatusUnauthorized && r.server.Auth == authOAuth && req.GetBody != nil {
		_ = resp.Body.Close() // the request is repeated with a new token
		req = req.Clone(req.Context())
		if req.Body, err = req.GetBody(); err == nil {
			resp, key, err = r.send(req, out, key)
		}
	}
	if err == nil && req.Method == http.MethodPost {
		err = failure(r.server, resp, key)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// send adds the gateway's headers to a request, and also returns the credential that it sent.
func (r *remote) send(req *http.Request, out *outgoing, rejected string) (_ *http.Response, key string, _ error) {
	header, key, refused := r.keys.header(req.Context(), out, rejected)
	if refused != nil {
		return nil, "", refused
	}
	var connected atomic.Bool
	r.sent.add(key)
	ctx := redact.With(req.Context(), r.server.secrets(key)...)
	req = req.Clone(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	req.URL = r.url
	maps.Copy(req.Header, out.params)
	if key != "" {
		req.Header.Set(header, key)
	}
	if version := r.version.Load(); version != nil {
		req.Header.Set(versionHeader, *version)
	}
	if out.task != "" {
		req.Header.Set(nameHeader, out.task)
	}
	resp, err := r.base.RoundTrip(req)
	if proxy, ok := errors.AsType[*outproxy.Error](err); ok {
		return nil, key, &refusedError{reason: "the gateway cannot connect to the MCP server " + proxy.Route, cause: proxy}
	}
	if err != nil && !connected.Load() {
		reason := "the gateway cannot connect to the MCP server; try again later"
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			reason = "the gateway does not trust the MCP server's TLS certificate; its log has the cause"
		}
		err = &refusedError{reason: reason, cause: err}
	}
	return resp, key, err
}

func (r *remote) deliver(msg jsonrpc.Message) {
	select {
	case r.messages <- msg:
	case <-r.open.Done():
	}
}

func (r *remote) Read(ctx context.Context) (jsonrpc.Message, error) {
	select {
	case msg := <-r.messages:
		return withoutSecrets(msg, r.secrets, append(r.sent.all(), r.server.URL)), nil
	case <-r.open.Done():
		return nil, r.loggable(context.Cause(r.open))
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Write does not wait for a request's POST, whose headers can come as late as its result.
func (r *remote) Write(ctx context.Context, msg jsonrpc.Message) error {
	req, ok := msg.(*jsonrpc.Request)
	out := r.describe(ctx, msg)
	switch {
	case ok && req.IsCall():
		ctx := context.WithValue(r.open, outgoingKey{}, out)
		if r.stateless {
			var cancel context.CancelFunc
			ctx, cancel = context.WithCancel(ctx)
			r.calls.Store(req.ID, cancel)
		}
		go r.call(ctx, req)
		return nil
	case r.stateless: // it takes only requests, and closing one's stream cancels it
		if ok && req.Method == "notifications/cancelled" {
			id := mcpgate.CancelledID(req.Params)
			if r.endCall(id) {
				go r.deliver(&jsonrpc.Response{ID: id, Error: mcpgate.ErrNoResponse})
			}
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, outgoingKey{}, out), notificationTimeout)
	defer cancel()
	if err := r.Connection.Write(ctx, msg); err != nil {
		return r.loggable(err)
	}
	if ok && req.Method == "notifications/initialized" {
		r.listen.Do(func() { go r.followEvents() })
	}
	return nil
}

// endCall closes the stream of a stateless server's request, and reports whether it was unanswered.
func (r *remote) endCall(id jsonrpc.ID) bool {
	cancel, ok := r.calls.LoadAndDelete(id)
	if ok {
		cancel.(context.CancelFunc)()
	}
	return ok
}

// call sends a request, and answers it if the server will not.
func (r *remote) call(ctx context.Context, req *jsonrpc.Request) {
	err := r.Connection.Write(ctx, req)
	if err == nil || r.stateless && !r.endCall(req.ID) {
		return
	}
	refused, ok := errors.AsType[*refusedError](err)
	if ok {
		if refused.cause != nil && req.Method != discoverMethod { // older servers refuse that
			r.failures.Inc()
			if hasUserData(req) {
				r.logf("%s failed: %v", req.Method, refused.withoutText())
			} else {
				r.logf("%s failed: %v", req.Method, refused)
			}
		}
		r.deliver(refused.response(req))
	} else {
		r.deliver(&jsonrpc.Response{ID: req.ID, Error: r.lost(err)})
	}
	if req.Method == "initialize" || ok && refused.endsSession {
		r.stop(errNoSession)
	}
}

func (r *remote) Close() error {
	defer r.stop(io.EOF)
	if err := r.Connection.Close(); err != nil {
		return r.loggable(err)
	}
	return nil
}

// followEvents relays the messages that belong to no request, as long as the server offers them.
func (r *remote) followEvents() {
	for r.readEvents() {
		select {
		case <-r.open.Done():
			return
		case <-time.After(reconnectDelay):
		}
	}
}

// readEvents reads one event stream, and reports whether to open another.
func (r *remote) readEvents() bool {
	req, err := http.NewRequestWithContext(r.open, http.MethodGet, r.origin(), nil)
	if err != nil {
		return false
	}
	req.Header.Set("Accept", "text/event-stream")
	if id := r.SessionID(); id != "" {
		req.Header.Set(sessionHeader, id)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return true
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		return resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusConflict
	}
	scanEvents(resp.Body, r.deliver)
	return true
}

// scanEvents passes on the requests and notifications in a stream of server-sent events.
func scanEvents(stream io.Reader, deliver func(jsonrpc.Message)) {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, mcpgate.MaxMessage)
	for data := []byte(nil); lines.Scan() && len(data) <= mcpgate.MaxMessage; {
		if value, ok := bytes.CutPrefix(lines.Bytes(), []byte("data:")); ok {
			data = append(append(data, value...), '\n')
		} else if len(lines.Bytes()) == 0 {
			msg, _ := jsonrpc.DecodeMessage(data) // an event can be empty
			if req, ok := msg.(*jsonrpc.Request); ok {
				deliver(req)
			}
			data = nil
		}
	}
}
