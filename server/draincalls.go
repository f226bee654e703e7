package server

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/oversight/mcpgateway"
)

// isGatewayCall reports whether a restart would fail a request. Clients repeat or resume the others.
func isGatewayCall(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, inferencePrefix+"/") || mcpgateway.IsCall(r)
}

// draining reports whether the node is moving the clients of its HTTP API elsewhere.
func (h gatewayHost) draining() bool { return h.s.api != nil && h.s.api.calls.Begun() }

// countCalls wraps the HTTP API. During a drain, it fails the check that load balancers use.
func (h gatewayHost) countCalls(next http.Handler) http.Handler {
	return h.s.api.calls.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.draining() && r.URL.Path == inferencePrefix+"/readyz" {
			w.Header().Set("Cache-Control", "no-store")
			http.Error(w, "draining: The node is about to restart.", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	}), isGatewayCall)
}

// drain moves new model and MCP calls to the other nodes, and returns how many still run after wait.
// Load balancers get delay to notice that the node is not ready. Other clients move when it refuses
// their connections.
func (h gatewayHost) drain(ctx context.Context, delay, wait time.Duration) (running int) {
	s, a := h.s, h.s.api
	if a == nil {
		return 0
	}
	if voters(s.raft.State().Servers) < 2 { // calls can go nowhere else, so wait for a pause between them
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		a.calls.AwaitIdle(ctx, 0)
		return a.calls.Running()
	}
	if g := s.opt.Inference; g != nil {
		defer g.Settle(ctx)
	}
	a.calls.Begin()
	if ctxtime.Sleep(ctx, delay) != nil {
		return a.calls.Running()
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	sessions := make(chan int, 1)
	go func() { sessions <- a.mcp.StopWithin(ctx, wait) }() // other nodes relay calls to them
	a.calls.Close(ctx, a.http, s.listeners.API)
	return max(<-sessions, a.calls.Running())
}
