package server

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/evidence/approval"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// A member whom a team's request does not list finds it, checks it as the CLI does, and approves it.
func TestUnlistedMemberDecides(t *testing.T) {
	lane.Integration(t)
	s, ctx := startMemberTenant(t), t.Context()
	join := func(p *person) {
		s.byAuthority(kind.SetApprover, level3Body{&kind.ApproverBody{Human: p.id, Groups: []string{"eng"}}})
	}
	join(s.bob)
	s.byAuthority(kind.SetTeam, &kind.TeamBody{Account: s.team, Supervision: "enforce", Groups: []string{"eng"}})
	s.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("pay") @oversight("team") forbid (principal, action == Action::"pay", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{
			Name: "team", MinAssurance: kind.AssuranceSession,
			Steps: []kind.Step{{Team: true, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})),
	})
	id := s.requestSecret(t)
	path := fmt.Sprint("approvals/", id)

	cy := s.newPerson("cy", roles.Member)
	console, conn := s.console(t, cy), s.dialMember(registry.Human, cy.id)
	console(http.StatusNotFound, path, nil)
	if _, err := creto.CheckApproval(ctx, conn, s.LedgerID, s.Tenant, id); status.Code(err) != codes.PermissionDenied {
		t.Errorf("before joining: got %v, want permission denied", err)
	}

	join(cy)
	list := must(cretov1.NewOversightServiceClient(conn).ListApprovals(ctx,
		&cretov1.ListApprovalsRequest{Tenant: s.Tenant[:], State: "pending", Eligible: cy.id[:]}))
	if got := list.GetApprovals(); len(got) != 1 || !got[0].GetAnyMember() || len(got[0].GetEligible()) != 1 {
		t.Errorf("got %v, want the request, which lists only bob", got)
	}
	must(creto.CheckApproval(ctx, conn, s.LedgerID, s.Tenant, id))
	if queue := console(http.StatusOK, "approvals", nil); !strings.Contains(queue, path) {
		t.Errorf("got no %s in the queue:\n%s", path, queue)
	}
	page := console(http.StatusOK, path, nil)
	ballot := regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(page)
	if ballot == nil || !strings.Contains(page, "any other member of eng") {
		t.Fatalf("want a ballot, and the group whose members can vote:\n%s", page)
	}
	console(http.StatusSeeOther, path+"/decide", url.Values{"choice": {"approve"}, "ballot": {ballot[1]}})

	if page := console(http.StatusOK, path, nil); strings.Count(page, "Member of eng") != 2 || strings.Contains(page, "not counted") {
		t.Errorf("want bob and the voter as members, and a vote that counts:\n%s", page)
	}
	if got := must(creto.CheckApproval(ctx, conn, s.LedgerID, s.Tenant, id)).Approval.GetState(); got != "approved" {
		t.Errorf("got the state %s, want approved", got)
	}
}

func TestEvidenceNamesAPersonFromSignIn(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	team, budget := newID(t), accesskind.Budget{Meter: "cost_usd", Period: meterkind.Day, Limit: 1e9, Group: "sso"}
	e.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	e.byAuthority(meterkind.Set, budget.Quota(team))
	e.byAuthority(accesskind.Rules, signInRulesBody{&accesskind.RulesBody{
		Budgets: []accesskind.Budget{budget},
		Rules:   []accesskind.Rule{{Group: "sso", Account: team, Actions: []string{"inference.*"}, Roles: []roles.Role{roles.Member}}},
	}})
	grant := must(e.Servers()[0].newAccessService().SignIn(t.Context(), e.Tenant, accessapi.Person{
		Issuer: "https://idp.example.com", Subject: "1", Name: "gus", Email: "private@example.test", Groups: []string{"sso"},
	}))
	id := e.open("slow")
	e.advance(time.Minute, id, func(a *cretov1.Approval) bool { return a.GetStep() == 1 })
	e.decide(&namedIdentity{id: grant.Person}, kind.AssuranceSession, kind.Approve, id)

	e.expect(id, "approved", `vote approve by "gus"`)
	if file := e.fetch(id); bytes.Contains(file, []byte("private@example.test")) || must(approval.Decode(file)).ProviderData {
		t.Error("the evidence has the provider's data, want only the name")
	}
}
