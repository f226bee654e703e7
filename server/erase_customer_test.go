package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

func TestFindCustomerRequests(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t)
	workload := s.ada.agent.account
	acme := subaccount.ID(workload, "acme")
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: acme, Parent: workload, Type: subaccount.AccountType})
	reserving := must(s.ada.agent.RequestApproval(t.Context(), creto.Request{
		Operation: "pay", Resource: "account:" + workload.String(), Parameters: map[string]string{"to": "a bank"},
		Reserve: []kind.Reservation{{Meter: "calls", Amount: 1, Account: acme}},
	})).Result.Index
	// An SDK of release 0.8 signs plain parameters.
	action := must(kind.NewAction(s.ada.agent.id, "pay", "account:"+workload.String(), "", map[string]string{"customer": "acme"}))
	plain := must(s.ada.agent.Do(t.Context(), kind.Request, must((&kind.RequestBody{Action: *action, Rendered: action.Digest()}).Encode()))).Index

	s.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);`})
	want := []uint64{reserving, s.callTool(s.ada, "tool.Refund", `{"customer":"acme"}`)}
	s.callTool(s.ada, "tool.Refund", `{"customer":"acme-eu","note":"like acme"}`)
	s.callTool(s.bob, "tool.Refund", `{"customer":"acme"}`) // another workload's customer
	s.byAuthority(registry.KindErase, &registry.EraseBody{Index: s.callTool(s.ada, "tool.Refund", `{"to":"acme"}`)})
	for n := range 4 { // more than one call reads
		want = append(want, s.callTool(s.ada, "tool.Refund", fmt.Sprintf(`{"customer":"acme","n":%d,"text":%q}`, n, strings.Repeat("x", 400<<10))))
	}

	req := &cretov1.FindCustomerRequestsRequest{Tenant: s.Tenant[:], Account: acme[:]}
	plan := &cretov1.PlanErasureRequest{Tenant: s.Tenant[:], Subject: workload[:]}
	for _, role := range []roles.Role{roles.Billing, roles.Approver, roles.Member} {
		client := cretov1.NewErasureServiceClient(s.dial(0, s.newPerson(role.String(), role).session, false))
		_, err := client.FindCustomerRequests(t.Context(), req)
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want a refusal", role, err)
		}
		if _, err := client.PlanErasure(t.Context(), plan); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want no plan", role, err)
		}
	}
	admin := cretov1.NewErasureServiceClient(s.dial(0, s.newPerson("admin", roles.TenantAdmin).session, false))
	planned := must(admin.PlanErasure(t.Context(), plan))
	asOfWhen(t, "PlanErasure", planned.GetRead(), true)
	if got := strings.Join(planned.GetErased(), "\n"); !strings.Contains(got, "Arguments of tool calls and requests: ") {
		t.Errorf("got the plan %q, want the account's tool calls", got)
	}
	var erasable, permanent []uint64
	calls := 0
	for calls == 0 || req.FromIndex != 0 {
		res := must(admin.FindCustomerRequests(t.Context(), req))
		asOfWhen(t, "FindCustomerRequests", res.GetRead(), true)
		erasable = append(erasable, res.GetRequests()...)
		permanent = append(permanent, res.GetPermanent()...)
		req.FromIndex = res.GetNextIndex()
		calls++
	}
	wantPermanent := []uint64{plain}
	if !slices.Equal(erasable, want) || !slices.Equal(permanent, wantPermanent) || calls != 2 {
		t.Errorf("got %v and the permanent %v in %d calls, want %v and %v in 2", erasable, permanent, calls, want, wantPermanent)
	}
}
