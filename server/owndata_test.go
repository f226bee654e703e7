package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/internal/owndata"
	"github.com/creto-systems/creto/test/lane"
)

// strictTenant is a strict tenant with two agents.
type strictTenant struct {
	*cluster
	reader          *grpc.ClientConn
	human, approver nhi.ID
	humanKey        *nhi.PrivateKey
	me, other       *strictAgent
}

// strictAgent has an account, a delegation for it, and one record of each type.
type strictAgent struct {
	*creto.Agent
	client                        *creto.Client
	receipts                      *creto.ReceiptStore
	id, account                   nhi.ID
	key                           nhi.KeyID
	link                          nhi.LinkID
	token                         string
	usage, lease, approval, claim uint64
}

func startStrictTenant(t *testing.T) *strictTenant {
	lane.Integration(t)
	s := newStrictTenant(t, DevConfig{Nodes: 1})
	s.me, s.other = s.newAgent(t, 7), s.newAgent(t, 100)
	return s
}

// newStrictTenant starts the tenant without its agents.
func newStrictTenant(t *testing.T, cfg DevConfig) *strictTenant {
	s := &strictTenant{cluster: startDev(t, cfg)}
	s.reader = s.dial(0, s.ReadToken, false)
	s.setStrict(true)
	s.human, s.humanKey = s.register(s.reader, registry.Human)
	s.approver, _ = s.register(s.reader, registry.Human)
	chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{
		Name: "pay", Steps: []oversightkind.Step{{Eligible: []nhi.ID{s.approver}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	s.noError(err)
	s.byAuthority(oversightkind.Publish, &oversightkind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("pay") @oversight("pay") forbid (principal, action == Action::"pay", resource);`,
	})
	return s
}

func (s *strictTenant) noError(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *strictTenant) setStrict(on bool) {
	s.byAuthority(ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: on})
}

// newAgent creates the agent's records through the SDK, with only the agent's key and token.
func (s *strictTenant) newAgent(t *testing.T, used uint64) *strictAgent {
	id, key := s.register(s.reader, registry.Agent)
	account := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: account, Type: "agent"})
	return s.delegateTo(t, id, key, account, used)
}

// delegateTo is newAgent for an identity and an account that exist.
func (s *strictTenant) delegateTo(t *testing.T, id nhi.ID, key *nhi.PrivateKey, account nhi.ID, used uint64) *strictAgent {
	a, ctx := &strictAgent{id: id, key: key.Public().ID(), account: account}, t.Context()
	resource := "account:" + a.account.String()
	link := s.registerLink(s.reader, s.humanKey, &registry.Link{
		Issuer: s.human, Subject: id, SubjectKey: a.key, Expires: time.Now().Add(2 * time.Hour).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{"*"}, Resource: resource}}, Purpose: registry.Purpose{Label: "test"},
	})
	a.link, a.token = link, s.newToken(registry.TokenCreateBody{Agent: id, Link: link})

	var err error
	a.client, err = creto.Dial(ctx, creto.Options{Addrs: []string{s.Servers()[0].GRPCAddr()}, CA: s.AdminSVID.Bundle, Token: a.token})
	s.noError(err)
	a.receipts, err = creto.OpenReceipts(filepath.Join(t.TempDir(), "receipts"))
	s.noError(err)
	t.Cleanup(func() { _, _ = a.client.Close(), a.receipts.Close() })
	a.Agent, err = creto.Connect(ctx, creto.AgentConfig{
		Client: a.client, Signer: key, ID: id, Link: link, Account: a.account, Tenant: s.Tenant, Receipts: a.receipts,
	})
	s.noError(err)
	usage, err := a.UsageWith(ctx, meterkind.UsageBody{Quantities: quantities("tokens", used)})
	s.noError(err)
	lease, err := a.Reserve(ctx, "tokens", 5, 5, 0)
	s.noError(err)
	opened, err := a.RequestApproval(ctx, creto.Request{Operation: "pay", Resource: resource, Reasoning: "invoice 7"})
	s.noError(err)
	body, err := (&sandboxkind.ClaimBody{
		Template: "hello", Command: []string{"/hello"}, Class: sandboxkind.Process,
		Limits: sandboxkind.Limits{Wall: int64(time.Second), Memory: 64 << 20}, TTL: int64(time.Hour),
	}).Encode()
	s.noError(err)
	claim, err := a.Do(ctx, sandboxkind.Claim, body)
	s.noError(err)
	a.usage, a.lease, a.approval, a.claim = usage.Index, lease.ID, opened.Result.Index, claim.Index
	return a
}

// requestsFor returns, by method name, a request for each type of data that an agent owns.
func (s *strictTenant) requestsFor(a *strictAgent) map[protoreflect.Name]proto.Message {
	tenant, filter := s.Tenant[:], &cretov1.EventFilter{Agent: a.id[:], FromIndex: 1}
	usage := s.usageQuery()
	usage.AgentText = a.id.String()
	cost := &cretov1.QueryCostRequest{Tenant: tenant, Agent: a.id[:], FromTimeNs: usage.GetFromTimeNs()}
	run := &cretov1.GetSandboxRequest{Tenant: tenant, Claim: a.claim, TimeoutMs: 1}
	return map[protoreflect.Name]proto.Message{
		"GetEvent":         &cretov1.GetEventRequest{Tenant: tenant, Index: a.approval, WithAddenda: true},
		"ListEvents":       &cretov1.ListEventsRequest{Tenant: tenant, Filter: filter, WithPayload: true},
		"TailEvents":       &cretov1.TailEventsRequest{Tenant: tenant, Filter: filter, WithPayload: true},
		"GetProof":         &cretov1.GetProofRequest{Tenant: tenant, Index: a.usage, Wait: true},
		"GetIdentity":      &cretov1.GetIdentityRequest{Tenant: tenant, Id: a.id[:]},
		"GetKey":           &cretov1.GetKeyRequest{Tenant: tenant, KeyId: a.key[:]},
		"GetChain":         &cretov1.GetChainRequest{Tenant: tenant, LinkId: a.link[:]},
		"GetAuthority":     &cretov1.GetAuthorityRequest{Tenant: tenant, Identity: s.me.id[:], LinkId: a.link[:]},
		"GetQuota":         &cretov1.GetQuotaRequest{Tenant: tenant, AccountText: a.account.String(), LinkId: s.me.link[:]},
		"GetBudget":        &cretov1.GetBudgetRequest{Tenant: tenant, AccountText: a.account.String()},
		"QueryCost":        cost,
		"StreamCost":       cost,
		"QueryUsage":       usage,
		"StreamUsage":      usage,
		"GetLease":         &cretov1.GetLeaseRequest{Tenant: tenant, LeaseId: a.lease},
		"WatchRecalls":     &cretov1.WatchRecallsRequest{Tenant: tenant, Holder: a.id[:], FromLeaseId: a.lease},
		"GetApproval":      &cretov1.GetApprovalRequest{Tenant: tenant, RequestId: a.approval},
		"AwaitApproval":    &cretov1.AwaitApprovalRequest{Tenant: tenant, RequestId: a.approval, WhileState: "pending", TimeoutMs: 1},
		"ListApprovals":    &cretov1.ListApprovalsRequest{Tenant: tenant, Agent: a.id[:]},
		"DescribeApproval": &cretov1.DescribeApprovalRequest{Tenant: tenant, RequestId: a.approval},
		"PrepareApproval":  prepareRequest(s.Tenant, a.id),
		"SearchToolCalls":  &cretov1.SearchToolCallsRequest{Tenant: s.Tenant[:], Agent: a.id[:]},
		"GetSandbox":       run,
		"AwaitSandbox":     run,
		"ListSandboxes":    &cretov1.ListSandboxesRequest{Tenant: tenant, Agent: a.id[:]},
	}
}

func (s *strictTenant) usageQuery() *cretov1.QueryUsageRequest {
	now := time.Now()
	return &cretov1.QueryUsageRequest{Tenant: s.Tenant[:], FromTimeNs: now.Add(-2 * time.Hour).UnixNano(), ToTimeNs: now.Add(2 * time.Hour).UnixNano()}
}

// firstReplyError calls a unary or server-streaming method and returns the error of its first reply.
func firstReplyError(ctx context.Context, cc *grpc.ClientConn, method string, req proto.Message) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(req); err != nil {
		return err
	}
	return stream.RecvMsg(new(emptypb.Empty))
}

// Every RPC is public, denied to the agent role, or limited to the agent's own data. A method that
// is opened to the role fails here until requestsFor covers it.
func TestAgentRoleOnEveryRPC(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	own, foreign := s.requestsFor(s.me), s.requestsFor(s.other)
	g := s.newCallSigner()
	own["GetBookText"] = &cretov1.GetBookTextRequest{Tenant: s.Tenant[:], Sha256: g.book[:], Call: g.reserve(s.me)}
	foreign["GetBookText"] = &cretov1.GetBookTextRequest{Tenant: s.Tenant[:], Sha256: g.book[:], Call: g.reserve(s.other)}
	s.submit(s.dial(0, s.ReadToken, false), s.AuthorityKey, s.event(s.Tenant, s.Authority, sandboxkind.SetTemplate, testTemplate))
	for who, requests := range map[*strictAgent]map[protoreflect.Name]proto.Message{s.me: own, s.other: foreign} {
		body, _ := (&sandboxkind.CreateBody{Template: testTemplate.Name, Timeout: 1e9, Wait: sandboxkind.MaxWait, Network: sandboxkind.NetworkPolicy, Secrets: []string{sandboxkind.RunSecret}}).Encode()
		r, err := who.Do(t.Context(), sandboxkind.Create, body)
		if err != nil {
			t.Fatal(err)
		}
		requests["ListSandboxSamples"] = &cretov1.ListSandboxSamplesRequest{Tenant: s.Tenant[:], Claim: r.Index}
		requests["GetRun"] = &cretov1.GetRunRequest{Tenant: s.Tenant[:], Claim: r.Index}
	}
	s.messageRequests(t, own, foreign)
	// DeleteBudget, Settle and CancelApproval are denied here because the token lacks their actions.
	forTokens := map[protoreflect.Name]bool{"Record": true, "Reserve": true, "SetBudget": true, "RequestApproval": true, "ClaimApproval": true, "ReportApproval": true, "CommentOnApproval": true, "FilterOperations": true, "ReportSupervisionGap": true}
	// These validate the empty request before they find that the token lacks their actions.
	for _, name := range []protoreflect.Name{
		"CreateSandbox", "ExtendSandbox", "SetSandboxTemplate", "DeleteSandboxTemplate", "StartProcess", "ReadSandboxFile", "WriteSandboxFile",
		"WriteSandboxArchive", "ReadSandboxArchive", "StatSandboxFile", "RemoveSandboxFile", "RenameSandboxFile", "MakeSandboxDirectory", "WatchRun",
	} {
		forTokens[name] = true
	}
	shared := map[protoreflect.Name]bool{"Submit": true, "GetTenant": true, "GetDimensions": true, "GetHeads": true, "GetConsistency": true, "GetMeter": true, "GetTrust": true, "Join": true, "ListSandboxTemplates": true, "GetMailboxKeys": true, "ListCalls": true, "ListRuns": true}
	for credential, cc := range map[string]*grpc.ClientConn{"SVID": s.dialMember(registry.Agent, s.me.id), "token": s.dial(0, s.me.token, false)} {
		limited := 0
		check := func(m protoreflect.MethodDescriptor) {
			method := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
			if own[m.Name()] == nil {
				open := shared[m.Name()] || credential == "token" && forTokens[m.Name()]
				err := callAny(t, cc, method, s.Tenant)
				// These have a rule, but only for the tokens of signed-in people.
				forLogins := m.Name() == "GetNames" || m.Name() == "GetApprovalEvidence" ||
					m.Name() == "ReadRunWork" // also for the tokens that start runs; see TestOnlyItsPersonReadsSavedWork
				if (status.Code(err) == codes.PermissionDenied) == open || !open && owndata.Allows(method) && !forLogins {
					t.Errorf("%s %s: got %v, want allowed = %t", credential, method, err, open)
				}
				return
			}
			limited++
			if err := firstReplyError(t.Context(), cc, method, own[m.Name()]); err != nil {
				t.Errorf("%s %s on its own data: %v", credential, method, err)
			}
			if err := firstReplyError(t.Context(), cc, method, foreign[m.Name()]); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%s %s on another agent's data: got %v, want permission denied", credential, method, err)
			}
		}
		protoregistry.GlobalFiles.RangeFilesByPackage("creto.v1", func(f protoreflect.FileDescriptor) bool {
			for i := range f.Services().Len() {
				list := f.Services().Get(i).Methods()
				for k := range list.Len() {
					check(list.Get(k))
				}
			}
			return true
		})
		if limited != len(own) {
			t.Errorf("checked %d limited methods, want %d", limited, len(own))
		}
	}
}

func TestAgentRoleNarrowsLists(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	ctx, tenant, cc := t.Context(), s.Tenant[:], s.me.client
	approvals, err := cretov1.NewOversightServiceClient(cc).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: tenant, PageSize: 1})
	if got := approvals.GetApprovals(); len(got) != 1 || got[0].GetRequestId() != s.me.approval {
		t.Errorf("got approvals %v, %v, want its own", got, err)
	}
	runs, err := cretov1.NewSandboxServiceClient(cc).ListSandboxes(ctx, &cretov1.ListSandboxesRequest{Tenant: tenant, PageSize: 1})
	if got := runs.GetSandboxes(); len(got) != 1 || got[0].GetClaim() != s.me.claim || len(got[0].GetCommand()) == 0 {
		t.Errorf("got runs %v, %v, want its own with the command", got, err)
	}
	check := func(cc grpc.ClientConnInterface, wantEvents int, wantUsage uint64) {
		t.Helper()
		events, err := cretov1.NewEventServiceClient(cc).ListEvents(ctx, &cretov1.ListEventsRequest{Tenant: tenant, WithPayload: true})
		if got := len(events.GetEvents()); err != nil || got != wantEvents {
			t.Errorf("got %d events, %v, want %d", got, err, wantEvents)
		}
		usage, err := cretov1.NewMeterServiceClient(cc).QueryUsage(ctx, s.usageQuery())
		var sum uint64
		for _, row := range usage.GetRows() {
			sum += row.GetSum()
		}
		if err != nil || sum != wantUsage {
			t.Errorf("got usage %d, %v, want %d", sum, err, wantUsage)
		}
	}
	check(cc, 4, 7)

	// A service's token for one account does not show what the service charged to another.
	service, key := s.register(s.reader, registry.Service)
	for account, n := range map[nhi.ID]uint64{s.me.account: 20, s.other.account: 300} {
		e := s.usage(service, n)
		e.Account = account
		s.submit(s.reader, key, e)
	}
	check(s.dialMember(registry.Service, service), 2, 320)
	check(s.dial(0, s.newToken(registry.TokenCreateBody{Agent: service, Account: s.me.account}), false), 1, 20)

	// An agent without a delegation owns nothing.
	newcomer, _ := s.register(s.reader, registry.Agent)
	conn := s.dialMember(registry.Agent, newcomer)
	check(conn, 0, 0)
	if _, err := cretov1.NewMeterServiceClient(conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant, Account: tenant}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("quota without a delegation: got %v, want permission denied", err)
	}
}

func TestAgentRoleOverHTTP(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	listeners := s.Servers()[0].listeners
	api := "http://" + listeners.API.Addr().String()
	tenant, tiles := api+"/v1/tenants/"+s.Tenant.String(), fmt.Sprintf("http://%s/t/%s", listeners.Read.Addr(), s.Tenant)
	s.noError(s.Servers()[0].waitPublished(t.Context(), s.Tenant, s.other.claim))
	get := func(url, token string) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		s.noError(err)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		s.noError(err)
		s.noError(resp.Body.Close())
		return resp.StatusCode
	}
	for url, want := range map[string]int{
		fmt.Sprintf("%s/accounts/%s/quotas", tenant, s.me.account):    http.StatusOK,
		fmt.Sprintf("%s/accounts/%s/quotas", tenant, s.other.account): http.StatusForbidden,
		fmt.Sprintf("%s/events/%d", tenant, s.me.usage):               http.StatusOK,
		fmt.Sprintf("%s/events/%d", tenant, s.other.usage):            http.StatusForbidden,
		tenant + "/customers": http.StatusForbidden,
		tenant + "/watch":     http.StatusForbidden,
		tiles + "/checkpoint": http.StatusNotFound,
	} {
		if got, reader := get(url, s.me.token), get(url, s.ReadToken); got != want || reader != http.StatusOK {
			t.Errorf("%s: got %d for the agent and %d for a reader, want %d and 200", url, got, reader, want)
		}
	}
	if got := get(api+"/openmeter/api/v1/meters/tokens/query", s.me.token); got != http.StatusForbidden {
		t.Errorf("OpenMeter query: got %d, want 403", got)
	}
}

func TestAgentRoleFollowsChanges(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	ctx, tenant := t.Context(), s.Tenant[:]
	svid, token := s.dialMember(registry.Agent, s.me.id), s.dial(0, s.me.token, false)
	check := func(cc *grpc.ClientConn, of *strictAgent, want codes.Code) {
		t.Helper()
		if _, err := cretov1.NewEventServiceClient(cc).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: of.usage}); status.Code(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	s.setStrict(false)
	check(svid, s.other, codes.OK)
	check(token, s.me, codes.NotFound)

	tail, err := cretov1.NewEventServiceClient(svid).TailEvents(ctx, &cretov1.TailEventsRequest{
		Tenant: tenant, Filter: &cretov1.EventFilter{Kind: meterkind.Usage, FromIndex: s.other.usage},
	})
	s.noError(err)
	s.noError(second(tail.Recv()))
	s.setStrict(true)
	s.noError(second(s.other.UsageWith(ctx, meterkind.UsageBody{Quantities: quantities("tokens", 1)})))
	if e, err := tail.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("a stream opened with wider access: got %v, %v, want it to end", e, err)
	}

	// The role also works in a tenant that is not strict.
	s.setStrict(false)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: s.me.id, Roles: []roles.Role{roles.Agent}})
	check(svid, s.other, codes.PermissionDenied)
	check(token, s.me, codes.OK)

	// A token inherits no other role. It outlives its delegation, but not its identity.
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: s.me.id, Roles: []roles.Role{roles.Auditor, roles.Agent}})
	check(svid, s.other, codes.OK)
	check(token, s.other, codes.PermissionDenied)
	s.byAuthority(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: s.me.link})
	s.noError(second(s.me.CloseLease(ctx, s.me.lease, 0)))
	if err := firstReplyError(ctx, token, cretov1.MeterService_GetQuota_FullMethodName, s.requestsFor(s.me)["GetQuota"]); status.Code(err) != codes.PermissionDenied {
		t.Errorf("quota after revocation: got %v, want permission denied", err)
	}
	s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: s.me.id})
	check(token, s.me, codes.NotFound)
}

func TestAgentRoleReadsRelatedEvents(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	for _, c := range []struct {
		human nhi.ID
		index uint64
		want  bool
	}{
		// The approver role reads the payload of any approval request, as it reads the action itself.
		{s.approver, s.me.approval, true}, {s.human, s.me.approval, true},
		{s.approver, s.me.usage, false}, {s.human, s.other.usage, false},
	} {
		events := cretov1.NewEventServiceClient(s.dialMember(registry.Human, c.human))
		r, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: s.Tenant[:], Index: c.index})
		if got := len(r.GetEvent().GetPayload()) > 0; err != nil || got != c.want {
			t.Errorf("%+v: got payload %t, %v", c, got, err)
		}
	}

	// A sandbox node signs the report, but it belongs to the agent that claimed the run.
	node, statement := newID(t), []byte("{}")
	payload, err := s.event(s.Tenant, node, sandboxkind.Report, &sandboxkind.ReportBody{
		Claim: s.me.claim, Statement: statement, StatementDigest: sha256.Sum256(statement), Sequence: 1, Status: sandboxkind.Finished,
	}).Encode()
	s.noError(err)
	report := &ledger.StoredEvent{Leaf: &verify.Leaf{Kind: sandboxkind.Report, Agent: node}, Payload: payload}
	s.noError(s.Servers()[0].View(t.Context(), s.Tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		for id, want := range map[nhi.ID]bool{s.me.id: true, s.other.id: false} {
			if got := (owndata.Owner{ID: id}).OwnsEvent(v, report); got != want {
				t.Errorf("%s owns the report: got %t, want %t", id, got, want)
			}
		}
		return nil
	}))
}

// The SDK normally checks many receipts with one export, which the agent role cannot request.
func TestAgentRoleChecksReceipts(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	body := meterkind.UsageBody{Quantities: quantities("tokens", 1)}
	for range 20 {
		s.noError(second(s.me.UsageWith(t.Context(), body)))
	}
	s.noError(second(s.me.UsageWith(t.Context(), body, creto.UntilPublished())))
	if got, err := s.me.client.CheckReceipts(t.Context(), s.me.receipts, s.trust(s.reader)); err != nil || got.Checked != 25 {
		t.Errorf("got %+v, %v, want 25 receipts checked", got, err)
	}
}
