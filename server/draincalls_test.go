package server

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// A call reaches its agent's home node through another one. A drain of either must wait for it.
func TestDrainWaitsForRelayedMCPCall(t *testing.T) {
	lane.Integration(t)
	started, release := make(chan struct{}), make(chan struct{})
	server := mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil)
	server.AddTool(&mcp.Tool{Name: "pay", InputSchema: map[string]any{"type": "object"}}, func(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		if strings.Contains(string(req.Params.Arguments), "slow") {
			close(started)
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "paid"}}}, nil
	})
	a := newMCPTest(t, 3, server, "")
	balancer := &roundRobin{base: a.client.Transport, token: a.holder(registry.Agent, nhi.ID{3}, mcpActions).token}
	nodes := a.Servers()
	balancer.use(nodes)
	session := balancer.connect(t, "2025-11-25")
	at := slices.IndexFunc(nodes, func(s *Server) bool { return strings.HasPrefix(session.ID(), s.identity.ID.String()) })
	home, entry, third := nodes[at], nodes[(at+1)%3], nodes[(at+2)%3]
	balancer.use([]*Server{entry})
	result := make(chan string, 1)
	go func() { result <- callPay(t, session, map[string]any{"slow": true}) }()
	<-started

	drained := make(chan *cretov1.DrainResponse, 2)
	for _, s := range []*Server{home, entry} {
		go func() {
			drained <- must((&clusterService{s: s}).Drain(t.Context(), &cretov1.DrainRequest{WaitNs: int64(time.Minute)}))
		}()
		eventually(t, "the node refuses connections and sessions", func() bool {
			conn, err := net.Dial("tcp", must(url.Parse(s.APIURL())).Host)
			if err == nil {
				_ = conn.Close()
			}
			return err != nil && !s.api.mcp.Ready()
		})
	}
	balancer.use([]*Server{third})
	if got := callPay(t, balancer.connect(t, "2026-07-28"), nil); got != "paid" || len(drained) > 0 {
		t.Errorf("got %q and %d finished drains, want a new call served while both wait", got, len(drained))
	}
	probe := httptest.NewRecorder()
	entry.api.http.Handler.ServeHTTP(probe, httptest.NewRequest(http.MethodGet, "/inference/readyz", nil))
	if probe.Code != http.StatusServiceUnavailable {
		t.Errorf("got status %d for the readiness check, want 503", probe.Code)
	}
	close(release)
	if got := <-result; got != "paid" {
		t.Errorf("got %q from the running call", got)
	}
	for range 2 {
		if n := (<-drained).GetRunningCalls(); n != 0 {
			t.Errorf("got %d running calls after the drain", n)
		}
	}
}
