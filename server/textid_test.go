package server

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestQueriesAcceptTextIDs(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: s.account, Meter: "tokens", Period: meterkind.Total, Limit: 10, Mode: meterkind.Block})
	if _, err := s.record(0, s.token, s.used("call", 3)); err != nil {
		t.Fatal(err)
	}
	tenant, account, other := s.Tenant.String(), s.account.String(), nhi.ID{9}.String()
	byText := &cretov1.GetQuotaRequest{TenantText: tenant, AccountText: account}
	for name, tt := range map[string]struct {
		token string
		req   *cretov1.GetQuotaRequest
		want  codes.Code
	}{
		"text":           {s.ReadToken, byText, codes.OK},
		"mixed":          {s.ReadToken, &cretov1.GetQuotaRequest{Tenant: s.Tenant[:], AccountText: account}, codes.OK},
		"no token":       {"", byText, codes.NotFound},
		"recorder token": {s.token, byText, codes.NotFound},
		"other tenant":   {s.ReadToken, &cretov1.GetQuotaRequest{TenantText: other, AccountText: account}, codes.NotFound},
		"two tenants":    {s.ReadToken, &cretov1.GetQuotaRequest{Tenant: s.Tenant[:], TenantText: other, AccountText: account}, codes.InvalidArgument},
		"no account":     {s.ReadToken, &cretov1.GetQuotaRequest{TenantText: tenant}, codes.InvalidArgument},
	} {
		got, err := cretov1.NewMeterServiceClient(s.dial(0, tt.token, false)).GetQuota(t.Context(), tt.req)
		if status.Code(err) != tt.want {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
		if err == nil && (len(got.Counters) != 1 || got.Counters[0].Remaining != 7) {
			t.Errorf("%s: got %v, want 7 remaining", name, got)
		}
	}

	meters := cretov1.NewMeterServiceClient(s.dial(0, s.ReadToken, false))
	for agent, wantRows := range map[string]int{s.service.String(): 1, other: 0} {
		stream, err := meters.StreamUsage(t.Context(), &cretov1.QueryUsageRequest{
			TenantText: tenant, AgentText: agent, Meter: "tokens",
			FromTimeNs: s.Clock.Now().Add(-time.Hour).UnixNano(), ToTimeNs: s.Clock.Now().Add(time.Hour).UnixNano(),
		})
		if err != nil {
			t.Fatal(err)
		}
		got, err := stream.Recv()
		for got.GetProgress() != nil {
			got, err = stream.Recv()
		}
		if err != nil || len(got.Rows) != wantRows {
			t.Errorf("usage of %s: got %v, %v, want %d rows", agent, got, err, wantRows)
		}
	}

	// Over HTTP, a query parameter cannot replace the tenant in the path.
	got := exchange(t, s.Servers()[0].APIURL(), "GET /v1/tenants/"+tenant+"/accounts?tenant_text="+other+"\nAuthorization: Bearer "+s.ReadToken)
	if !strings.HasPrefix(got, "< 400") || !strings.Contains(got, "different IDs") {
		t.Errorf("got %s, want 400 for conflicting tenants", got)
	}
}
