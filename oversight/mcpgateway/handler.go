package mcpgateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	// Prefix is the path of the list of servers. A server's path is Prefix + "/" + its name.
	Prefix = "/mcp"
	// MetadataPrefix, followed by a server's path, tells a client where to sign in (RFC 9728).
	MetadataPrefix = "/.well-known/oauth-protected-resource"

	sessionHeader = "Mcp-Session-Id"
	versionHeader = "Mcp-Protocol-Version"
	readTimeout   = 2 * time.Minute
	// writeTimeout disconnects a client that has stopped reading.
	writeTimeout = time.Minute
	// recheckTimeout limits the check of a token that was valid before.
	recheckTimeout = 2 * time.Second
)

// httpError is a refusal of an HTTP request. The caller sees its text.
type httpError struct {
	status int
	text   string
}

func (e *httpError) Error() string { return e.text }

var errBusy = &httpError{http.StatusTooManyRequests, membudget.Busy}

func (g *Gateway) newRoutes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle(Prefix+"/{server}", g.endpoint(g.serveMCP))
	mux.Handle(Prefix+"/{server}/{$}", g.endpoint(g.serveMCP))
	mux.Handle("GET "+Prefix, g.endpoint(g.serveList))
	mux.HandleFunc("GET "+MetadataPrefix+Prefix+"/{server}", g.serveMetadata)
	return mux
}

func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.routes.ServeHTTP(deadlineWriter{w}, r)
}

// IsCall reports whether a request is for the gateway and ends by itself, unlike a subscription.
func IsCall(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, Prefix+"/") && r.Header.Get(methodHeader) != listenMethod
}

// endpoint adds the checks and the error responses of the routes that need a token.
func (g *Gateway) endpoint(serve func(http.ResponseWriter, *http.Request, *caller) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c, err := g.callerOf(r)
		switch {
		case r.Header.Get("Origin") != "":
			err = &httpError{http.StatusForbidden, "the gateway does not serve web pages; send no Origin header"}
		case g.config.Load() == nil:
			err = &httpError{http.StatusServiceUnavailable, "the MCP gateway's configuration is invalid; the node's log has the cause"}
		case err == nil:
			err = serve(w, r, c)
		}
		if err == nil {
			return
		}
		refusal, ok := errors.AsType[*httpError](err)
		if !ok {
			g.Log.Error("cannot start a session", "server", r.PathValue("server"), "err", err)
			refusal = &httpError{http.StatusBadGateway, "the gateway cannot start the MCP server; its log has the cause"}
		}
		if refusal.status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", g.challenge(r))
		}
		g.metrics.refusals.WithLabelValues(strconv.Itoa(refusal.status)).Inc()
		writeError(w, refusal)
	}
}

func writeError(w http.ResponseWriter, e *httpError) {
	if e.status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, e.status, map[string]any{"jsonrpc": "2.0", "id": nil, "error": jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: e.text}})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(mcpgate.Marshal(body)) // the caller may have left
}

// serveMCP serves a server's endpoint.
func (g *Gateway) serveMCP(w http.ResponseWriter, r *http.Request, c *caller) (err error) {
	name, id := r.PathValue("server"), r.Header.Get(sessionHeader)
	if node, _, ok := strings.Cut(id, "."); ok && g.canRelay(r) && node != g.relay.Self() && slices.Contains(g.relay.Nodes(), node) && g.relay.send(w, r, node) {
		return nil
	}
	var s *session
	if id != "" {
		s = g.find(sessionKey{name: name, id: id})
	}
	err = authenticate(r.Context(), c, s)
	if errors.Is(err, errToken) && id != "" && !g.config.Load().inNode {
		return errSessionMissing // clients of a separate gateway reconnect with a new token on this status
	}
	if err != nil {
		return err
	}
	server := g.config.Load().server(name)
	switch {
	case server == nil:
		return &httpError{http.StatusNotFound, fmt.Sprintf("the gateway has no server named %.64q", name)}
	case !slices.Contains([]string{http.MethodGet, http.MethodPost, http.MethodDelete}, r.Method):
		w.Header().Set("Allow", "GET, POST, DELETE")
		return &httpError{http.StatusMethodNotAllowed, "use GET, POST or DELETE"}
	case id != "" && (s == nil || s.callers.latest.Load().principal != c.principal):
		if last, ok := parseEventID(r.Header.Get(resumeHeader)); ok && r.Method == http.MethodGet {
			return serveLost(w, r, last, "the gateway lost the session, as when its node fails")
		}
		return errSessionMissing
	case s == nil && r.Method != http.MethodPost:
		return errNeedsSession
	case s == nil && g.canRelay(r) && g.relay.toHome(w, r, c.agent):
		return nil
	case r.Method == http.MethodPost:
		return g.servePost(w, r, c, server, s)
	case r.Method == http.MethodDelete:
		s.use(c)()
		s.end()
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	defer s.use(c)()
	return s.serveEvents(w, r, c)
}

// authenticate checks the token of every request, so that a client learns when to renew it. A session's
// own token still passes while the cluster is unavailable; the gate then refuses what needs policy.
func authenticate(ctx context.Context, c *caller, s *session) error {
	if s == nil {
		return c.authenticate(ctx)
	}
	known := s.callers.latest.Load()
	if known.id != c.id {
		return c.authenticate(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	if err := c.authenticate(ctx); err == nil || errors.Is(err, errToken) {
		return err
	}
	c.principal, c.unaccepted = known.principal, known.unaccepted
	return nil
}

// servePost passes a client's message to its session, which is nil if the request names none.
func (g *Gateway) servePost(w http.ResponseWriter, r *http.Request, c *caller, server *ServerConfig, s *session) error {
	limit := g.config.Load().MaxRequestBytes
	ticket := g.memory.requests.Reserve(r, c.agent, requestCost(membudget.BodySize(r, limit), 0))
	if ticket == nil {
		return errBusy
	}
	release := sync.OnceFunc(ticket.Close)
	kept := false // by a request's stream
	defer func() {
		if !kept {
			release()
		}
	}()
	msg, err := readMessage(w, r, ticket, limit)
	if err != nil {
		return err
	}
	call, _ := msg.(*jsonrpc.Request)
	initializes := call != nil && call.IsCall() && call.Method == "initialize"
	switch {
	case s != nil && initializes:
		return &httpError{http.StatusBadRequest, "the session is already initialized"}
	case s != nil && call != nil && namesVersion(call): // it would evade checkStateless
		return &httpError{http.StatusBadRequest, "a request that names its protocol version in _meta cannot have a session"}
	case s != nil:
	case !initializes && (!isStateless(r, call) || server.URL == "" && !server.Stateless):
		return errNeedsSession
	case !call.IsCall(): // the stateless protocol has no notifications over HTTP
		w.WriteHeader(http.StatusAccepted)
		return nil
	default:
		if !initializes {
			if problem := checkStateless(r.Header, call); problem != nil {
				writeJSON(w, http.StatusBadRequest, map[string]any{"jsonrpc": "2.0", "id": call.ID.Raw(), "error": problem})
				return nil
			}
		}
		if s, err = g.startSession(c, server, !initializes); err != nil {
			return err
		}
	}
	defer s.use(c)()
	if call != nil {
		call.Extra = &origin{caller: c, params: paramHeaders(r.Header)}
	}
	if call == nil || !call.IsCall() {
		if call != nil && call.Method == "notifications/cancelled" {
			s.cancel(mcpgate.CancelledID(call.Params))
		}
		s.deliver(msg)
		w.WriteHeader(http.StatusAccepted)
		return nil
	}
	req, err := s.begin(call, release)
	if err != nil {
		return err
	}
	kept = req.method != listenMethod
	o := readOptions{delay: headerDelay, prime: !s.stateless() && r.Header.Get(versionHeader) >= primingVersion}
	switch req.method {
	case "initialize":
		w.Header().Set(sessionHeader, s.id)
	case listenMethod:
		release()
		o.ended = c.ended
	case discoverMethod: // its status tells the client which protocol to use
		o.delay = discoverTimeout + time.Second
		defer time.AfterFunc(discoverTimeout, func() { _ = s.respond(&jsonrpc.Response{ID: req.gateID, Error: mcpgate.ErrNoResponse}) }).Stop()
	}
	s.serveRequest(w, r, req, o)
	return nil
}

// readMessage returns the message in a POST's body.
func readMessage(w http.ResponseWriter, r *http.Request, ticket *membudget.Ticket, limit int64) (jsonrpc.Message, error) {
	if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); media != "application/json" {
		return nil, &httpError{http.StatusUnsupportedMediaType, "Content-Type must be application/json"}
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, &httpError{http.StatusRequestEntityTooLarge, fmt.Sprintf("the request has more than %d bytes (max_request_bytes)", limit)}
	}
	values := membudget.JSONValues(body)
	if values > maxValues {
		return nil, &httpError{http.StatusRequestEntityTooLarge, fmt.Sprintf("the request has more than %d JSON values", maxValues)}
	}
	if !ticket.Resize(r.Context(), requestCost(int64(len(body)), values)) {
		return nil, errBusy
	}
	msg, decodeErr := jsonrpc.DecodeMessage(body)
	if err != nil || decodeErr != nil {
		return nil, &httpError{http.StatusBadRequest, "the body must be one JSON-RPC message"}
	}
	req, _ := msg.(*jsonrpc.Request)
	var id jsonrpc.ID
	if req != nil {
		id = req.ID
	} else {
		id = msg.(*jsonrpc.Response).ID
	}
	if text, _ := id.Raw().(string); len(text) > maxIDLength {
		return nil, &httpError{http.StatusBadRequest, fmt.Sprintf("the message's ID has more than %d bytes", maxIDLength)}
	}
	return msg, nil
}

// deadlineWriter limits each write of a response, which as a whole can last for hours.
type deadlineWriter struct{ http.ResponseWriter }

func (w deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w deadlineWriter) Write(p []byte) (int, error) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)) // the write reports a closed connection
	return w.ResponseWriter.Write(p)
}
