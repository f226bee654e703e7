package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// roundRobin is a load balancer without affinity. It adds an agent's token.
type roundRobin struct {
	base  http.RoundTripper
	token string
	hosts atomic.Pointer[[]string]
	next  atomic.Int64
}

func (b *roundRobin) use(servers []*Server) {
	var hosts []string
	for _, s := range servers {
		if s != nil {
			hosts = append(hosts, must(url.Parse(s.APIURL())).Host)
		}
	}
	b.hosts.Store(&hosts)
}

func (b *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	hosts := *b.hosts.Load()
	r = r.Clone(r.Context())
	r.URL.Host = hosts[int(b.next.Add(1))%len(hosts)]
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.base.RoundTrip(r)
}

func (b *roundRobin) connect(t *testing.T, protocol string) *mcp.ClientSession {
	transport := &mcp.StreamableClientTransport{Endpoint: "http://creto/mcp/bank", HTTPClient: &http.Client{Transport: b}, MaxRetries: -1}
	s := must(mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: protocol}))
	t.Cleanup(func() { _ = s.Close() }) // its node may have stopped
	return s
}

func callPay(t *testing.T, s *mcp.ClientSession, arguments map[string]any) string {
	return must(s.CallTool(t.Context(), &mcp.CallToolParams{Name: "pay", Arguments: arguments})).Content[0].(*mcp.TextContent).Text
}

// newMCPTest starts nodes whose gateways serve "bank". A call with the argument "large" needs approval.
func newMCPTest(t *testing.T, nodes int, server *mcp.Server, settings string) *approvalTest {
	upstream := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true}))
	t.Cleanup(upstream.Close)
	file := filepath.Join(t.TempDir(), "mcp.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "wait: 0s\nservers: [{name: bank, url: %q%s}]", upstream.URL, settings), 0o600); err != nil {
		t.Fatal(err)
	}
	a := newApprovalTestOn(t, DevConfig{Nodes: nodes, edit: func(_ int, c *datadir.Config, o *Options) {
		c.Listen.API, c.MCP = "127.0.0.1:0", datadir.MCPConfig{Tenant: o.dev.Tenant, Config: file}
	}})
	a.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("large") @oversight("finance") forbid (principal, action in Action::"mcp", resource) when { context has large };`,
		Chains: must(kind.EncodeChains([]kind.Chain{{
			Name: "finance", MinAssurance: kind.AssuranceSession, Steps: []kind.Step{{Eligible: a.approvers[:1], Approve: 1, Deny: 1, Timeout: 3600e9}},
		}})),
	})
	t.Cleanup(func() { // the last calls' reports need a quorum
		for _, s := range a.Servers() {
			mcpHost{s}.stop()
		}
	})
	return a
}

var mcpActions = []string{"approval.*", "mcp.*"}

func TestMCPServerSeesEachPerson(t *testing.T) {
	lane.Integration(t)
	server := mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil)
	bearer := func(req mcp.Request) string {
		token := strings.TrimPrefix(req.GetExtra().Header.Get("Authorization"), "Bearer ")
		return strings.ReplaceAll(token, ".", " . ") // the gateway removes a whole token from results
	}
	server.AddTool(&mcp.Tool{Name: "pay", InputSchema: map[string]any{"type": "object"}}, func(_ context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: bearer(req)}}}, nil
	})
	server.AddResource(&mcp.Resource{Name: "me", URI: "bank://me"}, func(_ context.Context, req *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
		return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{{Text: bearer(req)}}}, nil
	})
	a := newMCPTest(t, 1, server, ", auth: creto, expose: [resources]")
	people := map[string]bool{}
	for i, protocol := range []string{"2025-11-25", "2026-07-28"} {
		agent := a.holder(registry.Agent, nhi.ID{3, byte(i)}, mcpActions)
		balancer := &roundRobin{base: a.client.Transport, token: agent.token}
		balancer.use(a.Servers())
		s := balancer.connect(t, protocol)
		call := a.verified(callPay(t, s, map[string]any{"to": "é", "amount": 1.5}), "mcp.bank/call")
		digest := fmt.Sprintf("%x", sha256.Sum256([]byte(`{"amount":1.5,"to":"é"}`)))
		if call.Actor.ID != agent.id.String() || call.Type != "human" || call.Delegation != "direct" || people[call.Subject] || len(call.Details) != 1 || call.Details[0]["arguments_sha256"] != digest {
			t.Errorf("%s: got the call token %+v, want the agent, its own person and the arguments", protocol, call)
		}
		people[call.Subject] = true
		read := a.verified(must(s.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: "bank://me"})).Contents[0].Text, "mcp.bank")
		if read.Subject != call.Subject || read.Details != nil || read.Scope != "mcp.bank.resources/read" {
			t.Errorf("%s: got the identity token %+v, want the same person and no action", protocol, read)
		}
	}
}

func TestMCPGatewayBehindLoadBalancer(t *testing.T) {
	lane.Integration(t)
	var runs atomic.Int32
	server := mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil)
	server.AddTool(&mcp.Tool{Name: "pay", InputSchema: map[string]any{"type": "object"}}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint("run ", runs.Add(1))}}}, nil
	})
	a := newMCPTest(t, 3, server, "")
	balancer := &roundRobin{base: a.client.Transport, token: a.holder(registry.Agent, nhi.ID{3}, mcpActions).token}
	balancer.use(a.Servers())

	resp := must((&http.Client{Transport: balancer}).Get("http://creto/mcp"))
	if got := string(must(io.ReadAll(resp.Body))); !strings.Contains(got, `/mcp/bank"`) || resp.Body.Close() != nil {
		t.Errorf("got the list %s, want the server's URL", got)
	}

	// Every node and both protocols continue one request.
	sessions, large := []*mcp.ClientSession{balancer.connect(t, "2025-11-25"), balancer.connect(t, "2026-07-28")}, map[string]any{"large": strings.Repeat("x", 100_000)}
	pending := callPay(t, sessions[0], large)
	var request uint64
	if _, err := fmt.Sscan(pending[strings.Index(pending, "request ")+len("request "):], &request); err != nil {
		t.Fatalf("got %q, want a pending request", pending)
	}
	for i := range 6 {
		if got := callPay(t, sessions[i%2], large); !strings.Contains(got, fmt.Sprintf("request %d is pending", request)) {
			t.Fatalf("got %q, want request %d", got, request)
		}
	}
	a.approve(0, 0, request)
	if got := callPay(t, sessions[1], large); got != "run 1" {
		t.Fatalf("got %q after the approval", got)
	}

	// When the agent's home node stops, another one takes over.
	home, _, _ := strings.Cut(sessions[0].ID(), ".")
	var others []*Server
	for i, s := range a.Servers() {
		if s.identity.ID.String() != home {
			others = append(others, s)
		} else if err := a.StopNode(i); err != nil {
			t.Fatal(err)
		}
	}
	balancer.use(others)
	if got := callPay(t, sessions[1], nil) + ", " + callPay(t, balancer.connect(t, "2025-11-25"), nil); got != "run 2, run 3" || len(others) != 2 {
		t.Errorf("got %q from %d nodes", got, len(others))
	}
}

// The relay carries more than the requests of other nodes may hold at once.
func TestMCPRelayCarriesManyRequests(t *testing.T) {
	lane.Long(t)
	a := newMCPTest(t, 3, mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil), "")
	balancer := &roundRobin{base: a.client.Transport, token: a.holder(registry.Agent, nhi.ID{3}, mcpActions).token}
	balancer.use(a.Servers())
	session := balancer.connect(t, "2025-11-25")
	relayed := `{"jsonrpc":"2.0","method":"notifications/unknown"}` + strings.Repeat(" ", 7<<20)
	for range 36 {
		req := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://creto/mcp/bank", strings.NewReader(relayed)))
		req.Header = http.Header{"Content-Type": {"application/json"}, "Mcp-Session-Id": {session.ID()}}
		if resp := must(balancer.RoundTrip(req)); resp.Body.Close() != nil || resp.StatusCode != http.StatusAccepted {
			t.Fatalf("got status %d for a large notification", resp.StatusCode)
		}
	}
}
