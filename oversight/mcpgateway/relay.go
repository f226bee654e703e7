package mcpgateway

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// dialTimeout and skipTime are how long a failed node delays a request, and is then passed over.
	dialTimeout = 3 * time.Second
	skipTime    = 5 * time.Second
)

// Peers are the nodes behind one URL. Sessions and the keys of waiting calls are on one node, so each
// agent has a home node, to which the others relay its requests. Load balancers need no affinity.
type Peers interface {
	// Self is this node's ID, which has no dot.
	Self() string
	// Nodes returns the IDs of the nodes that can be an agent's home.
	Nodes() []string
	// Dial returns a connection that the node passes to ServeRelay.
	Dial(ctx context.Context, node string) (net.Conn, error)
}

var errNodeDown = errors.New("cannot reach the node")

// relay sends requests to other nodes, over one HTTP/2 connection each.
type relay struct {
	Peers
	transport *http.Transport
	log       *slog.Logger
	failed    sync.Map // the time of a node's last dial that timed out
}

func relayProtocols() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true) // inside the nodes' own TLS
	return p
}

func newRelay(peers Peers, log *slog.Logger) *relay {
	r := &relay{Peers: peers, log: log}
	r.transport = &http.Transport{
		Protocols: relayProtocols(), HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 10 * time.Second},
		IdleConnTimeout: time.Minute, DisableCompression: true, DialContext: r.dial,
	}
	return r
}

func (r *relay) dial(ctx context.Context, _, address string) (net.Conn, error) {
	node, _, _ := strings.Cut(address, ":")
	if at, ok := r.failed.Load(node); ok && time.Since(at.(time.Time)) < skipTime {
		return nil, errNodeDown
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := r.Dial(ctx, node)
	if err != nil {
		// A quick refusal delays nobody, and a node that restarts has new sessions at once.
		if ctx.Err() != nil {
			r.failed.Store(node, time.Now())
		}
		r.log.Debug("cannot relay to a node", "node", node, "err", err)
		return nil, errNodeDown
	}
	return conn, nil
}

// toHome relays a request to the agent's home node, and returns false if that is this one. Nodes are
// ranked by a hash, so only the agents of a failed node move.
func (r *relay) toHome(w http.ResponseWriter, req *http.Request, agent string) bool {
	nodes := r.Nodes()
	slices.SortFunc(nodes, func(a, b string) int {
		x, y := sha256.Sum256([]byte(a+agent)), sha256.Sum256([]byte(b+agent))
		return bytes.Compare(x[:], y[:])
	})
	for _, node := range nodes {
		if node == r.Self() {
			return false
		}
		if r.send(w, req, node) {
			return true
		}
	}
	return false
}

// send relays a request. It returns false if the node is down; the request can then still be served.
func (r *relay) send(w http.ResponseWriter, req *http.Request, node string) (sent bool) {
	sent = true
	proxy := httputil.ReverseProxy{
		Transport: r.transport, FlushInterval: -1, ErrorLog: slog.NewLogLogger(r.log.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", node },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if sent = !errors.Is(err, errNodeDown); sent {
				writeError(w, &httpError{http.StatusBadGateway, "the node that has this agent's calls failed" + mayHaveRun})
			}
		},
	}
	relayed := *req
	relayed.Body = io.NopCloser(req.Body) // the proxy closes it, also if it sent nothing
	proxy.ServeHTTP(w, &relayed)
	return sent
}

func (g *Gateway) sessionPrefix() string {
	if g.relay == nil {
		return ""
	}
	return g.relay.Self() + "."
}

// relayedKey marks the context of a request from another node, which is never relayed again.
type relayedKey struct{}

// canRelay reports whether a request may belong to another node.
func (g *Gateway) canRelay(r *http.Request) bool {
	return g.relay != nil && r.Context().Value(relayedKey{}) == nil
}

// ServeRelay serves the requests of another node until the connection closes. When the gateway stops,
// it tells that node to send no new ones.
func (g *Gateway) ServeRelay(ctx context.Context, conn net.Conn) {
	ctx, closed := context.WithCancel(context.WithValue(ctx, relayedKey{}, true))
	defer closed()
	server := &http.Server{
		Handler: g, Protocols: relayProtocols(), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 4096},
		ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(g.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	defer server.Close()
	defer context.AfterFunc(g.stopping, func() { _ = server.Shutdown(ctx) })() // it fails only if ctx ends
	_ = server.Serve(&oneConn{conn: &watchedConn{conn, closed}, addr: conn.LocalAddr()})
	<-ctx.Done()
}

// oneConn is a listener that has one connection.
type oneConn struct {
	conn net.Conn
	addr net.Addr
}

func (l *oneConn) Accept() (conn net.Conn, err error) {
	if conn, l.conn = l.conn, nil; conn == nil {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return l.addr }

type watchedConn struct {
	net.Conn
	closed func()
}

func (c *watchedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}
