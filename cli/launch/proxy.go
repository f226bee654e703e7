package launch

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/oversight/sessionid"
)

// maxReplay is the largest request that the proxy keeps for a second attempt. It is the gateway's
// default limit. Larger requests are forwarded once, as are those that do not fit in replayMemory.
const maxReplay = 32 << 20

const (
	replayMemory = 128 << 20 // the one caller gets half
	replayChunk  = 16 << 10
)

// keyHeaders are the headers besides Authorization in which clients send an API key.
var keyHeaders = []string{"X-Api-Key", "X-Goog-Api-Key"}

// Tokens supplies a token that changes during a run. A [session.Source] is one.
type Tokens interface {
	Token(ctx context.Context) (string, error)
	// Replace returns the successor of a rejected token, or the same one if there is none.
	Replace(ctx context.Context, rejected string) (string, error)
}

// StaticToken is a token that never changes.
type StaticToken string

// Token implements [Tokens].
func (t StaticToken) Token(context.Context) (string, error) { return string(t), nil }

// Replace implements [Tokens].
func (t StaticToken) Replace(context.Context, string) (string, error) { return string(t), nil }

// A Proxy forwards model and MCP calls to the gateways with the current token. Its clients use a
// random key that stays valid for as long as they run.
type Proxy struct {
	// Gateway is what clients use in place of the real one.
	Gateway Gateway

	unsupervisedOnly atomic.Bool             // see RequireUnsupervised
	hookMissing      atomic.Bool             // a response was withheld, so retries would only cost money
	mcpTarget        atomic.Pointer[url.URL] // see FindMCP
	gatewayTools     atomic.Pointer[string]  // see AddMCP
	tokens           Tokens
	replays          *membudget.Pool
	transport        outproxy.Transport
	forward          httputil.ReverseProxy
	server           http.Server
}

// StartProxy listens on loopback until Close. gatewayURL ends in /v1, or is empty for only MCP calls.
func StartProxy(ctx context.Context, gatewayURL string, tokens Tokens, transport outproxy.Transport) (*Proxy, error) {
	target, err := parseGatewayURL(strings.TrimSuffix(gatewayURL, "/v1"))
	if gatewayURL == "" {
		target = new(url.URL) // the transport refuses it
	} else if err != nil {
		return nil, err
	}
	listener, err := session.ListenLoopback(ctx)
	if err != nil {
		return nil, err
	}
	p := &Proxy{
		Gateway: Gateway{URL: "http://" + listener.Addr().String() + "/v1", Token: "creto-run-" + rand.Text()},
		tokens:  tokens, transport: transport.Clone(), replays: membudget.New(replayMemory),
	}
	p.transport.DisableCompression, p.transport.MaxIdleConnsPerHost = true, 32
	// A connection that died while the machine slept must not hold a call for long.
	p.transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 15 * time.Second}
	silent := log.New(io.Discard, "", 0) // the terminal belongs to the program
	p.forward = httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { p.route(r, target) },
		Transport: roundTripper(p.roundTrip), ModifyResponse: p.checkSupervision,
		FlushInterval: -1, ErrorHandler: writeFailure, ErrorLog: silent,
	}
	p.server = http.Server{Handler: http.HandlerFunc(p.serve), ReadHeaderTimeout: 30 * time.Second, ErrorLog: silent}
	go p.server.Serve(listener) //nolint:errcheck // it ends with Close
	return p, nil
}

// Close ends the proxy and its open calls.
func (p *Proxy) Close() error {
	defer p.transport.CloseIdleConnections()
	return p.server.Close()
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	isKey := func(text string) bool { return subtle.ConstantTimeCompare([]byte(text), []byte(p.Gateway.Token)) == 1 }
	scheme, bearer, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	inHeader := slices.ContainsFunc(keyHeaders, func(name string) bool { return isKey(r.Header.Get(name)) })
	if !inHeader && (!strings.EqualFold(scheme, "Bearer") || !isKey(strings.TrimSpace(bearer))) {
		writeError(w, r, &wire.Error{
			Status: http.StatusUnauthorized, Code: "invalid_api_key",
			Message: "The API key is missing or invalid. Use the key that `creto run` put in the program's environment.",
		})
		return
	}
	if p.hookMissing.Load() {
		writeFailure(w, r, errSupervised)
		return
	}
	p.forward.ServeHTTP(w, r)
}

// route sends a request to the MCP gateway or to the inference gateway. The latter learns which tools
// the former checks, because the hook leaves no decision on those.
func (p *Proxy) route(r *httputil.ProxyRequest, inference *url.URL) {
	if mcp := p.mcpTarget.Load(); mcp != nil && strings.HasPrefix(path.Clean(r.Out.URL.Path), "/mcp/") {
		rewrite(r, mcp)
		return
	}
	rewrite(r, inference)
	r.Out.Header.Set(sessionid.Header, SessionID())
	if tools := p.gatewayTools.Load(); tools != nil {
		r.Out.Header.Set("Creto-Gateway-Tools", *tools)
	}
}

// rewrite keeps a request below the gateway's path, so that the token reaches no other service on its host.
func rewrite(r *httputil.ProxyRequest, target *url.URL) {
	if clean := path.Clean("/" + r.Out.URL.Path); clean != r.Out.URL.Path {
		r.Out.URL.Path, r.Out.URL.RawPath = clean, ""
	}
	r.SetURL(target)
	for _, name := range keyHeaders {
		r.Out.Header.Del(name)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// roundTrip repeats a request once if the gateway rejects the token. That is safe because the
// gateway answers 401 only before it has reserved anything.
func (p *Proxy) roundTrip(r *http.Request) (*http.Response, error) {
	ticket := p.replays.Hold("", 0)
	context.AfterFunc(r.Context(), ticket.Close)
	var kept bytes.Buffer
	complete := r.Body == nil
	for !complete && kept.Len() <= maxReplay && ticket.Take(replayChunk) {
		_, err := io.CopyN(&kept, r.Body, replayChunk)
		if complete = errors.Is(err, io.EOF); err != nil && !complete {
			return nil, err
		}
	}
	body := kept.Bytes()
	send := func(token string) (*http.Response, error) {
		out := r.Clone(r.Context())
		out.Header.Set("Authorization", "Bearer "+token)
		switch {
		case !complete:
			out.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
		case len(body) > 0:
			out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
			out.Body, _ = out.GetBody()
		}
		return p.transport.RoundTrip(out)
	}
	token, err := p.tokens.Token(r.Context())
	if err != nil {
		return nil, tokenError{err}
	}
	resp, err := send(token)
	if err != nil || resp.StatusCode != http.StatusUnauthorized || !complete {
		return resp, err
	}
	fresh, err := p.tokens.Replace(r.Context(), token)
	if err == nil && fresh == token {
		return resp, nil
	}
	resp.Body.Close()
	if err != nil {
		return nil, tokenError{err}
	}
	return send(fresh)
}

// tokenError means that the proxy has no token.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

func writeFailure(w http.ResponseWriter, r *http.Request, err error) {
	e := &wire.Error{Status: http.StatusBadGateway, Code: "gateway_unreachable", Message: "Cannot reach the Creto gateway: " + err.Error(), Retry: true}
	if _, ok := errors.AsType[tokenError](err); ok {
		e.Status, e.Code, e.Message = http.StatusServiceUnavailable, "token_unavailable", "Cannot get a Creto token now: "+err.Error()
	}
	if errors.Is(err, errSupervised) {
		e = &wire.Error{
			Status: http.StatusBadRequest, Code: "hook_missing", // after 403, Claude Code asks the user to log in
			Message: "This agent is supervised, but the program started without its hook because the gateway was unavailable. Start it again with `creto run`.",
		}
	}
	if refusal, ok := errors.AsType[*session.Refusal](err); ok {
		e = &wire.Error{Status: http.StatusUnauthorized, Code: "invalid_api_key", Message: "Cannot get a Creto token: " + refusal.Error() + "."}
	}
	writeError(w, r, e)
}

// writeError answers in the error format of the API that was called.
func writeError(w http.ResponseWriter, r *http.Request, e *wire.Error) {
	api := wire.Chat
	switch route := r.URL.Path; {
	case strings.HasPrefix(route, "/model/"):
		api = wire.Converse
	case r.Header.Get("Anthropic-Version") != "" || strings.HasSuffix(route, wire.Messages.Path()) || strings.Contains(route, "/publishers/anthropic/"):
		api = wire.Messages
	case geminiRoute.MatchString(route):
		api = wire.GenerateContent
	}
	e.Write(w, api)
}

var geminiRoute = regexp.MustCompile(`:(generateContent|streamGenerateContent|countTokens)$`)
