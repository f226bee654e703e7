package server

import (
	"crypto/rand"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

var typicalOrigin = origin.Origin{
	Client: "claude", Version: "2.1.358", Directory: "/home/ada/src/payments-api", Project: "/home/ada/src/payments-api",
	Repository: "github.com/acme/payments-api", Branch: "fix/refund-rounding",
}

func (s *toolTenant) callFrom(from origin.Origin) (uint64, error) {
	res, err := s.agents[s.ada].RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: s.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), Memory: from.References(),
		Action: &cretov1.ApprovalAction{Operation: "tool.Bash", Parameters: `{"command":"go test ./..."}`, Erasable: true},
	})
	return res.GetDetail().GetApproval().GetRequestId(), err
}

// It counts the event's own bytes, because those in the store's files depend on timing.
func TestOriginAddsFewBytes(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t)
	s.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);`})
	size := func(from origin.Origin) int {
		req := &cretov1.GetEventRequest{Tenant: s.Tenant[:], Index: must(s.callFrom(from)), WithAddenda: true}
		e := must(cretov1.NewEventServiceClient(s.reader).GetEvent(t.Context(), req)).GetEvent()
		n := len(e.GetLeaf()) + len(e.GetPayload())
		for _, addendum := range e.GetAddenda() {
			n += len(addendum.GetSalt()) + len(addendum.GetData())
		}
		return n
	}
	added := size(typicalOrigin) - size(origin.Origin{})
	t.Logf("the origin adds %d bytes", added)
	if added <= 0 || added >= 400 {
		t.Errorf("the origin adds %d bytes, want under 400", added)
	}
}

func TestOriginIsReadByPolicyAndErased(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t)
	s.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);
@id("place") forbid (principal, action in Action::"tool", resource) unless { context.parsed.repository like "github.com/acme/*" };`})
	if _, err := s.callFrom(origin.Origin{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a call without an origin: got %v, want a denial", err)
	}
	request := must(s.callFrom(typicalOrigin))
	described := must(s.agents[s.ada].DescribeApproval(t.Context(), &cretov1.DescribeApprovalRequest{Tenant: s.Tenant[:], RequestId: request}))
	if got, _ := origin.Split(described.GetDetail().GetMemory()); got != typicalOrigin {
		t.Errorf("the request has the origin %+v, want %+v", got, typicalOrigin)
	}
	search := activity.Search{Where: "payments-api refund"}
	if found, _ := s.search(s.ada.session, search); len(found.Calls) != 1 || found.Calls[0].Origin.Version != "2.1.358" {
		t.Errorf("got the calls %+v, want one with its origin", found.Calls)
	}
	s.byAuthority(registry.KindErase, &registry.EraseBody{Index: request})
	if found, _ := s.search(s.ada.session, search); len(found.Calls) != 0 || found.Last.Erased != 1 {
		t.Errorf("after the erasure: got the calls %+v and %d erased ones", found.Calls, found.Last.Erased)
	}
}

func TestSupervisionGaps(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t)
	agent := cretov1.NewSupervisionServiceClient(s.dial(0, s.ada.agent.token, false))
	report := func(gapType string) codes.Code {
		_, err := agent.ReportSupervisionGap(t.Context(), &cretov1.ReportSupervisionGapRequest{Tenant: s.Tenant[:], Type: gapType, Client: "claude\n"})
		return status.Code(err)
	}
	for gapType, want := range map[string]codes.Code{gap.HookMissing: codes.OK, gap.OtherProgram: codes.PermissionDenied, "other": codes.InvalidArgument} {
		if got := report(gapType); got != want {
			t.Errorf("%s: got %s, want %s", gapType, got, want)
		}
	}
	reader := cretov1.NewSupervisionServiceClient(s.reader)
	_, err := reader.ReportUncheckedTool(t.Context(), &cretov1.ReportUncheckedToolRequest{Tenant: s.Tenant[:], Token: make([]byte, 32)})
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("a reader's report of an unchecked tool: got %v, want a denial", err)
	}
	listed := must(reader.ListSupervisionGaps(t.Context(), &cretov1.ListSupervisionGapsRequest{Tenant: s.Tenant[:]}))
	if gaps := listed.GetGaps(); len(gaps) != 1 || gaps[0].GetClient() != "claude?" || nhi.ID(gaps[0].GetAgent()) != s.ada.agent.id {
		t.Errorf("got the gaps %v, want one of Ada's agent", gaps)
	}
	asOfWhen(t, "ListSupervisionGaps", listed.GetRead(), true)
}
