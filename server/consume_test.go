package server

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/internal/textid"
	"github.com/creto-systems/creto/test/lane"
)

func TestReservationNeedsAKnownMeter(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 3})
	token := s.agentToken(s.service, meterkind.Close, meterkind.Reserve)
	reserve := func(node int, key, meter string) (*cretov1.ReserveResponse, error) {
		return cretov1.NewBudgetServiceClient(s.dial(node, token, false)).Reserve(t.Context(),
			&cretov1.ReserveRequest{IdempotencyKey: key, Account: s.account.String(), Meter: meter, Amount: "1"})
	}
	wantRefused := func(key, meter string) {
		t.Helper()
		_, err := reserve(0, key, meter)
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "creto meter define "+meter) {
			t.Errorf("%s: got %v, want an error with the meter and the fix", meter, err)
		}
	}
	define := func(b meterkind.MeterBody) {
		b.Version, b.Unit, b.Aggregation = 1, "unit", meterkind.Sum
		s.byAuthority(meterkind.MeterDefine, &b)
	}
	limit := func(account nhi.ID, meter string) {
		s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: account, Meter: meter, Period: meterkind.Total, Limit: 10, Mode: meterkind.Block})
	}
	other := nhi.ID{7}
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: other, Type: "agent"})
	for meter, makeKnown := range map[string]func(){
		"defined":   func() { define(meterkind.MeterBody{Name: "defined"}) },
		"source":    func() { define(meterkind.MeterBody{Name: "derived", Property: "source"}) },
		"limited":   func() { limit(s.account, "limited") },
		"elsewhere": func() { limit(other, "elsewhere") },
		"priced": func() {
			(&migration{shop: s}).approvePrices(`{"id": "unpriced", "meter": "priced", "tiers": [{"price": "1"}]}`)
		},
	} {
		wantRefused(meter, meter)
		makeKnown()
		for node, key := range []string{"new " + meter, meter, "other " + meter} { // the refusal has left its key unused
			if r, err := reserve(2-node, key, meter); err != nil || r.GetDuplicate() {
				t.Errorf("%s at node %d: got %v, %v, want a new reservation", meter, 2-node, r, err)
			}
		}
	}
	wantRefused("a charge's ID", "unpriced")
	must(reserve(0, "standard", "images"))

	first := must(reserve(0, "job", "defined"))
	s.byAuthority(meterkind.MeterRetire, &meterkind.RetireBody{Name: "defined", Version: 1})
	wantRefused("next job", "defined")
	if again, err := reserve(1, "job", "defined"); err != nil || again.GetReservationId() != first.GetReservationId() {
		t.Errorf("a repeat got %v, %v, want reservation %d", again, err, first.GetReservationId())
	}
}

func TestApprovalReservesOnlyKnownMeters(t *testing.T) {
	lane.Integration(t)
	b := newBudgetTest(t)
	bot := b.holder(registry.Agent, nhi.ID{3}, []string{"approval.*", "pay", meterkind.Close, meterkind.Reserve})
	request := func(meter string) string {
		return `{"idempotency_key": "a", "execution_id": "0123456789abcdef", "action": {"operation": "pay"}, "reserve": [{"meter": "` + meter + `", "amount": "1"}]}`
	}
	token := b.tokenOf(bot, "approval.*")
	b.want(token, "POST /approvals", request("image"), 400, "kind=unknown_meter")
	b.want(token, "POST /approvals", request("images"), 200, "claim.reservation_ids.#=1")
}

// Every method about a tenant takes it from the token. The exceptions read the spine without one.
func TestEveryMethodInfersTheTenant(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	conn := s.dial(0, s.token, false)
	for name, rule := range methods {
		if rule.on != onTenant {
			continue
		}
		descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name[1:], "/", ".")))
		if err != nil {
			t.Fatal(err)
		}
		method := descriptor.(protoreflect.MethodDescriptor)
		newMessage := func(d protoreflect.MessageDescriptor) proto.Message {
			return must(protoregistry.GlobalTypes.FindMessageByName(d.FullName())).New().Interface()
		}
		named := newMessage(method.Input())
		textid.DefaultTenant(named, []byte(s.token))
		if got := named.(interface{ GetTenant() []byte }).GetTenant(); string(got) != string(s.Tenant[:]) {
			t.Errorf("%s: got the tenant %x, want the token's", name, got)
		}
		if method.IsStreamingClient() || method.IsStreamingServer() {
			continue
		}
		want := conn.Invoke(t.Context(), name, named, newMessage(method.Output()))
		got := conn.Invoke(t.Context(), name, newMessage(method.Input()), newMessage(method.Output()))
		if status.Convert(got).Message() != status.Convert(want).Message() {
			t.Errorf("%s without a tenant: got %v, want %v", name, got, want)
		}
	}
}

func TestRecordTakesTextIDsAndExplainsRefusals(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: s.account, Meter: "tokens", Period: meterkind.Total, Limit: 10, Mode: meterkind.Block})
	record := func(id, account string) (*cretov1.SubmitResponse, error) {
		u := s.used(id, 6)
		u.Account, u.AccountText = nil, account
		return cretov1.NewGatewayServiceClient(s.dial(0, s.token, false)).Record(t.Context(), &cretov1.RecordRequest{Usage: []*cretov1.Usage{u}})
	}
	if r := must(record("a", s.account.String())).GetResults()[0]; r.GetOutcome() != "accepted" || r.GetReason() != "" || s.spent("tokens") != 6 {
		t.Errorf("got %v, want 6 tokens on the account", r)
	}
	for range 2 {
		if r := must(record("b", s.account.String())).GetResults()[0]; !strings.Contains(r.GetReason(), "has 4 left of 10 tokens") {
			t.Errorf("got %v, want the quota in the reason", r)
		}
	}
	if _, err := record("c", "acme"); !strings.Contains(status.Convert(err).Message(), `usage[0]: account_text "acme" is not an ID`) {
		t.Errorf("got %v, want an error about the name", err)
	}
}
