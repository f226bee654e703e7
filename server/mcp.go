package server

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	"github.com/creto-systems/creto/oversight/mcprelay"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	// mcpTimeout limits one RPC of the MCP gateway, including retries.
	mcpTimeout = 30 * time.Second
	// mcpDrain must leave room for the node's own shutdown in the stop timeout of creto.service.
	mcpDrain = 25 * time.Second
)

// mcpHost runs the MCP gateway in a node. It implements mcpgateway.Peers.
type mcpHost struct{ s *Server }

// newGateway returns the node's MCP gateway, or nil if it has none. conn reaches the node's own API.
// An invalid file does not stop the node; the gateway then refuses requests.
func (h mcpHost) newGateway(ctx context.Context, conn grpc.ClientConnInterface, tokens connection.Tokens, signIn *oauth.Server) *mcpgateway.Gateway {
	s := h.s
	if !s.cfg.MCP.Enabled() {
		return nil
	}
	o := mcpgateway.Options{
		Cluster: retryingConn{conn}, Tenant: s.cfg.MCP.Tenant, Timeout: mcpTimeout, Drain: mcpDrain,
		Log: s.log.With("component", "mcp"), Origin: s.consoleOrigin(), Peers: h, Tokens: tokens,
		RecordTools:     newToolService(s).RecordTools,
		OpenClientToken: func(text string) (token, server string) { return signIn.OpenClientToken(s.cfg.MCP.Tenant, text) },
		ConnectionsURL:  s.consoleOrigin() + console.ConnectionsPath(s.cfg.MCP.Tenant),
		SetAliases:      s.domains.Escapes.SetAliases,
	}
	for _, provider := range s.cfg.Console.OIDC {
		if provider.Tenant == o.Tenant {
			o.Issuer = o.Origin + oauth.Prefix + "tenants/" + o.Tenant.String()
		}
	}
	g := mcpgateway.New(ctx, s.cfg.Path(datadir.MCPDir), o)
	_ = upstreamHost(h).loadMCP(g) // it logs the error
	return g
}

// gateway returns nil if the node has none.
func (h mcpHost) gateway() *mcpgateway.Gateway {
	if h.s.api == nil {
		return nil
	}
	return h.s.api.mcp
}

// run stops the gateway of a node that has failed.
func (h mcpHost) run(ctx context.Context) error {
	<-ctx.Done()
	h.gateway().Stop()
	return nil
}

// stop lets running calls finish, for which they need the node. New ones go to other nodes meanwhile.
func (h mcpHost) stop() {
	g := h.gateway()
	if g == nil {
		return
	}
	wait, done := g.Stop(), make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	select {
	case <-done:
	case <-time.After(mcpDrain + time.Second): // without a quorum, the calls' reports would take longer
	}
}

// mountMCP routes requests to the gateway, which has its own body limits and deadlines.
func mountMCP(gateway, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(strings.TrimPrefix(r.URL.Path, mcpgateway.MetadataPrefix)+"/", mcpgateway.Prefix+"/") {
			next.ServeHTTP(w, r)
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // fails only if the caller is gone
		gateway.ServeHTTP(w, r)
	})
}

// retryingConn repeats a call while the node is unavailable, as during an election.
type retryingConn struct{ grpc.ClientConnInterface }

func (c retryingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	for {
		err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
		if status.Code(err) != codes.Unavailable {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

func (h mcpHost) Self() string { return h.s.identity.ID.String() }

func (h mcpHost) Nodes() (nodes []string) {
	for _, m := range h.s.raft.State().Servers {
		if m.Voter && (m.ID != h.Self() || h.ready()) {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

func (h mcpHost) Dial(ctx context.Context, node string) (net.Conn, error) {
	id, err := nhi.ParseID(node)
	if err != nil {
		return nil, err
	}
	conn, err := h.s.conns.to(id)
	if err != nil {
		return nil, err
	}
	return mcprelay.Dial(ctx, conn)
}

// ready reports whether the node takes new MCP sessions.
func (h mcpHost) ready() bool {
	g := h.gateway()
	return g != nil && g.Ready() && !h.s.drains.On()
}

// newMCPRelay returns the service through which other nodes reach the gateway.
func newMCPRelay(s *Server) *mcprelay.Service {
	return &mcprelay.Service{Ready: mcpHost{s}.ready, Serve: func(ctx context.Context, conn net.Conn) {
		defer conn.Close()
		go s.api.mcp.ServeRelay(ctx, conn)
		select {
		case <-s.drains.Begun(): // the node now refuses the gateway's RPCs
		case <-ctx.Done():
		}
	}}
}
