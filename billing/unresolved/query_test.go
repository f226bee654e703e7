package unresolved

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// tenant serves one open call per page, and fails one method.
type tenant struct {
	grpc.ClientConnInterface
	failing string
	code    codes.Code
}

func (s tenant) Invoke(_ context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if method == s.failing {
		return status.Error(s.code, "failed")
	}
	switch reply := reply.(type) {
	case *cretov1.ListCallsResponse:
		calls := []*cretov1.OpenCall{
			{Unresolved: true, MaxCost: "1", Currency: "USD", ReservedNs: 10, Model: "oak", Session: "s", Agent: []byte("bot"), Account: []byte("search"), LinkId: []byte("ada/bot")},
			{Unresolved: true, MaxCost: "2.18", Currency: "USD", ReservedNs: 20, Model: "elm", Agent: []byte("cat"), Account: []byte("sales"), LinkId: []byte("bob/cat")},
			{MaxCost: "4", Currency: "USD", ReservedNs: 20},
			{Unresolved: true, MaxCost: "8", Currency: "EUR", ReservedNs: 30},
		}
		from := request.(*cretov1.ListCallsRequest).GetFromId()
		reply.Calls, reply.NextId = calls[from:from+1], (from+1)%uint64(len(calls))
	case *cretov1.ListAccountsResponse:
		reply.Accounts = []*cretov1.Account{{Id: []byte("search"), Parent: []byte("eng")}, {Id: []byte("eng")}, {Id: []byte("sales")}}
	case *cretov1.GetChainResponse:
		link := request.(*cretov1.GetChainRequest).GetLinkId()
		reply.Links = []*cretov1.Link{{LinkId: link[:3], Issuer: link[:3]}, {LinkId: link, Depth: 1, Issuer: []byte("lead")}}
	}
	return nil
}

func TestList(t *testing.T) {
	type query = cretov1.QueryCostRequest
	const all = "8 EUR + 3.18 USD"
	for _, c := range []struct {
		query  *query
		denied string
		want   string
	}{
		{&query{}, "", all},
		{&query{FromTimeNs: 20, ToTimeNs: 30}, "", "2.18 USD"},
		{&query{Agent: []byte("bot")}, "", "1 USD"},
		{&query{Account: []byte("eng")}, "", "1 USD"},
		{&query{LinkId: []byte("bob")}, "", "2.18 USD"},
		{&query{Owner: []byte("ada")}, "", "1 USD"},
		{&query{Owner: []byte("lead")}, "", ""},
		{&query{GroupBy: []string{"model"}, GroupValues: []string{"elm"}}, "", "2.18 USD"},
		{&query{Account: []byte("eng")}, cretov1.MeterService_ListAccounts_FullMethodName, all},
		{&query{Owner: []byte("ada")}, cretov1.IdentityService_GetChain_FullMethodName, "3.18 USD"},
		{&query{}, cretov1.InferenceService_ListCalls_FullMethodName, ""},
	} {
		calls, err := List(t.Context(), tenant{failing: c.denied, code: codes.PermissionDenied}, c.query)
		if got := calls.Cost().String(); err != nil || got != c.want {
			t.Errorf("%v, denied %q: got %q, %v, want %q", c.query, c.denied, got, err, c.want)
		}
	}
	calls, _ := List(t.Context(), tenant{}, &query{})
	if got := calls.BySession()["s"].Phrase(); got != "plus up to 1 USD unresolved" {
		t.Errorf("got %q for the session", got)
	}
	if _, err := List(t.Context(), tenant{failing: cretov1.InferenceService_ListCalls_FullMethodName, code: codes.Unavailable}, &query{}); err == nil {
		t.Error("an outage looks like no unresolved calls")
	}
}
