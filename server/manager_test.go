package server

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// managerTenant is memberTenant after bob's account has moved to another team. Mia manages ada's.
type managerTenant struct {
	*memberTenant
	mia, sam *person // sam manages bob's new team
	request  uint64  // of ada's agent, with secretArgument
}

func TestManagerSeesTeam(t *testing.T) {
	lane.Integration(t)
	s := &managerTenant{memberTenant: startMemberTenant(t)}
	sales := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: sales, Type: "team"})
	s.byAuthority(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: s.bob.agent.account, Parent: sales})
	s.byAuthority(meterkind.Set, &meterkind.QuotaBody{
		Account: s.team, Meter: "cost_usd", Period: meterkind.Total, Mode: meterkind.Block, Limit: 55e9,
	})
	s.mia, s.sam, s.request = s.newManager("mia", s.team), s.newManager("sam", sales), s.requestSecret(t)
	t.Run("Pages", s.testPages)
	t.Run("Events", s.testEvents)
	t.Run("Cost", s.testCost)
	t.Run("EarlierTeam", s.testEarlierTeam)
	t.Run("OtherRole", s.testOtherRole)
	t.Run("NoRole", s.testNoRole)
	t.Run("Removed", s.testRemoved)
}

func (s *managerTenant) testPages(t *testing.T) {
	get, agent := s.console(t, s.mia), s.ada.agent.id.String()
	for page, want := range map[string]string{
		"overview": "55.00", "budgets": "ada_l-account", "spend": "ada_l-agent", "spend?mine=1": "Your agents only",
		"spend?agent=" + agent: "0.003", "spend?link=" + s.ada.agent.link.String(): "0.003",
		"agents": "ada_l-agent", "agents?q=ada": "ada_l-agent", "agents/" + agent: "engineering",
		"suggest?kind=agents": "ada_l-agent", "timeline?agent=ada_l-agent": "2 requests that you cannot read",
		fmt.Sprint("calls/", s.ada.open): "ada_l-agent", fmt.Sprint("events/", s.request): "do not permit reading it",
	} {
		body := get(200, page, nil)
		if !strings.Contains(body, want) {
			t.Errorf("%s lacks %q:\n%s", page, want, body)
		}
		for _, hidden := range []string{secretArgument, "bob_k", "/proof", "/evidence", s.ada.agent.account.String() + "/request"} {
			if strings.Contains(body, hidden) {
				t.Errorf("%s has %q:\n%s", page, hidden, body)
			}
		}
	}
}

func (s *managerTenant) testEvents(t *testing.T) {
	cc, tenant := s.dial(0, s.mia.session, false), s.Tenant[:]
	events, filter := cretov1.NewEventServiceClient(cc), &cretov1.EventFilter{Agent: s.ada.agent.id[:]}
	list := &cretov1.ListEventsRequest{Tenant: tenant, Filter: filter, WithPayload: true, WithAddenda: true}
	views := must(events.ListEvents(t.Context(), list)).GetEvents()
	if len(views) < 5 {
		t.Fatalf("got %d events, want the agent's usage, requests and calls", len(views))
	}
	filter.FromIndex = s.request
	tail := must(events.TailEvents(t.Context(), &cretov1.TailEventsRequest{Tenant: tenant, Filter: filter, WithPayload: true}))
	one := must(events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: tenant, Index: s.request}))
	for _, e := range append(views, must(tail.Recv()), one.GetEvent()) {
		kind := must(verify.DecodeLeaf(e.GetLeaf())).Kind
		body := len(e.GetPayload())+len(e.GetDetail()) > 0
		if body != strings.HasPrefix(kind, "inference.") || len(e.GetAddenda())+len(e.GetSignature()) > 0 {
			t.Errorf("%s: got %v, want a body only for a model call, and no addenda or signature", kind, e)
		}
	}

	for method, req := range map[string]proto.Message{
		cretov1.EventService_GetEvent_FullMethodName:            &cretov1.GetEventRequest{Tenant: tenant, Index: s.request, WithAddenda: true},
		cretov1.LedgerService_GetProof_FullMethodName:           &cretov1.GetProofRequest{Tenant: tenant, Index: s.request},
		cretov1.OversightService_GetApproval_FullMethodName:     &cretov1.GetApprovalRequest{Tenant: tenant, RequestId: s.request},
		cretov1.ApprovalService_DescribeApproval_FullMethodName: &cretov1.DescribeApprovalRequest{Tenant: tenant, RequestId: s.request},
		cretov1.IdentityService_GetChain_FullMethodName:         &cretov1.GetChainRequest{Tenant: tenant, LinkId: s.bob.agent.link[:]},
		cretov1.MeterService_GetQuota_FullMethodName:            &cretov1.GetQuotaRequest{Tenant: tenant, Account: s.bob.agent.account[:]},
	} {
		if err := firstReplyError(t.Context(), cc, method, req); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want permission denied", method, err)
		}
	}
}

func (s *managerTenant) testCost(t *testing.T) {
	client := cretov1.NewCostServiceClient(s.dial(0, s.mia.session, false))
	for name, c := range map[string]struct {
		account []byte
		want    string
	}{
		"her team":        {s.team[:], "0.009"}, // with what bob used while he was in it
		"the root":        {s.Tenant[:], "0"},
		"a former member": {s.bob.agent.account[:], "0"},
	} {
		req := &cretov1.QueryCostRequest{Tenant: s.Tenant[:], Account: c.account, FromTimeNs: s.usageQuery().GetFromTimeNs()}
		if got := must(client.QueryCost(t.Context(), req)).GetAmount(); got != c.want {
			t.Errorf("%s: got a cost of %s, want %s", name, got, c.want)
		}
	}
}

func (s *managerTenant) testEarlierTeam(t *testing.T) {
	call := s.calls.reserve(s.bob.agent)
	req := &cretov1.ListEventsRequest{Tenant: s.Tenant[:], Filter: &cretov1.EventFilter{Agent: s.bob.agent.id[:]}}
	events := must(cretov1.NewEventServiceClient(s.dial(0, s.sam.session, false)).ListEvents(t.Context(), req)).GetEvents()
	if len(events) != 1 || events[0].GetIndex() != call {
		t.Errorf("got %v, want only call %d, which bob's agent made in sam's team", events, call)
	}
}

// A role that reads every leaf keeps the events from before the agent joined.
func (s *managerTenant) testOtherRole(t *testing.T) {
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: s.sam.id, Roles: []roles.Role{roles.Security, roles.Member}})
	get := s.console(t, s.sam)
	page := get(200, "timeline?from=2020-01-01&agent="+s.bob.agent.id.String(), nil)
	if !strings.Contains(page, fmt.Sprintf(`id="event-%d"`, s.bob.agent.approval)) || !strings.Contains(page, "Hidden") {
		t.Errorf("the timeline lacks the earlier request, or counts it as no tool call:\n%s", page)
	}
	if page := get(403, fmt.Sprint("approvals/", s.bob.agent.approval), nil); !strings.Contains(page, "only the requests that ask you") {
		t.Errorf("the request's page does not say why it is hidden:\n%s", page)
	}
}

// A person whom no sign-in rule matches any more has no role, but can still be named as a manager.
func (s *managerTenant) testNoRole(t *testing.T) {
	get, page := s.console(t, s.sam), "timeline?agent="+s.bob.agent.id.String()
	get(200, page, nil)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: s.sam.id, Roles: []roles.Role{}})
	get(403, page, nil)
	get(403, "spend?agent="+s.bob.agent.id.String(), nil)
}

func (s *managerTenant) testRemoved(t *testing.T) {
	s.byAuthority(oversightkind.SetManagers, &oversightkind.ManagersBody{Account: s.team})
	get := s.console(t, s.mia)
	for _, page := range []string{"overview", "budgets", "spend", "agents"} {
		if body := get(200, page, nil); strings.Contains(body, "ada_l") || strings.Contains(body, "engineering") {
			t.Errorf("%s still shows the team:\n%s", page, body)
		}
	}
	get(403, "timeline?agent="+s.ada.agent.id.String(), nil)
	get(403, "spend?account="+s.team.String(), nil)
}
