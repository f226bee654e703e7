package server

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// One agent makes two requests that both escalate early. Each asks another member.
func TestMemberChecksOnlyOwnRequests(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	config, digest := approvalapi.NewAddendum([]byte("{}"))
	e.send(e.authority(), outbox.KindSet, encodeFunc(func() ([]byte, error) {
		return outbox.Encode(&outbox.SetBody{Name: "unused", Type: channel.Email, Config: digest})
	}), config)
	escalated := func(asked nhi.ID) (request, comment uint64) {
		e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: asked, Roles: []roles.Role{roles.Member}})
		step := kind.Step{Eligible: []nhi.ID{asked}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
		e.byAuthority(kind.Publish, &kind.PublishBody{
			Hard:   `@id("all") permit (principal, action, resource);`,
			Soft:   `@id("pay") @oversight("pay") forbid (principal, action == Action::"pay", resource);`,
			Chains: must(kind.EncodeChains([]kind.Chain{{Name: "pay", Channels: []string{"missing"}, Steps: []kind.Step{step, step}}})),
		})
		id := e.open("pay")
		e.advance(0, id, func(a *cretov1.Approval) bool { return a.GetStep() == 1 })
		must(e.agent.CommentOnApproval(t.Context(), &cretov1.CommentOnApprovalRequest{Tenant: e.Tenant[:], RequestId: id, Text: "due"}))
		return id, e.detail(id).GetComments()[0].GetIndex()
	}
	own, _ := escalated(e.dee.id)
	foreign, foreignComment := escalated(e.bob.id)

	ctx, tenant, dee := t.Context(), e.Tenant[:], e.dialMember(registry.Human, e.dee.id)
	q := must(creto.CheckApproval(ctx, dee, e.LedgerID, e.Tenant, own))
	if len(q.EarlyEscalations) != 1 || q.EscalationsUnchecked || q.CommentsUnchecked {
		t.Fatalf("got %+v, want one early escalation and nothing unchecked", q)
	}
	events := cretov1.NewEventServiceClient(dee)
	get := func(index uint64) (*cretov1.GetEventResponse, error) {
		return events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index, WithAddenda: true})
	}
	list := func(name string, request uint64) (*cretov1.ListEventsResponse, error) {
		filter := &cretov1.EventFilter{Kind: name, Agent: q.Event.Agent[:], FromIndex: request + 1}
		return events.ListEvents(ctx, &cretov1.ListEventsRequest{Tenant: tenant, Filter: filter})
	}
	if report := must(get(q.EarlyEscalations[0].Report)).GetEvent(); len(report.GetPayload()) > 0 {
		t.Errorf("got the payload of a delivery report, want only its leaf")
	}
	if got := must(get(own)).GetEvent().String(); !strings.Contains(got, "it is due") || strings.Contains(got, "secret state") {
		t.Errorf("got %s, want the agent's reason without its checkpoint", got)
	}
	if got := must(list(kind.Escalated, own)).GetEvents(); len(got) != 1 {
		t.Errorf("got %d escalations, want only that of the member's request", len(got))
	}
	errOf := func(_ any, err error) error { return err }
	key := e.bob.key.Public().ID()
	for what, err := range map[string]error{
		"another request's report":      errOf(get(e.detail(foreign).GetEarlyEscalations()[0].GetReportIndex())),
		"another request's comment":     errOf(get(foreignComment)),
		"another request's escalations": errOf(list(kind.Escalated, foreign)),
		"the agent's other events":      errOf(list(kind.Request, own)),
		"a key that did not sign":       errOf(cretov1.NewIdentityServiceClient(dee).GetKey(ctx, &cretov1.GetKeyRequest{Tenant: tenant, KeyId: key[:], AsOfIndex: &own})),
	} {
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want PermissionDenied", what, err)
		}
	}
}
