package server

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

func (g *callSigner) reservation(deployment, session string, timeout time.Duration) meterkind.CallReserveBody {
	return meterkind.CallReserveBody{
		Deployment: deployment, Model: "large", DataClass: meterkind.DataRestricted, Book: g.book, Currency: "USD", Session: session,
		MaxCost: 1e7, Bounds: map[string]uint64{meterkind.TokensInput: 2000}, Timeout: int64(timeout),
	}
}

// abandon reserves n calls whose deadline has passed.
func (g *callSigner) abandon(a *strictAgent, deployment string, n int) {
	for ; n > 0; n -= 100 {
		payloads := make([][]byte, min(n, 100))
		for i := range payloads {
			e := g.event(g.Tenant, a.id, meterkind.CallReserve, g.reservation(deployment, "", 1))
			e.Link, e.Account, e.Gateway = a.link, a.account, &nhi.Gateway{Token: sha256.Sum256(a.id[:]), Intent: sha256.Sum256(e.ID[:])}
			payloads[i] = must(e.Encode())
		}
		signed := creto.Signed{Envelope: must(nhi.SignBatch(g.key, g.LedgerID, g.Tenant, payloads))}
		for _, r := range must(a.client.Submit(g.t.Context(), &cretov1.SubmitRequest{Tenant: g.Tenant[:], Envelopes: []*cretov1.Envelope{signed.Message()}})) {
			g.noError(r.Err())
		}
	}
}

func TestModelCallsOfCodingAgents(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	g := s.newCallSigner()
	s.byAuthority(meterkind.Set, meterkind.QuotaBody{Account: s.me.account, Meter: "cost_usd", Period: meterkind.Total, Limit: 1e9, Mode: meterkind.Block})
	reserve := func(session string) uint64 {
		return g.relay(s.me, meterkind.CallReserve, g.reservation("main", session, time.Hour))
	}
	settled, broken, failed, running := reserve("one"), reserve("two"), reserve("two"), reserve("two")
	key := [16]byte{7}
	for _, b := range []meterkind.CallSettleBody{
		{
			Call: settled, Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Cost: 3e6, Counts: []meterkind.TokenCount{{Key: key, Tokens: 1000}},
			Dims: map[string]string{meterkind.DimModel: "large", meterkind.DimSession: "one"},
		},
		{Call: broken, Unresolved: true, Reason: "the stream broke", HoldCost: 4e6, HoldBounds: map[string]uint64{meterkind.TokensInput: 500}},
		{Call: failed, Unresolved: true, Reason: "the provider answered with status 504"},
	} {
		g.relay(s.me, meterkind.CallSettle, b)
	}

	g.checkToken(key, 1e9-3e6-4e6-2e7)
	g.checkHistory(modelcall.Filter{}, fmt.Sprint(settled, " settled ", broken, " unresolved ", failed, " unresolved ", running, " open"))

	const outage = 300 // more than one batch
	g.abandon(s.other, "backup", outage)
	g.resolveAll(modelcall.Filter{ProviderStatus: []int{502}}, false, 0)
	g.resolveAll(modelcall.Filter{Since: time.Now().Add(time.Hour).UnixNano()}, false, 0)
	g.resolveAll(modelcall.Filter{Until: 1}, false, 0)
	g.resolveAll(modelcall.Filter{Agent: s.me.id, Deployment: "backup"}, false, 0)
	g.resolveAll(modelcall.Filter{ProviderStatus: []int{502, 504}}, false, 1)
	g.resolveAll(modelcall.Filter{Deployment: "backup"}, false, outage)
	g.resolveAll(modelcall.Filter{}, true, 1)
	g.checkToken(key, 1e9-3e6-4e6-1e7)
	g.checkHistory(modelcall.Filter{Session: "two"}, fmt.Sprint(broken, " resolved ", failed, " resolved ", running, " open"))

	e, _, err := modelcall.Fetch(t.Context(), s.me.client, s.Tenant, broken, modelcall.FetchOptions{})
	s.noError(err)
	_, summary, err := modelcall.Verify(bytes.NewReader(must(e.Encode())), s.trust(s.reader), verify.Options{}, modelcall.Bodies{})
	s.noError(err)
	if !summary.WholeHold || summary.Cost != "0.004" || summary.MaxCost != "0.01" || summary.Dims[meterkind.DimSession] != "two" {
		t.Errorf("the whole of a smaller hold: got %+v", summary)
	}

	costs := must(cretov1.NewCostServiceClient(s.me.client).QueryCost(t.Context(), &cretov1.QueryCostRequest{Tenant: s.Tenant[:], GroupBy: []string{meterkind.DimSession}}))
	got := make(map[string]string)
	for _, group := range costs.GetGroups() {
		got[group.GetValues()[0]] = group.GetAmount()
	}
	if got["one"] != "0.003" || got["two"] != "0.0015" {
		t.Errorf("got costs by session %v", got)
	}
}

// checkToken reads a token with the inference role, and with a role that cannot read budgets.
func (g *callSigner) checkToken(key [16]byte, remaining uint64) {
	g.t.Helper()
	gateway := g.newToken(registry.TokenCreateBody{Agent: g.id})
	get := func(reader string, a *strictAgent, currency string, keys ...[]byte) (*cretov1.GetTokenResponse, error) {
		id, conn := sha256.Sum256(a.id[:]), g.dial(0, reader, false)
		return cretov1.NewInferenceServiceClient(conn).GetToken(g.t.Context(), &cretov1.GetTokenRequest{Tenant: g.Tenant[:], Id: id[:], Currency: currency, CountKeys: keys})
	}
	if r := must(get(gateway, g.me, "USD", make([]byte, 16), key[:])); r.GetRemaining() != remaining || !slices.Equal(r.GetCounts(), []uint64{0, 1000}) || r.GetFeatureLevel() != ledger.SupportedLevel {
		g.t.Errorf("got %v, want %d remaining and the second count", r, remaining)
	}
	if r := must(get(gateway, g.other, "USD", key[:])); r.Remaining != nil || !slices.Equal(r.GetCounts(), []uint64{0}) {
		g.t.Errorf("another agent: got %v, want no budget and no count", r)
	}
	for _, bad := range []error{second(get(gateway, g.me, "$")), second(get(gateway, g.me, "", key[1:]))} {
		if status.Code(bad) != codes.InvalidArgument {
			g.t.Errorf("bad currency or key: got %v", bad)
		}
	}
	officer := must(registry.NewToken(rand.Reader, g.Tenant))
	g.byAuthority(ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(officer), Roles: []roles.Role{roles.Security}})
	must(get(officer, g.me, ""))
	for _, denied := range []error{second(get(officer, g.me, "USD")), second(get(officer, g.me, "", key[:]))} {
		if status.Code(denied) != codes.PermissionDenied {
			g.t.Errorf("security role: got %v, want permission denied", denied)
		}
	}
}

// checkHistory lists calls with the agent's own token.
func (g *callSigner) checkHistory(f modelcall.Filter, want string) {
	g.t.Helper()
	var got []string
	for r, err := range modelcall.History(g.t.Context(), g.me.client, g.Tenant, f, time.Now().UnixNano()) {
		g.noError(err)
		got = slices.Insert(got, 0, fmt.Sprint(r.Leaf.Index, " ", r.Status))
	}
	if fmt.Sprint(got) != "["+want+"]" {
		g.t.Errorf("got calls %v, want %s", got, want)
	}
}

func (g *callSigner) resolveAll(f modelcall.Filter, reserved bool, want int) {
	g.t.Helper()
	ctx := g.t.Context()
	client := must(creto.Dial(ctx, creto.Options{Addrs: []string{g.Servers()[0].GRPCAddr()}, CA: g.AdminSVID.Bundle, Token: g.ReadToken}))
	defer client.Close()
	authority := must(creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: g.AuthorityKey, ID: g.Authority, Tenant: g.Tenant}))
	start := time.Now()
	plan, _, err := modelcall.Plan(ctx, client, g.Tenant, f, modelcall.Resolution{Reserved: reserved, Reason: "outage"})
	g.noError(err)
	g.noError(modelcall.Submit(ctx, authority, plan))
	g.t.Logf("resolved %d calls in %s", len(plan), time.Since(start))
	if len(plan) != want {
		g.t.Errorf("%+v: got %d calls, want %d", f, len(plan), want)
	}
	for _, p := range plan {
		g.noError(p.Result.Err())
	}
	if want == 1 {
		if g.noError(modelcall.Submit(ctx, authority, plan)); !plan[0].Ended() {
			g.t.Errorf("second resolution: got %+v, want the call ended", plan[0].Result)
		}
	}
}
