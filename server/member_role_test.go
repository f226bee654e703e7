package server

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/internal/owndata"
	"github.com/creto-systems/creto/test/lane"
)

// memberTenant has two members with one agent each. Every request asks a third member, finance.
type memberTenant struct {
	*strictTenant
	authority         *creto.Agent
	calls             *callSigner
	team              nhi.ID // engineering, which has the accounts of both agents
	ada, bob, finance *person
}

type person struct {
	id      nhi.ID
	name    string // also the prefix of the names of their agent and its account
	key     *nhi.PrivateKey
	session string
	agent   *strictAgent
	open    uint64 // a model call
}

func startMemberTenant(t *testing.T) *memberTenant {
	s := &memberTenant{strictTenant: newStrictTenant(t, DevConfig{Nodes: 1, edit: func(_ int, c *datadir.Config, _ *Options) {
		c.Console.URL = "https://" + consoleHost
	}})}
	api := must(creto.Dial(t.Context(), creto.Options{Addrs: []string{s.Servers()[0].GRPCAddr()}, CA: s.AdminSVID.Bundle, Token: s.ReadToken}))
	t.Cleanup(func() { api.Close() })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: api, Signer: s.AuthorityKey, ID: s.Authority, Tenant: s.Tenant}))
	named := func(name, kind string, body interface{ Encode() ([]byte, error) }) {
		must(s.authority.Do(t.Context(), kind, must(body.Encode()), (&names.Personal{Name: name}).Addendum()...))
	}
	register := func(name string, typ registry.Type) (nhi.ID, *nhi.PrivateKey) {
		b, key := s.registration(s.Tenant, typ)
		named(name, registry.KindRegister, b)
		return b.ID, key
	}
	s.team = newID(t)
	named("engineering", meterkind.Account, &meterkind.AccountBody{ID: s.team, Type: "team"})
	withAgent := func(name string, used uint64) *person {
		s.human, s.humanKey = register(name, registry.Human)
		p, account := s.signIn(name, s.human, roles.Member), newID(t)
		named(name+"-account", meterkind.Account, &meterkind.AccountBody{ID: account, Parent: s.team, Type: "agent"})
		id, key := register(name+"-agent", registry.Agent)
		p.key, p.agent = s.humanKey, s.delegateTo(t, id, key, account, used)
		s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: account, Meter: "cost_usd", Period: meterkind.Day, Mode: meterkind.Block, Limit: used * 1e9})
		return p
	}
	s.ada, s.bob, s.finance = withAgent("ada_l", 7), withAgent("bob_k", 100), s.signIn("finance", s.approver, roles.Member)
	s.me, s.other = s.ada.agent, s.bob.agent
	s.calls = s.newCallSigner()
	for _, p := range []*person{s.ada, s.bob, s.bob} {
		s.calls.settle(p.agent, s.calls.reserve(p.agent))
		p.open = s.calls.reserve(p.agent)
	}
	return s
}

func (s *memberTenant) signIn(name string, id nhi.ID, role roles.Role) *person {
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{role}})
	token, digest := authn.NewSessionToken(s.Tenant)
	body := &oversightkind.SessionBody{Human: id, Method: oversightkind.SignInDev, Token: digest, Duration: int64(time.Hour)}
	must(s.Servers()[0].newApprovalService().Relay(s.t.Context(), s.Tenant, body))
	return &person{id: id, name: name, session: token}
}

func (s *memberTenant) browserOf(t *testing.T, p *person) *browser {
	b := s.browser()
	b.t = t
	b.client.Jar.SetCookies(&url.URL{Scheme: "https", Host: consoleHost}, []*http.Cookie{{Name: "__Host-creto-session", Value: p.session}})
	return b
}

// console returns a function that requests one of the tenant's pages as a person.
func (s *memberTenant) console(t *testing.T, p *person) func(status int, page string, form url.Values) string {
	b := s.browserOf(t, p)
	return func(status int, page string, form url.Values) string {
		t.Helper()
		return b.want(status, "t/"+s.Tenant.String()+"/"+page, form)
	}
}

func TestMemberRole(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	t.Run("EveryRPC", func(t *testing.T) { startMemberTenant(t).testEveryRPC(t) }) // it adds a sandbox node
	t.Run("OthersEvidence", s.testOthersEvidence)
	t.Run("Agents", s.testAgents)
	t.Run("Lists", s.testLists)
	t.Run("ConsolePages", s.testConsolePages)
	t.Run("Vote", s.testVote)
	t.Run("KillSwitch", s.testKillSwitch)
}

// A method that is opened to the role fails here until it has a request for another person's data,
// or is listed as having no such request.
func (s *memberTenant) testEveryRPC(t *testing.T) {
	tenant, runs := s.Tenant[:], newRunNode(s.calls)
	requests := func(p *person) map[protoreflect.Name]proto.Message {
		r := s.requestsFor(p.agent)
		r["GetQuota"] = &cretov1.GetQuotaRequest{Tenant: tenant, Account: p.agent.account[:], LinkId: s.me.link[:]}
		r["GetBookText"] = &cretov1.GetBookTextRequest{Tenant: tenant, Sha256: s.calls.book[:], Call: p.open}
		r["ListCredentials"] = &cretov1.ListCredentialsRequest{Tenant: tenant, Holder: p.agent.id[:]}
		r["ListApprovals"] = &cretov1.ListApprovalsRequest{Tenant: tenant, Involving: p.id[:]}
		r["PrepareApproval"] = prepareRequest(s.Tenant, p.id)
		r["SearchToolCalls"] = &cretov1.SearchToolCallsRequest{Tenant: tenant, Owner: p.id[:]}
		r["GetApprovalEvidence"] = &cretov1.GetApprovalEvidenceRequest{Tenant: tenant, RequestId: p.agent.approval}
		played := runs.start(p.agent)
		run := played.id
		s.noError(played.saveWork(runs.node, "work"))
		r["ReadRunWork"] = &cretov1.ReadRunWorkRequest{Tenant: tenant, Claim: run}
		r["ListSandboxSamples"] = &cretov1.ListSandboxSamplesRequest{Tenant: tenant, Claim: run}
		r["GetRun"] = &cretov1.GetRunRequest{Tenant: tenant, Claim: run}
		return r
	}
	own, foreign := requests(s.ada), requests(s.bob)
	noSubject := []protoreflect.Name{"Submit", "GetTenant", "GetDimensions", "GetHeads", "GetConsistency", "GetMeter", "ListBooks", "ListCalls", "GetControls", "LookupName", "GetNames", "ListIdentities", "ListTokens", "ListRuns"}
	for credential, cc := range map[string]*grpc.ClientConn{"SVID": s.dialMember(registry.Human, s.ada.id), "session": s.dial(0, s.ada.session, false)} {
		check := func(m protoreflect.MethodDescriptor) {
			method := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
			open := methods[method].action == roles.Public || slices.Contains(noSubject, m.Name())
			if open || !owndata.RolesFor(method).Has(roles.Member) {
				if err := callAny(t, cc, method, s.Tenant); (status.Code(err) == codes.PermissionDenied) == open {
					t.Errorf("%s %s: got %v, want allowed = %t", credential, method, err, open)
				}
				return
			}
			if own[m.Name()] == nil {
				t.Fatalf("%s has no test request", method)
			}
			if err := firstReplyError(t.Context(), cc, method, own[m.Name()]); err != nil {
				t.Errorf("%s %s on her own data: %v", credential, method, err)
			}
			if err := firstReplyError(t.Context(), cc, method, foreign[m.Name()]); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%s %s on another member's data: got %v, want permission denied", credential, method, err)
			}
		}
		protoregistry.GlobalFiles.RangeFilesByPackage("creto.v1", func(f protoreflect.FileDescriptor) bool {
			for i := range f.Services().Len() {
				for list, k := f.Services().Get(i).Methods(), 0; k < list.Len(); k++ {
					check(list.Get(k))
				}
			}
			return true
		})
	}
}

// testOthersEvidence: the file has the whole policy and names people, so neither an approver nor an
// agent without a login gets it.
func (s *memberTenant) testOthersEvidence(t *testing.T) {
	req := &cretov1.GetApprovalEvidenceRequest{Tenant: s.Tenant[:], RequestId: s.ada.agent.approval}
	for name, token := range map[string]string{"the approver": s.finance.session, "the agent": s.ada.agent.token} {
		_, err := cretov1.NewEvidenceServiceClient(s.dial(0, token, false)).GetApprovalEvidence(t.Context(), req)
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want permission denied", name, err)
		}
	}
	page := fmt.Sprint("approvals/", s.ada.agent.approval)
	for p, want := range map[*person]bool{s.ada: true, s.finance: false} {
		if got := strings.Contains(s.console(t, p)(200, page, nil), "Download evidence"); got != want {
			t.Errorf("%s: got a download %t, want %t", p.name, got, want)
		}
	}
}

func (s *memberTenant) testAgents(t *testing.T) {
	ctx, tenant := t.Context(), s.Tenant[:]
	for p, want := range map[*person][]string{s.ada: {"ada_l-agent"}, s.bob: {"bob_k-agent"}, s.finance: nil} {
		client := must(creto.Dial(ctx, creto.Options{Addrs: []string{s.Servers()[0].GRPCAddr()}, CA: s.AdminSVID.Bundle, Token: p.session}))
		defer client.Close()
		m := agents.Manager{Client: client, Tenant: s.Tenant}
		var got []string
		for _, info := range must(m.List(ctx, "", 0)) {
			got = append(got, info.Name)
			if shown := must(m.Get(ctx, info.ID)); shown.Account != p.agent.account || len(shown.Chain) != 1 {
				t.Errorf("%s: got agent %+v, want its account and delegation", p.name, shown)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got agents %q, want %q", p.name, got, want)
		}
	}

	// Neither a page nor its cursor names what belongs to someone else.
	ada := s.dial(0, s.ada.session, false)
	seen := 0
	for req, more := (&cretov1.ListIdentitiesRequest{Tenant: tenant, PageSize: 1}), true; more; more = req.Cursor != "" {
		r := must(cretov1.NewIdentityServiceClient(ada).ListIdentities(ctx, req))
		seen, req.Cursor = seen+len(r.GetIdentities()), r.GetNextCursor()
		if id := must(base64.RawURLEncoding.DecodeString(req.Cursor)); len(id) > 0 && nhi.ID(id) != s.ada.id && nhi.ID(id) != s.ada.agent.id {
			t.Errorf("the cursor names identity %s", nhi.ID(id))
		}
	}
	if seen != 2 {
		t.Errorf("got %d identities, want her and her agent", seen)
	}
	tokens := must(cretov1.NewGatewayServiceClient(ada).ListTokens(ctx, &cretov1.ListTokensRequest{Tenant: tenant})).GetTokens()
	if len(tokens) == 0 || slices.ContainsFunc(tokens, func(t *cretov1.Token) bool { return nhi.ID(t.GetAgent()) != s.ada.agent.id }) {
		t.Errorf("got tokens %v, want only those of her agent", tokens)
	}
}

func (s *memberTenant) testLists(t *testing.T) {
	ctx, tenant, ada := t.Context(), s.Tenant[:], s.dial(0, s.ada.session, false)
	// A second agent counts for its owner, but not for the token of the first.
	s.human, s.humanKey = s.ada.id, s.ada.key
	second := s.newAgent(t, 20)
	type view struct {
		tokens          uint64
		cost            string
		requests, calls int
		agents          int // in the events
	}
	look := func(cc grpc.ClientConnInterface) (v view) {
		usage := s.usageQuery()
		usage.Meter = "tokens"
		for _, row := range must(cretov1.NewMeterServiceClient(cc).QueryUsage(ctx, usage)).GetRows() {
			v.tokens += row.GetSum()
		}
		v.cost = must(cretov1.NewCostServiceClient(cc).QueryCost(ctx, &cretov1.QueryCostRequest{Tenant: tenant, FromTimeNs: usage.GetFromTimeNs()})).GetAmount()
		v.requests = len(must(cretov1.NewOversightServiceClient(cc).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: tenant})).GetApprovals())
		v.calls = len(must(cretov1.NewInferenceServiceClient(cc).ListCalls(ctx, &cretov1.ListCallsRequest{Tenant: tenant})).GetCalls())
		agents := make(map[nhi.ID]bool)
		for _, e := range must(cretov1.NewEventServiceClient(cc).ListEvents(ctx, &cretov1.ListEventsRequest{Tenant: tenant, WithPayload: true})).GetEvents() {
			if leaf := must(verify.DecodeLeaf(e.GetLeaf())); !leaf.Link.IsZero() {
				agents[leaf.Agent] = true
			}
		}
		v.agents = len(agents)
		return v
	}
	for name, c := range map[string]struct {
		token string
		want  view
	}{
		"ada":         {s.ada.session, view{27, "0.003", 2, 1, 2}},
		"ada's agent": {s.me.token, view{7, "0.003", 1, 1, 1}},
		"bob":         {s.bob.session, view{100, "0.006", 1, 2, 1}},
		"finance":     {s.finance.session, view{0, "0", 3, 0, 0}},
	} {
		if got := look(s.dial(0, c.token, false)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	if _, err := cretov1.NewEventServiceClient(s.me.client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: second.usage}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("an agent reading its owner's other agent: got %v, want permission denied", err)
	}

	d := must(names.Describe(ctx, ada, s.Tenant, names.Identity, []nhi.ID{s.me.id, s.other.id, s.bob.id}))
	if got, want := []string{d.Label(s.me.id), d.Label(s.other.id), d.Label(s.bob.id)}, []string{"ada_l-agent", s.other.id.String(), s.bob.id.String()}; !slices.Equal(got, want) {
		t.Errorf("got names %q, want %q", got, want)
	}

	// The ledger records a resolution under the person who made it.
	for _, p := range []*person{s.ada, s.bob} {
		open := must(modelcall.GetOpen(ctx, s.reader, s.Tenant, p.open))
		s.calls.relay(p.agent, meterkind.CallSettle, meterkind.CallSettleBody{Call: p.open, Unresolved: true})
		open.Unresolved = true
		s.byAuthority(meterkind.CallResolve, must(modelcall.Resolve(ctx, s.reader, s.Tenant, open, modelcall.Resolution{Usage: quantities(meterkind.TokensInput, 500)})))
	}
	if got, want := callStatuses(ctx, ada, s.Tenant), []modelcall.Status{modelcall.Resolved, modelcall.Settled}; !slices.Equal(got, want) {
		t.Errorf("got calls %v, want %v", got, want)
	}
	resolved := &cretov1.ListEventsRequest{Tenant: tenant, Filter: &cretov1.EventFilter{Kind: meterkind.CallResolved}}
	if got := len(must(cretov1.NewEventServiceClient(ada).ListEvents(ctx, resolved)).GetEvents()); got != 1 {
		t.Errorf("got %d resolutions, want only hers", got)
	}
}

func callStatuses(ctx context.Context, cc grpc.ClientConnInterface, tenant nhi.ID) (list []modelcall.Status) {
	for record, err := range modelcall.History(ctx, cc, tenant, modelcall.Filter{}, 0) {
		list = append(list, must(record, err).Status)
	}
	return list
}

// wantOnly fails unless a page has the wanted text, and nothing about another person's agent.
func wantOnly(t *testing.T, name, page, want string, other *person) {
	t.Helper()
	if !strings.Contains(page, want) {
		t.Errorf("%s lacks %q:\n%s", name, want, page)
	}
	for _, text := range []string{other.name, other.agent.id.String(), other.agent.account.String(), "billing", "IDs are shown", "Your roles"} {
		if strings.Contains(page, text) {
			t.Errorf("%s has %q:\n%s", name, text, page)
		}
	}
}

func (s *memberTenant) testConsolePages(t *testing.T) {
	for me, other := range map[*person]*person{s.ada: s.bob, s.bob: s.ada} {
		get, agent, account := s.console(t, me), me.name+"-agent", me.name+"-account"
		for page, want := range map[string]string{
			"approvals": "Nothing is waiting", "approvals?view=all": agent, "approvals?view=all&agent=" + agent: "wants to run pay",
			fmt.Sprint("approvals/", me.agent.approval): account,
			"controls": "Stop agent", "account": me.name, "cluster": "/budgets",
			"spend": "engineering", "spend?by=agent": agent, "spend?link=" + me.agent.link.String(): agent,
			"budgets": account, "budgets?account=" + account: "per day",
			"events": agent, "events?agent=" + agent: "approval.request",
			fmt.Sprint("events/", me.agent.usage): me.name + " › " + agent,
		} {
			wantOnly(t, page, get(200, page, nil), want, other)
		}
		get(200, fmt.Sprintf("events/%d/proof", me.agent.usage), nil)
		for page, status := range map[string]int{
			fmt.Sprint("approvals/", other.agent.approval): 404, fmt.Sprintf("approvals/%d/evidence", other.agent.approval): 404,
			fmt.Sprint("events/", other.agent.approval): 403, fmt.Sprintf("events/%d/proof", other.agent.usage): 403,
			"events?agent=" + other.agent.id.String(): 403, "spend?link=" + other.agent.link.String(): 403,
			"budgets?account=" + other.agent.account.String(): 400, "budgets?account=" + other.name + "-account": 400,
			"events?agent=" + other.name + "-agent": 400, "approvals?view=all&agent=" + other.name + "-agent": 400,
			"invoices": 403, "sandboxes": 403,
		} {
			get(status, page, nil)
		}
		get(404, fmt.Sprintf("approvals/%d/comment", other.agent.approval), url.Values{"text": {"why?"}})
		if page := get(200, "approvals?view=all&agent="+other.agent.id.String(), nil); !strings.Contains(page, "No matching requests") {
			t.Errorf("a search for another person's agent found requests:\n%s", page)
		}
	}

	finance := s.console(t, s.finance)
	if page := finance(200, "approvals", nil); !strings.Contains(page, "ada_l-agent") || !strings.Contains(page, "bob_k-agent") {
		t.Errorf("finance does not see the requests that ask it:\n%s", page)
	}
	finance(200, fmt.Sprint("approvals/", s.me.approval), nil)
	finance(303, fmt.Sprintf("approvals/%d/comment", s.me.approval), url.Values{"text": {"why?"}})
	wantOnly(t, "finance's budgets", finance(200, "budgets", nil), "No budgets yet", s.ada)

	clerk, _ := s.register(s.reader, registry.Human)
	billing := s.console(t, s.signIn("clerk", clerk, roles.Billing))
	for page, wanted := range map[string][]string{"spend": {"engineering", "ada_l-agent", "bob_k-agent"}, "budgets?account=bob_k-account": {"per day"}, "budgets": {"ada_l-account"}} {
		if text := billing(200, page, nil); slices.ContainsFunc(wanted, func(name string) bool { return !strings.Contains(text, name) }) {
			t.Errorf("billing's %s lacks one of %q:\n%s", page, wanted, text)
		}
	}
}

func (s *memberTenant) testVote(t *testing.T) {
	b, passkey, tenant := s.browserOf(t, s.finance), newAuthenticator(webauthn.ES256), "t/"+s.Tenant.String()
	b.want(303, tenant+"/account/passkeys", b.credential(tenant+"/account/passkeys", passkey, url.Values{}))
	request := fmt.Sprint(tenant, "/approvals/", s.me.approval)
	ballot := regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(b.want(200, request, nil))
	if ballot == nil {
		t.Fatal("the request's page has no form to vote")
	}
	form := url.Values{"ballot": {ballot[1]}, "choice": {"approve"}}
	s.console(t, s.bob)(404, "approvals", form)
	b.want(303, request+"/decide", b.signed(request+"/decide", passkey, form))
	if page := s.browserOf(t, s.ada).want(200, request, nil); !strings.Contains(page, "Approved") {
		t.Errorf("the request is not approved:\n%s", page)
	}
}

func (s *memberTenant) testKillSwitch(t *testing.T) {
	const path = "controls/kill-switch"
	ada, bob := s.console(t, s.ada), s.console(t, s.bob)
	bob(400, path, url.Values{"agent": {"ada_l-agent"}})
	bob(409, path, url.Values{"agent": {s.me.id.String()}})
	bob(409, path, url.Values{"all": {""}})
	ada(303, path, url.Values{"agent": {"ada_l-agent"}})
	wantOnly(t, "ada's controls", ada(200, "controls", nil), "A kill switch is stopping", s.bob)
	wantOnly(t, "bob's controls", bob(200, "controls", nil), "No agent is stopped", s.ada)
	for p, want := range map[*person]int{s.ada: 1, s.bob: 0} {
		r := must(cretov1.NewApprovalServiceClient(s.dial(0, p.session, false)).GetControls(t.Context(), &cretov1.GetControlsRequest{Tenant: s.Tenant[:]}))
		if len(r.GetKillSwitches()) != want || len(r.GetNames()) != 2*want {
			t.Errorf("%s: got controls %v, want %d switches", p.name, r, want)
		}
	}
	clear := url.Values{"agent": {s.me.id.String()}, "clear": {""}}
	bob(409, path, clear)
	ada(303, path, clear)
	must(s.authority.Do(t.Context(), oversightkind.Stop, must(oversightkind.EncodeBody(&oversightkind.StopBody{Agent: s.me.id}))))
	ada(409, path, clear)
}
