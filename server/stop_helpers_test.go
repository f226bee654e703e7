package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/agents"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/meter/enforce"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mcpgate"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const stopResource = "test://rates"

var stopActions = []string{"approval.*", "egress.*", "inference.*", "mcp.*", "pay", "quota.*", "sandbox.*", "tool.*", "usage"}

// stopTest is a node with both gateways, an MCP server, and a sandbox node that runs nothing.
type stopTest struct {
	*approvalTest
	reader        *grpc.ClientConn
	sdk           *creto.Client // with the tenant's read token, so that only the ledger refuses a signed event
	authority     *creto.Agent
	inferenceURL  string
	mcpURL        string
	mcpServer     *mcp.Server
	node          *grpc.ClientConn
	nodeKey       nhi.Signer
	tenantStopped bool
}

func newStopTest(t *testing.T) *stopTest {
	s := &stopTest{approvalTest: newApprovalTestOn(t, DevConfig{Nodes: 1})}
	s.reader = s.dial(0, s.ReadToken, false)
	s.sdk = must(creto.Dial(t.Context(), creto.Options{Addrs: []string{s.Servers()[0].GRPCAddr()}, CA: s.AdminSVID.Bundle, Token: s.ReadToken}))
	t.Cleanup(func() { _ = s.sdk.Close() })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: s.sdk, Signer: s.AuthorityKey, ID: s.Authority, Tenant: s.Tenant}))
	s.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);
@id("api") permit (principal, action in Action::"egress", resource == Resource::"api.test");`,
		Soft: `@id("pay") @oversight("ops") forbid (principal, action == Action::"pay", resource);
@id("egress") @oversight("ops") forbid (principal, action in Action::"egress", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{
			Name: "ops", MinAssurance: kind.AssuranceSession, Steps: []kind.Step{{Eligible: s.approvers[:1], Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})),
	})
	team := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	s.byAuthority(meterkind.Set, meterkind.QuotaBody{Account: team, Meter: "cost_usd", Period: meterkind.Total, Limit: 1e9, Mode: meterkind.Block})
	rules := &accesskind.RulesBody{Rules: []accesskind.Rule{{Group: "engineers", Account: team, Actions: []string{"approval.request", "tool.*"}}}}
	must(s.authority.Do(t.Context(), accesskind.Rules, must(accesskind.Encode(rules))))
	s.startInferenceGateway()
	s.startMCPGateway()
	s.startSandboxNode()
	return s
}

// with returns the same cluster for a subtest.
func (s stopTest) with(t *testing.T) *stopTest {
	b := &budgetTest{cluster: &cluster{s.Dev, t}}
	s.approvalTest = &approvalTest{budgetTest: b, approvers: s.approvers}
	return &s
}

func (s *stopTest) noError(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stopTest) inAnHour() int64 { return s.Clock.Now().Add(time.Hour).UnixNano() }

// background runs a service until the test ends.
func (s *stopTest) background(run func(context.Context) error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = run(s.t.Context()) // a failure shows in the paths that use the service
	}()
	s.t.Cleanup(func() { <-done })
}

func (s *stopTest) startInferenceGateway() {
	t := s.t
	book := must(price.ParseBook([]byte(`{"id": "models", "currency": "USD", "effective": "1970-01-01T00:00:00Z", "charges": [
		{"id": "in", "meter": "llm_tokens_input", "tiers": [{"price": "0.000003"}]},
		{"id": "out", "meter": "llm_tokens_output", "tiers": [{"price": "0.000015"}]}]}`)))
	body := &meterkind.BookBody{SHA256: book.Hash(), ID: book.ID, Currency: book.Currency}
	clerk, key := s.register(s.reader, registry.Human)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: clerk, Roles: []roles.Role{roles.Billing}})
	s.byAuthority(meterkind.BookPropose, body)
	s.byAuthority(meterkind.BookStore, &meterkind.BookTextBody{SHA256: book.Hash(), Parts: 1, Text: book.Canonical()})
	s.submit(s.reader, key, s.event(s.Tenant, clerk, meterkind.BookActivate, body))

	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"type": "message", "content": [], "stop_reason": "end_turn", "input_tokens": 1, "usage": {"input_tokens": 1, "output_tokens": 1}}`)
	}))
	t.Cleanup(provider.Close)
	store := agents.Store{Dir: t.TempDir()}
	m := agents.Manager{Client: s.sdk, Tenant: s.Tenant, Store: store, Authority: agents.Signer{ID: s.Authority, Key: s.AuthorityKey}}
	must(m.RegisterGateway(t.Context(), "gateway"))
	g := must(gateway.Start(t.Context(), &gateway.Config{
		Listen: "127.0.0.1:0", DataDir: store.Dir, Wait: time.Minute,
		Cluster: gateway.ClusterConfig{
			Addresses: []string{s.Servers()[0].GRPCAddr()}, CAFile: s.AdminSVID.Bundle,
			KeyFile: store.KeyFile(agents.GatewayFiles), TokenFile: store.TokenFile(agents.GatewayFiles),
		},
		Deployments: []gateway.DeploymentConfig{{Name: "m", URL: provider.URL, Model: "m"}},
	}, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { s.noError(g.Close(context.WithoutCancel(t.Context()))) })
	s.inferenceURL = g.URL()
}

func (s *stopTest) startMCPGateway() {
	s.mcpServer = mcp.NewServer(&mcp.Implementation{Name: "test"}, &mcp.ServerOptions{
		CompletionHandler: func(context.Context, *mcp.CompleteRequest) (*mcp.CompleteResult, error) {
			return new(mcp.CompleteResult), nil
		},
		SubscribeHandler:   func(context.Context, *mcp.SubscribeRequest) error { return nil },
		UnsubscribeHandler: func(context.Context, *mcp.UnsubscribeRequest) error { return nil },
	})
	s.mcpServer.AddTool(&mcp.Tool{Name: "t", InputSchema: map[string]any{"type": "object"}}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return new(mcp.CallToolResult), nil
	})
	s.mcpServer.AddResource(&mcp.Resource{Name: "r", URI: stopResource}, func(context.Context, *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
		return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{{Text: "1.08"}}}, nil
	})
	s.mcpServer.AddPrompt(&mcp.Prompt{Name: "p"}, func(context.Context, *mcp.GetPromptRequest) (*mcp.GetPromptResult, error) {
		return new(mcp.GetPromptResult), nil
	})
	upstream := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s.mcpServer }, nil))
	s.t.Cleanup(upstream.Close)
	file := filepath.Join(s.t.TempDir(), "mcp.yaml")
	s.noError(os.WriteFile(file, fmt.Appendf(nil, "servers: [{name: s, url: %q, expose: [resources, prompts]}]", upstream.URL), 0o600))
	g := must(mcpgateway.Listen(s.t.Context(), must(mcpgateway.LoadConfig(file, "127.0.0.1:0")), mcpgateway.Options{
		Cluster: s.dial(0, "", false), Tenant: s.Tenant, Timeout: time.Minute, Log: slog.New(slog.DiscardHandler), Stderr: io.Discard,
	}, nil))
	s.background(g.Run)
	s.mcpURL = g.URL() + "/s"
}

// startSandboxNode joins a node that answers every relayed call with an empty response.
func (s *stopTest) startSandboxNode() {
	template := &sandboxkind.TemplateBody{Name: "python", Image: "host", Digest: nhi.Digest{1}, Class: sandboxkind.UserspaceKernel, Resources: sandboxkind.DefaultResources()}
	s.byAuthority(sandboxkind.SetTemplate, template)
	s.node, s.nodeKey = s.offeringNode(template.ID())
	var id nhi.ID
	s.view(func(v ledger.View) { id = sandbox.Nodes(v)[0].ID })
	rpc := cretov1.NewSandboxNodeServiceClient(s.node)
	must(rpc.OfferSandboxes(s.t.Context(), &cretov1.OfferSandboxesRequest{Tenant: s.Tenant[:], Envelope: s.sign(s.nodeKey, s.event(s.Tenant, id, sandboxkind.Offer, &sandboxkind.OfferBody{
		Classes: []sandboxkind.Class{template.Class}, Templates: []nhi.Digest{template.ID()}, Capacity: 64, TTL: int64(10 * time.Minute), Lease: int64(10 * time.Minute),
	}))}))
	stream := must(rpc.Attach(s.t.Context()))
	s.noError(stream.Send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Tenant{Tenant: s.Tenant[:]}}))
	must(stream.Recv())
	s.background(func(context.Context) error {
		for {
			m, err := stream.Recv()
			if call := m.GetCall(); call != nil {
				err = stream.Send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Reply{Reply: &cretov1.RelayedReply{Id: call.GetId()}}})
			}
			if err != nil {
				return err
			}
		}
	})
}

func (s *stopTest) view(fn func(ledger.View)) {
	s.noError(s.Servers()[0].newApprovalService().Current(s.t.Context(), s.Tenant, func(state *approvalapi.State) error {
		fn(state.View)
		return nil
	}))
}

// stopIdentity is an identity with its key. An agent with a delegation also has the other fields.
type stopIdentity struct {
	id     nhi.ID
	key    *nhi.PrivateKey
	body   *registry.Link
	linkID nhi.LinkID
	signer *creto.Agent
}

// stopAgent is a sub-agent with a key and a token, and a signed-in person's agent.
type stopAgent struct {
	*stopTest
	stopTarget
	stopIdentity
	account  nhi.ID
	conn     *grpc.ClientConn // with the token
	leased   bool             // its enforcer has taken a lease
	personal stopTarget
	person   accessapi.Person
}

func (s *stopTest) newIdentity(typ registry.Type) (i stopIdentity) {
	i.id, i.key = s.register(s.reader, typ)
	return i
}

func (s *stopTest) newAgent() *stopAgent {
	a := &stopAgent{stopTest: s, account: must(nhi.NewID(rand.Reader))}
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: a.account, Type: "agent"})
	parent := a.newRootAgent()
	a.stopIdentity = must(a.delegateTo(parent, s.newIdentity(registry.Agent)))
	token := s.newToken(registry.TokenCreateBody{Agent: a.id, Link: a.linkID, Account: a.account, Actions: stopActions})
	a.stopTarget = stopTarget{agent: a.id, parent: parent.id, owner: parent.body.Issuer, link: a.linkID, token: token}
	a.conn = s.dial(0, token, false)

	a.person = accessapi.Person{Issuer: "https://id.example.com", Subject: a.id.String(), Name: "p" + a.id.String(), Groups: []string{"engineers"}}
	g := must(s.Servers()[0].newAccessService().SignIn(s.t.Context(), s.Tenant, a.person))
	a.personal, a.person.Agent = stopTarget{agent: g.Agent, parent: g.Person, owner: g.Person, link: g.Link, token: g.Token}, g.Agent
	return a
}

// newRootAgent returns an agent of a new owner.
func (a *stopAgent) newRootAgent() stopIdentity {
	owner, i := a.newIdentity(registry.Human), a.newIdentity(registry.Agent)
	i.body = &registry.Link{
		Issuer: owner.id, Subject: i.id, SubjectKey: i.key.Public().ID(), MaxDepth: 3, Redelegate: true, Expires: time.Now().Add(2 * time.Hour).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{"*"}, Resource: "*"}},
	}
	i.linkID = a.registerLink(a.reader, owner.key, i.body)
	return a.withSigner(i)
}

func (a *stopAgent) withSigner(i stopIdentity) stopIdentity {
	i.signer = must(creto.NewAgent(creto.AgentConfig{Client: a.sdk, Signer: i.key, ID: i.id, Link: i.linkID, Account: a.account, Tenant: a.Tenant, LedgerID: a.LedgerID}))
	return i
}

func (a *stopAgent) delegateTo(issuer, i stopIdentity) (stopIdentity, error) {
	i.body = registry.Child(issuer.body, issuer.linkID, i.id, i.key.Public().ID(), must(nhi.NewID(rand.Reader)))
	body, signature, id, err := registry.SignLink(issuer.key, i.body)
	a.noError(err)
	i.linkID = id
	b := &registry.RegisterLinkBody{Body: body, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}}}
	return a.withSigner(i), second(issuer.signer.Do(a.t.Context(), registry.KindRegisterLink, must(b.Encode())))
}

// send submits a signed event and returns its index.
func (a *stopAgent) send(by *creto.Agent, name string, body any, opts ...creto.EventOption) (uint64, error) {
	r, err := by.Do(a.t.Context(), name, canon.MustMarshal(body), opts...)
	if err != nil {
		return 0, err
	}
	return r.Index, nil
}

// callTool records an allowed action, as a hook does.
func (a *stopAgent) callTool(token string) error {
	return second(cretov1.NewApprovalServiceClient(a.dial(0, token, false)).RequestApproval(a.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: a.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(),
		Action: &cretov1.ApprovalAction{Operation: "tool.Read", Parameters: "{}", Erasable: true},
	}))
}

// RoundTrip sends the agent's token.
func (a *stopAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+a.token)
	return http.DefaultTransport.RoundTrip(r)
}

func (a *stopAgent) callGateway(method, path, body string) error {
	resp := must(a.RoundTrip(must(http.NewRequestWithContext(a.t.Context(), method, a.inferenceURL+path, strings.NewReader(body)))))
	defer resp.Body.Close()
	if text := must(io.ReadAll(resp.Body)); resp.StatusCode != http.StatusOK {
		return errors.New(string(text))
	}
	return nil
}

// createSandbox creates a sandbox, and binds it as its node.
func (a *stopAgent) createSandbox() (claim uint64, err error) {
	created := make(chan error, 1)
	go func() {
		created <- second(cretov1.NewSandboxSessionServiceClient(a.conn).CreateSandbox(a.t.Context(),
			&cretov1.CreateSandboxRequest{Tenant: a.Tenant[:], Template: "python", IdempotencyKey: rand.Text()}))
	}()
	var assignment *sandboxkind.Assignment
	eventually(a.t, "the sandbox to be assigned", func() bool {
		a.view(func(v ledger.View) {
			for _, i := range sandbox.Running(v, sandbox.Nodes(v)[0].ID) {
				if i.Session.Receipt == 0 {
					assignment = i.Assignment()
				}
			}
		})
		return assignment != nil || len(created) > 0
	})
	if assignment != nil {
		receipt := sandboxkind.NewReceipt(a.LedgerID, a.Tenant, assignment)
		receipt.Instance, receipt.Evidence.Kind = fmt.Sprintf("%032x", assignment.Claim), sandboxkind.EvidenceSoftware
		bind := a.event(a.Tenant, assignment.Node, sandboxkind.Bind, must(receipt.Sign(a.t.Context(), a.nodeKey)))
		bind.Account, claim = assignment.Account, assignment.Claim
		a.submit(a.node, a.nodeKey, bind)
	}
	return claim, <-created
}

func (a *stopAgent) startEnforcer() *enforce.Enforcer {
	e := must(a.signer.Enforcer(enforce.Config{Journal: filepath.Join(a.t.TempDir(), "journal"), TTL: time.Hour}))
	a.background(e.Run)
	return e
}

// stopSession is an MCP client. events has "updated" for a resource's notification, and progress messages.
type stopSession struct {
	*mcp.ClientSession
	events chan string
}

func (a *stopAgent) connectMCP(transport mcp.Transport) (s *stopSession, err error) {
	s = &stopSession{events: make(chan string, 4096)}
	client := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{
		ResourceUpdatedHandler:      func(context.Context, *mcp.ResourceUpdatedNotificationRequest) { s.events <- "updated" },
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { s.events <- r.Params.Message },
	})
	if s.ClientSession, err = client.Connect(a.t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: "2025-11-25"}); err == nil {
		a.t.Cleanup(func() { _ = s.Close() })
	}
	return s, err
}

func (a *stopAgent) connectMCPGateway() (*stopSession, error) {
	return a.connectMCP(&mcp.StreamableClientTransport{Endpoint: a.mcpURL, HTTPClient: &http.Client{Transport: a}, MaxRetries: -1})
}

// connectGate runs the gate of "creto mcp".
func (a *stopAgent) connectGate() (*stopSession, error) {
	clientEnd, gateClient := mcp.NewInMemoryTransports()
	serverEnd, gateServer := mcp.NewInMemoryTransports()
	must(a.mcpServer.Connect(a.t.Context(), serverEnd, nil))
	cfg := mcpgate.Config{Cluster: a.conn, Tenant: a.Tenant, Name: "s", StateDir: a.t.TempDir(), Timeout: time.Minute, Logf: a.t.Logf}
	a.background(func(ctx context.Context) error { return mcpgate.Run(ctx, cfg, gateClient, gateServer) })
	return a.connectMCP(clientEnd)
}

func (s *stopSession) callTool(ctx context.Context) error {
	r, err := s.CallTool(ctx, &mcp.CallToolParams{Name: "t"})
	if err == nil && r.IsError {
		return errors.New(r.Content[0].(*mcp.TextContent).Text)
	}
	return err
}

// notify has the server announce a change of the resource. A progress notification, which always passes,
// comes before and after it. They are repeated because a gateway's event stream can open late.
func (a *stopAgent) notify(s *stopSession) (err error) {
	ctx := a.t.Context()
	mark := func(text string) {
		for session := range a.mcpServer.Sessions() {
			_ = session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: "p", Message: text}) // some have no stream
		}
	}
	await := func(text string, repeat func()) (updated bool) {
		eventually(a.t, "a progress notification", func() bool {
			for repeat(); len(s.events) > 0; {
				event := <-s.events
				if updated = updated || event == "updated"; event == text {
					return true
				}
			}
			return s.Ping(ctx, nil) != nil // the gateway has ended the session
		})
		return updated
	}
	first, last := rand.Text(), rand.Text()
	await(first, func() { mark(first) })
	a.noError(a.mcpServer.ResourceUpdated(ctx, &mcp.ResourceUpdatedNotificationParams{URI: stopResource}))
	if mark(last); !await(last, func() {}) {
		return errors.New("no notification")
	}
	return nil
}

// prepareTwo returns a function that hands out two results of prepare, for before and after a stop.
func prepareTwo[T any](prepare func() T) func() T {
	items := []T{prepare(), prepare()}
	return func() (item T) {
		item, items = items[0], items[1:]
		return item
	}
}

// explainStop returns what a client shows of a refusal.
func explainStop(err error) string {
	if e, ok := errors.AsType[*creto.RefusedError](err); ok {
		return refusal.Decode(e.Kind, e.Result.Outcome, e.Result.Detail).Text()
	}
	if e, ok := errors.AsType[*enforce.DeniedError](err); ok {
		return e.Hint()
	}
	return err.Error()
}
