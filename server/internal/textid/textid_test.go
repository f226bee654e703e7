package textid

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var a, b = nhi.ID{1}, nhi.ID{2}

func TestResolve(t *testing.T) {
	for _, tt := range []struct{ req, want proto.Message }{
		{&cretov1.GetQuotaRequest{Tenant: a[:]}, &cretov1.GetQuotaRequest{Tenant: a[:]}},
		{&cretov1.GetQuotaRequest{Tenant: a[:], TenantText: a.String()}, &cretov1.GetQuotaRequest{Tenant: a[:]}},
		{
			&cretov1.GetQuotaRequest{TenantText: a.String(), AccountText: b.String(), LinkIdText: strings.Repeat("ab", 32)},
			&cretov1.GetQuotaRequest{Tenant: a[:], Account: b[:], LinkId: bytes.Repeat([]byte{0xab}, 32)},
		},
		{
			&cretov1.QueryMeterRequest{AccountText: []string{a.String(), b.String()}},
			&cretov1.QueryMeterRequest{Account: [][]byte{a[:], b[:]}},
		},
	} {
		if err := Resolve(tt.req); err != nil || !proto.Equal(tt.req, tt.want) {
			t.Errorf("got %v, %v, want %v", tt.req, err, tt.want)
		}
	}
}

func TestResolveRejects(t *testing.T) {
	for want, req := range map[string]proto.Message{
		"tenant and tenant_text":          &cretov1.GetQuotaRequest{Tenant: a[:], TenantText: b.String()},
		"account and account_text":        &cretov1.QueryMeterRequest{Account: [][]byte{a[:]}, AccountText: []string{a.String(), b.String()}},
		`account_text "bot" is not an ID`: &cretov1.GetQuotaRequest{AccountText: "bot"},
		`account_text "" is not an ID`:    &cretov1.QueryMeterRequest{AccountText: []string{""}},
		"is not a link ID":                &cretov1.GetQuotaRequest{LinkIdText: a.String()},
		`agent_text "xxx`:                 &cretov1.QueryUsageRequest{AgentText: strings.Repeat("x", 1<<20)},
	} {
		if err := Resolve(req); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 200 {
			t.Errorf("got %.300v, want a short error with %q", err, want)
		}
	}
}

func TestEveryQueryIDHasTextForm(t *testing.T) {
	requests := []protoreflect.MessageDescriptor{
		new(cretov1.QueryMeterRequest).ProtoReflect().Descriptor(),
		new(cretov1.WatchRequest).ProtoReflect().Descriptor(),
	}
	for _, file := range []protoreflect.FileDescriptor{cretov1.File_creto_v1_meter_proto, cretov1.File_creto_v1_cost_proto} {
		methods := file.Services().Get(0).Methods()
		for i := range methods.Len() {
			requests = append(requests, methods.Get(i).Input())
		}
	}
	for _, request := range requests {
		for i := range request.Fields().Len() {
			f := request.Fields().Get(i)
			if f.Kind() != protoreflect.BytesKind {
				continue
			}
			text := request.Fields().ByName(f.Name() + suffix)
			if text == nil || text.Kind() != protoreflect.StringKind || text.IsList() != f.IsList() {
				t.Errorf("%s has no matching %s field", f.FullName(), suffix)
			}
		}
	}
}
