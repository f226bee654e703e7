package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/enforce"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// stopTarget names an agent and everything through which it can be stopped.
type stopTarget struct {
	agent, parent, owner nhi.ID // the parent of a personal agent is its owner
	link                 nhi.LinkID
	token                string
}

// stopWay is one way to stop an agent. It is applied to a sub-agent and to a personal agent.
type stopWay struct {
	name       string
	stop       func(s *stopTest, a stopTarget)
	killSwitch bool // refusals must name the switch, and the paths that continue must still work
	tokenOnly  bool // the agent's other credentials must still work
}

var stopWays = []stopWay{
	{name: "kill switch on the agent", killSwitch: true, stop: func(s *stopTest, a stopTarget) { s.setSwitch(a.agent) }},
	{name: "kill switch on its parent", killSwitch: true, stop: func(s *stopTest, a stopTarget) { s.setSwitch(a.parent) }},
	{name: "kill switch on its owner", killSwitch: true, stop: func(s *stopTest, a stopTarget) { s.setSwitch(a.owner) }},
	{name: "kill switch on the tenant", killSwitch: true, stop: func(s *stopTest, _ stopTarget) { s.setSwitch(nhi.ID{}) }},
	{name: "agent suspended", stop: func(s *stopTest, a stopTarget) {
		s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: a.agent})
	}},
	{name: "owner suspended", stop: func(s *stopTest, a stopTarget) {
		s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: a.owner})
	}},
	{name: "owner deactivated through SCIM", stop: func(s *stopTest, a stopTarget) {
		user := &accesskind.SCIMUserBody{Human: a.owner, UserName: digestOf(a.owner.String()), Seen: math.MaxInt64}
		must(s.Servers()[0].newAccessService().Record(s.t.Context(), s.Tenant, user, nhi.Addendum{Data: []byte("{}")}))
	}},
	{name: "agent revoked", stop: func(s *stopTest, a stopTarget) {
		s.byAuthority(registry.KindRevoke, &registry.StatusBody{ID: a.agent})
	}},
	{name: "delegation revoked", stop: func(s *stopTest, a stopTarget) {
		s.byAuthority(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: a.link})
	}},
	{name: "token revoked", tokenOnly: true, stop: func(s *stopTest, a stopTarget) {
		s.byAuthority(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: digestOf(a.token)})
	}},
}

// stopPath is one thing that an agent does through Creto.
type stopPath struct {
	name      string
	use       func() error // called before and after the stop
	noToken   bool         // it uses another credential than the agent's token
	delayed   bool         // another process must first hear of the stop
	silent    bool         // there is no refusal that could name the cause
	continues bool         // under a kill switch
}

var namesKillSwitch = regexp.MustCompile(`kill.switch`)

func TestStopEndsEveryPath(t *testing.T) {
	lane.Integration(t)
	shared := newStopTest(t)
	for _, way := range stopWays {
		t.Run(way.name, func(t *testing.T) {
			s := shared.with(t)
			a := s.newAgent()
			paths := slices.Concat(a.modelPaths(), a.approvalPaths(), a.mcpPaths(), a.messagePaths(), a.sandboxPaths(), a.quotaPaths(), a.accessPaths())
			for _, p := range paths {
				if err := p.use(); err != nil {
					t.Errorf("%s, before the stop: %v", p.name, err)
				}
			}
			way.stop(s, a.stopTarget)
			way.stop(s, a.personal)
			for _, p := range paths {
				works := p.continues && way.killSwitch || p.noToken && way.tokenOnly
				if p.continues && !works {
					continue
				}
				err := p.use()
				if err == nil && !works && p.delayed {
					eventually(t, p.name+" to be refused", func() bool { err = p.use(); return err != nil })
				}
				switch {
				case works && err != nil:
					t.Errorf("%s: got %v, want it to continue", p.name, err)
				case works:
				case err == nil || creto.Unavailable(err) || errors.Is(err, context.DeadlineExceeded):
					t.Errorf("%s: got %v, want a refusal", p.name, err)
				case way.killSwitch && !p.silent && !namesKillSwitch.MatchString(explainStop(err)):
					t.Errorf("%s: got %s, want the kill switch as the cause", p.name, explainStop(err))
				}
			}
		})
	}

	t.Run("a registrar is stopped only by its own switch", func(t *testing.T) {
		s := shared.with(t)
		id, key := s.register(s.reader, registry.Service)
		s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Registrar}})
		holder, _ := s.register(s.reader, registry.Service)
		want := func(outcome verify.OutcomeCode, name string, body interface{ Encode() ([]byte, error) }) {
			t.Helper()
			if r := s.try(s.reader, key, s.event(s.Tenant, id, name, body)); r.GetOutcome() != outcome.String() {
				t.Errorf("%s: got %s, want %s", name, r.GetOutcome(), outcome)
			}
		}
		token := &registry.TokenCreateBody{Token: nhi.Digest{1}, Agent: holder, Actions: []string{"usage"}, Expires: s.inAnHour()}
		s.setSwitch(nhi.ID{})
		want(verify.OutcomeAccepted, registry.KindTokenCreate, token)
		s.setSwitch(id)
		token.Token = nhi.Digest{2}
		want(verify.OutcomeDenied, registry.KindTokenCreate, token)
		want(verify.OutcomeAccepted, registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: nhi.Digest{1}})
	})
}

func (a *stopAgent) modelPaths() []stopPath {
	const prompt = `{"model": "m", "messages": [{"role": "user", "content": "Hello"}]`
	return []stopPath{
		{name: "model call", use: func() error { return a.callGateway("POST", "/messages", prompt+`, "max_tokens": 10}`) }},
		{name: "token count", use: func() error { return a.callGateway("POST", "/messages/count_tokens", prompt+"}") }},
		{name: "model list", continues: true, use: func() error { return a.callGateway("GET", "/models", "") }},
	}
}

func (a *stopAgent) approvalPaths() []stopPath {
	ctx, tenant, rpc := a.t.Context(), a.Tenant[:], cretov1.NewApprovalServiceClient(a.conn)
	pay := &cretov1.ApprovalAction{Operation: "pay", Resource: "r", Parameters: "{}"}
	request := func() (*cretov1.RequestApprovalResponse, error) {
		return rpc.RequestApproval(ctx, &cretov1.RequestApprovalRequest{Tenant: tenant, Action: pay, IdempotencyKey: rand.Text()})
	}
	open := func() uint64 { return must(request()).GetDetail().GetApproval().GetRequestId() }
	approve := func() uint64 {
		id := open()
		a.approve(0, 0, id)
		return id
	}
	claim := func(id uint64) (*cretov1.ClaimApprovalResponse, error) {
		return rpc.ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{Tenant: tenant, RequestId: id, Action: pay, ExecutionId: rand.Text()})
	}
	discussed, pending, approved := open(), prepareTwo(open), prepareTwo(approve)
	reports := prepareTwo(func() *cretov1.ReportApprovalRequest {
		id := approve()
		return &cretov1.ReportApprovalRequest{Tenant: tenant, RequestId: id, FencingToken: must(claim(id)).GetFencingToken(), Result: "executed"}
	})
	return []stopPath{
		{name: "tool call", use: func() error { return a.callTool(a.token) }},
		{name: "approval request", use: func() error { return second(request()) }},
		{name: "claim", use: func() error { return second(claim(approved())) }},
		{name: "comment", use: func() error {
			return second(rpc.CommentOnApproval(ctx, &cretov1.CommentOnApprovalRequest{Tenant: tenant, RequestId: discussed, Text: rand.Text()}))
		}},
		{name: "report", continues: true, use: func() error { return second(rpc.ReportApproval(ctx, reports())) }},
		{name: "cancellation", continues: true, use: func() error {
			return second(rpc.CancelApproval(ctx, &cretov1.CancelApprovalRequest{Tenant: tenant, RequestId: pending()}))
		}},
	}
}

func (a *stopAgent) mcpPaths() (paths []stopPath) {
	ctx := a.t.Context()
	read := func(s *stopSession) error {
		return second(s.ReadResource(ctx, &mcp.ReadResourceParams{URI: stopResource}))
	}
	for name, connect := range map[string]func() (*stopSession, error){"creto mcp": a.connectGate, "creto mcp-gateway": a.connectMCPGateway} {
		s := must(connect())
		for _, p := range []stopPath{
			{name: "tool call", use: func() error { return s.callTool(ctx) }},
			{name: "resource", use: func() error { return read(s) }},
			{name: "resource list", use: func() error { return second(s.ListResources(ctx, nil)) }},
			{name: "prompt", use: func() error { return second(s.GetPrompt(ctx, &mcp.GetPromptParams{Name: "p"})) }},
			{name: "completion", use: func() error {
				return second(s.Complete(ctx, &mcp.CompleteParams{Ref: &mcp.CompleteReference{Type: "ref/prompt", Name: "p"}, Argument: mcp.CompleteParamsArgument{Name: "a"}}))
			}},
			{name: "subscription", use: func() error { return s.Subscribe(ctx, &mcp.SubscribeParams{URI: stopResource}) }},
			{name: "notification", silent: true, delayed: true, use: func() error { return a.notify(s) }},
			{name: "resource in a new session", use: func() error {
				s, err := connect()
				if err != nil {
					return err
				}
				defer s.Close()
				return read(s)
			}},
			{name: "tool list", continues: true, use: func() error {
				list, err := s.ListTools(ctx, nil)
				if err == nil && len(list.Tools) != 1 {
					err = fmt.Errorf("%d tools", len(list.Tools))
				}
				return err
			}},
		} {
			p.name = name + ": " + p.name
			paths = append(paths, p)
		}
	}
	return paths
}

func (a *stopAgent) messagePaths() []stopPath {
	keys := messagekind.KeysBody{Generation: 1, Signed: messagekind.Prekey{KEM: make([]byte, 1184)}}
	peer := a.newRootAgent().signer
	ownKeys, peerKeys := must(a.send(a.signer, messagekind.Keys, keys)), must(a.send(peer, messagekind.Keys, keys))
	sender := func(from *creto.Agent, to nhi.ID, keys uint64) func() error {
		body := messagekind.SendBody{To: to, Session: must(a.send(from, messagekind.Open, messagekind.OpenBody{To: to, Keys: keys})), Size: 2, TTL: 3600}
		return func() error {
			body.Sequence++
			return second(a.send(from, messagekind.Send, body, creto.WithAddendum([]byte("hi"))))
		}
	}
	a.noError(sender(peer, a.agent, ownKeys)())
	return []stopPath{
		{name: "sending a message", noToken: true, use: sender(a.signer, peer.ID(), peerKeys)},
		{name: "receiving a message", use: func() error {
			r, err := cretov1.NewMessageServiceClient(a.conn).FetchMessages(a.t.Context(), &cretov1.FetchMessagesRequest{Tenant: a.Tenant[:], Agent: a.agent[:], Limit: 1})
			if err == nil && len(r.GetMessages()) == 0 {
				err = errors.New("no message")
			}
			return err
		}},
	}
}

func (a *stopAgent) sandboxPaths() []stopPath {
	ctx, tenant := a.t.Context(), a.Tenant[:]
	sessions, processes := cretov1.NewSandboxSessionServiceClient(a.conn), cretov1.NewSandboxProcessServiceClient(a.conn)
	claim := must(a.createSandbox())
	return []stopPath{
		{name: "new sandbox", use: func() error { return second(a.createSandbox()) }},
		{name: "sandbox extension", use: func() error {
			return second(sessions.ExtendSandbox(ctx, &cretov1.ExtendSandboxRequest{Tenant: tenant, Claim: claim, TimeoutSeconds: 600}))
		}},
		{name: "sandbox command", use: func() error {
			return second(processes.StartProcess(ctx, &cretov1.StartProcessRequest{Tenant: tenant, Claim: claim, ProcessId: "p", Command: []string{"true"}}))
		}},
		{name: "sandbox output", use: func() error {
			return second(processes.ReadProcess(ctx, &cretov1.ReadProcessRequest{Tenant: tenant, Claim: claim, ProcessId: "p"}))
		}},
		{name: "sandbox upload", use: func() error {
			return second(processes.WriteSandboxFile(ctx, &cretov1.WriteSandboxFileRequest{Tenant: tenant, Claim: claim, Path: "f"}))
		}},
		{name: "sandbox download", use: func() error {
			return second(processes.ReadSandboxFile(ctx, &cretov1.ReadSandboxFileRequest{Tenant: tenant, Claim: claim, Path: "f"}))
		}},
		{name: "sandbox egress", use: func() error {
			return second(cretov1.NewSandboxNodeServiceClient(a.node).ApproveEgress(ctx, &cretov1.ApproveEgressRequest{
				Tenant: tenant, Claim: claim, Action: sandboxkind.ActionConnect, Resource: "api.test",
				Parameters: fmt.Sprintf(`{"host": "api.test", "port": 443, "sandbox": %d}`, claim),
			}))
		}},
	}
}

func (a *stopAgent) quotaPaths() []stopPath {
	ctx, tenant, budgets := a.t.Context(), a.Tenant[:], cretov1.NewBudgetServiceClient(a.conn)
	reserve := func() (*cretov1.ReserveResponse, error) {
		return budgets.Reserve(ctx, &cretov1.ReserveRequest{Tenant: tenant, IdempotencyKey: rand.Text(), Meter: "images", Amount: "1"})
	}
	reserved, enforcer := prepareTwo(func() uint64 { return must(reserve()).GetReservationId() }), a.startEnforcer()
	return []stopPath{
		{name: "reservation", use: func() error { return second(reserve()) }},
		{name: "lease", noToken: true, use: func() error { return second(a.signer.Reserve(ctx, "rows", 1, 1, 0)) }},
		{name: "enforcer's decision", noToken: true, delayed: true, use: func() error {
			return enforcer.Allow(ctx, &enforce.Action{Operation: "tool.Read", Account: a.account})
		}},
		// After the first spend, only a recall may end the lease: more spending would use it up.
		{name: "enforcer's lease", noToken: true, delayed: true, use: func() error {
			if enforcer.Status().Recalled == 0 && a.leased {
				return nil
			}
			a.leased = true
			return enforcer.Budget(a.account, "pages").Spend(ctx, 1)
		}},
		{name: "settlement", continues: true, use: func() error {
			return second(budgets.Settle(ctx, &cretov1.SettleRequest{Tenant: tenant, ReservationId: reserved(), Amount: "1"}))
		}},
		{name: "usage", continues: true, use: func() error {
			return second(a.signer.UsageWith(ctx, meterkind.UsageBody{Quantities: quantities("rows", 1)}))
		}},
	}
}

// A stopped agent can replace a short-lived token, because it needs one to report earlier work. The
// new token must be as stopped as the old one.
func (a *stopAgent) accessPaths() []stopPath {
	ctx, child := a.t.Context(), a.newIdentity(registry.Agent)
	bind := &workload.BindBody{
		Name: "w" + a.agent.String(), Agent: a.agent, Link: a.link, Account: a.account, Actions: stopActions,
		Selector: workload.Selector{Issuer: "https://id.example.com", Audience: "creto", Subject: a.agent.String()},
	}
	binding := a.submit(a.reader, a.AuthorityKey, a.event(a.Tenant, a.Authority, workload.KindBind, bind)).GetIndex()
	return []stopPath{
		{name: "delegation to a sub-agent", noToken: true, use: func() error { return second(a.delegateTo(a.stopIdentity, child)) }},
		{name: "exchanged token", noToken: true, use: func() error {
			token := must(registry.NewToken(rand.Reader, a.Tenant))
			body := must((&workload.ExchangeBody{Name: bind.Name, Index: binding, Token: digestOf(token)}).Encode())
			if r := must(a.Servers()[0].submitAsNode(ctx, a.Tenant, workload.KindExchange, body, nil)); !r.Outcome.Accepted() {
				return fmt.Errorf("exchange: %s", r.Outcome)
			}
			return a.callTool(token)
		}},
		{name: "refreshed personal token", noToken: true, use: func() error {
			g, err := a.Servers()[0].newAccessService().SignIn(ctx, a.Tenant, a.person)
			if err != nil {
				return err
			}
			return a.callTool(g.Token)
		}},
	}
}

// setSwitch sets a kill switch, and clears the tenant's at the end of the test.
func (s *stopTest) setSwitch(id nhi.ID) {
	must(s.authority.Do(s.t.Context(), kind.Stop, must(kind.EncodeBody(&kind.StopBody{Agent: id}))))
	if id.IsZero() && !s.tenantStopped {
		s.tenantStopped = true
		s.t.Cleanup(func() {
			must(s.authority.Do(context.WithoutCancel(s.t.Context()), kind.Stop, must(kind.EncodeBody(&kind.StopBody{Resume: true}))))
		})
	}
}
