package mcpgateway

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/internal/oversight/mcpgate"
)

const (
	// notificationTimeout limits a POST that carries no request.
	notificationTimeout = 30 * time.Second
	reconnectDelay      = 2 * time.Second
)

// transport prepares one session's connection to a server. It reads the server's secrets each time,
// so that they can be replaced while the gateway runs.
func (g *Gateway) transport(s *ServerConfig, logf func(string, ...any)) (mcp.Transport, error) {
	if s.URL != "" {
		name, value, err := s.credential()
		return &remote{url: s.URL, base: g.upstream, keyHeader: name, key: value, logf: logf}, err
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
	cmd.Dir, cmd.Stderr = s.dir, g.Stderr
	cmd.Env, err = s.environment()
	return &mcpgate.Process{Command: cmd, Logf: logf}, err
}

// remote is the transport and connection of a Streamable HTTP server. The SDK's transport carries the
// requests. It sets the version header and opens the event stream only for its own client, so this
// type does both. No header of the caller's reaches it.
type remote struct {
	mcp.Connection
	url            string
	base           http.RoundTripper
	keyHeader, key string
	logf           func(string, ...any)

	client   *http.Client
	version  atomic.Pointer[string] // negotiated
	open     context.Context        // ends on Close
	stop     context.CancelCauseFunc
	messages chan jsonrpc.Message
	listen   sync.Once
}

func (r *remote) Connect(ctx context.Context) (_ mcp.Connection, err error) {
	// A redirect would take the key and the arguments to a URL that is not configured.
	r.client = &http.Client{Transport: r, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	transport := &mcp.StreamableClientTransport{Endpoint: r.url, HTTPClient: r.client, MaxEventSize: mcpgate.MaxMessage}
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

func (r *remote) inspect(resp *jsonrpc.Response) {
	if _, fromServer := resp.Error.(*jsonrpc.Error); resp.Error != nil && !fromServer {
		resp.Error = r.lost(resp.Error)
	}
	if r.version.Load() == nil { // the first result is that of initialize
		if version := mcpgate.ParseObject(resp.Result).Text("protocolVersion"); version != "" {
			r.version.Store(&version)
		}
	}
}

// lost logs why a request got no response. The caller is not told, since the text can be the server's.
func (r *remote) lost(err error) error {
	if r.open.Err() == nil {
		r.logf("the MCP server did not answer: %v", r.redact(err))
	}
	return mcpgate.ErrNoResponse
}

func (r *remote) redact(err error) error {
	text := strings.ReplaceAll(err.Error(), r.url, "URL")
	if r.key != "" {
		text = strings.ReplaceAll(text, strings.TrimPrefix(r.key, "Bearer "), "KEY")
	}
	return errors.New(text)
}

func (r *remote) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if r.key != "" {
		req.Header.Set(r.keyHeader, r.key)
	}
	if version := r.version.Load(); version != nil {
		req.Header.Set(versionHeader, *version)
	}
	return r.base.RoundTrip(req)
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
		return msg, nil
	case <-r.open.Done():
		return nil, r.redact(context.Cause(r.open))
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Write does not wait for a request's POST, whose headers can come as late as its result.
func (r *remote) Write(ctx context.Context, msg jsonrpc.Message) error {
	req, ok := msg.(*jsonrpc.Request)
	if ok && req.IsCall() {
		go func() {
			if err := r.Connection.Write(r.open, req); err != nil {
				r.deliver(&jsonrpc.Response{ID: req.ID, Error: r.lost(err)})
			}
		}()
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, notificationTimeout)
	defer cancel()
	if err := r.Connection.Write(ctx, msg); err != nil {
		return r.redact(err)
	}
	if ok && req.Method == "notifications/initialized" {
		r.listen.Do(func() { go r.followEvents() })
	}
	return nil
}

func (r *remote) Close() error {
	defer r.stop(io.EOF)
	if err := r.Connection.Close(); err != nil {
		return r.redact(err)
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
	req, err := http.NewRequestWithContext(r.open, http.MethodGet, r.url, nil)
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
