package server

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func prepareRequest(tenant, agent nhi.ID) *cretov1.PrepareApprovalRequest {
	return &cretov1.PrepareApprovalRequest{Tenant: tenant[:], Agent: agent[:], Action: &cretov1.ApprovalAction{Operation: "pay", Resource: "r", Erasable: true}}
}

func TestFilterOperations(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	coder := a.holder(registry.Agent, nhi.ID{3}, []string{"approval.*", authn.ToolActions, authn.SupervisedAction})
	chains := must(kind.EncodeChains(nil))
	a.byAuthority(kind.Publish, &kind.PublishBody{Chains: chains, Hard: `@id("all") permit (principal, action, resource);
@id("never") forbid (principal, action == Action::"tool.Never", resource);
@id("some") forbid (principal, action == Action::"tool.Some", resource) unless { context has path };`})
	req := &cretov1.FilterOperationsRequest{Tenant: a.Tenant[:], Operations: []string{"tool.Read", "tool.Never", "tool.Some", "pay", "tool.a b"}}
	tools := cretov1.NewToolServiceClient(a.dial(0, coder.token, false))

	r := must(tools.FilterOperations(t.Context(), req))
	asOfWhen(t, "FilterOperations", r.GetRead(), true)
	if want := []string{"tool.Never", "pay", "tool.a b"}; !slices.Equal(r.GetForbidden(), want) {
		t.Errorf("got forbidden %q, want %q", r.GetForbidden(), want)
	}
	if want := "account:" + coder.account.String(); !r.GetSupervised() || r.GetResource() != want {
		t.Errorf("got supervised %t on %s, want true on %s", r.GetSupervised(), r.GetResource(), want)
	}

	r = must(cretov1.NewToolServiceClient(a.dial(0, a.bot.token, false)).FilterOperations(t.Context(), req))
	if r.GetSupervised() || len(r.GetForbidden()) != 4 || slices.Contains(r.GetForbidden(), "pay") {
		t.Errorf("another agent: got %v, want it unsupervised and only pay left", r)
	}

	req.Resource = "two words"
	if _, err := tools.FilterOperations(t.Context(), req); status.Code(err) != codes.InvalidArgument {
		t.Errorf("invalid resource: got %v, want invalid argument", err)
	}
}
