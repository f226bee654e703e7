package server

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// shop is a cluster with an account and a token that speaks for a service.
type shop struct {
	*cluster
	account, service nhi.ID
	token            string
}

func openShop(t *testing.T, cfg DevConfig) *shop {
	t.Helper()
	s := &shop{cluster: startDev(t, cfg)}
	reg, _ := s.registration(s.Tenant, registry.Service)
	s.account, s.service = newID(t), reg.ID
	s.byAuthority(registry.KindRegister, reg)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: s.account, Type: "project"})
	s.token = s.agentToken(s.service)
	return s
}

// byAuthority submits an event of the tenant's authority, which must take effect.
func (c *cluster) byAuthority(kind string, body interface{ Encode() ([]byte, error) }) {
	c.t.Helper()
	if err := c.Dev.submit(c.t.Context(), c.Servers()[0], c.Tenant, c.AuthorityKey, c.Authority, kind, body); err != nil {
		c.t.Fatal(err)
	}
}

// agentToken makes a token that speaks for an agent or service, for usage unless other actions are named.
func (c *cluster) agentToken(holder nhi.ID, actions ...string) string {
	c.t.Helper()
	return c.newToken(registry.TokenCreateBody{Agent: holder, Actions: actions})
}

func (s *shop) used(id string, n uint64) *cretov1.Usage {
	return &cretov1.Usage{Id: id, Account: s.account[:], Quantities: []*cretov1.Quantity{{Meter: "tokens", N: n}}, Dims: map[string]string{"model": "m"}}
}

// record hands usage in at node i and returns the states.
func (s *shop) record(i int, token string, usage ...*cretov1.Usage) ([]*cretov1.Result, error) {
	resp, err := cretov1.NewGatewayServiceClient(s.dial(i, token, false)).Record(s.t.Context(), &cretov1.RecordRequest{Tenant: s.Tenant[:], Usage: usage})
	return resp.GetResults(), err
}

// spent is what the account has used of the meter, by a query of the tenant.
func (s *shop) spent(meter string) (sum uint64) {
	s.t.Helper()
	now := s.Clock.Now()
	r, err := cretov1.NewMeterServiceClient(s.dial(0, s.ReadToken, false)).QueryUsage(s.t.Context(), &cretov1.QueryUsageRequest{
		Tenant: s.Tenant[:], Account: s.account[:], Meter: meter, FromTimeNs: now.Add(-2 * time.Hour).UnixNano(), ToTimeNs: now.Add(2 * time.Hour).UnixNano(),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, row := range r.GetRows() {
		sum += row.GetSum()
	}
	return sum
}

func TestRecordThroughAnyNode(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{})
	watch, err := cretov1.NewWatchServiceClient(s.dial(1, s.ReadToken, false)).Watch(t.Context(), &cretov1.WatchRequest{Tenant: s.Tenant[:], Account: s.account[:], About: "usage"})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := watch.Recv(); err != nil || m.GetKind() != "" {
		t.Fatalf("got %v, %v, want where the stream begins", m, err)
	}
	got, err := s.record(0, s.token, s.used("a", 7))
	recorded := time.Now()
	if err != nil || got[0].GetState() != cretov1.Result_STATE_SEQUENCED || got[0].GetOutcome() != "accepted" {
		t.Fatalf("first: got %v, %v, want it accepted", got, err)
	}
	first := got[0].GetIndex()
	m, err := watch.Recv()
	if err != nil || m.GetIndex() != first || len(m.GetUsed()) != 1 || m.GetUsed()[0].GetN() != 7 {
		t.Errorf("who watches through another node: got %v, %v, want 7 tokens at leaf %d", m, err, first)
	}
	t.Logf("told %v after it was recorded", time.Since(recorded))

	// A batch through another node: the same again, the same id with another amount, one that is malformed, and new ones up to a thousand.
	bad := s.used("bad", 1)
	bad.Quantities[0].Meter = "No Meter"
	usage := []*cretov1.Usage{s.used("a", 7), s.used("a", 8), bad}
	for i := len(usage); i < 1000; i++ {
		usage = append(usage, s.used(fmt.Sprint("batch ", i), 1))
	}
	if _, err := s.record(1, s.token, append(usage, s.used("one more", 1))...); status.Code(err) != codes.InvalidArgument {
		t.Errorf("1,001 items: got %v, want them refused", err)
	}
	// On a busy machine the leader may change on the way; then the rest is sent again, as a client would.
	again, stale := -1, func(r *cretov1.Result) bool { return r.GetState() == cretov1.Result_STATE_STALE }
	for got = nil; got == nil || slices.ContainsFunc(got, stale); again++ {
		if got, err = s.record(1, s.token, usage...); err != nil {
			t.Fatal(err)
		}
	}
	want := []cretov1.Result_State{cretov1.Result_STATE_DUPLICATE, cretov1.Result_STATE_CONFLICT, cretov1.Result_STATE_INVALID, cretov1.Result_STATE_SEQUENCED}
	for i, r := range got {
		if w := want[min(i, 3)]; r.GetState() != w && (i < 3 || again == 0 || r.GetState() != cretov1.Result_STATE_DUPLICATE) {
			t.Fatalf("item %d: got %s (%s), want %s", i, r.GetState(), r.GetReason(), w)
		}
	}
	if got[0].GetIndex() != first {
		t.Errorf("the same again: got leaf %d, want %d", got[0].GetIndex(), first)
	}

	// A retry under the token that took the first one's place is still one.
	next := s.agentToken(s.service)
	if got, err = s.record(2, next, s.used("a", 7)); err != nil || got[0].GetState() != cretov1.Result_STATE_DUPLICATE {
		t.Errorf("after a rotation: got %v, %v, want a duplicate", got, err)
	}
	if got := s.spent("tokens"); got != 7+997 {
		t.Errorf("used: got %d tokens, want %d", got, 7+997)
	}

	resp, err := cretov1.NewEventServiceClient(s.dial(0, s.ReadToken, false)).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: s.Tenant[:], Index: first})
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := verify.DecodeLeaf(resp.GetEvent().GetLeaf())
	if err != nil {
		t.Fatal(err)
	}
	if leaf.Assurance != verify.AssuranceGateway || leaf.Agent != s.service || leaf.Token != sha256.Sum256([]byte(s.token)) {
		t.Errorf("got a leaf of %s, %s, want one of the service through the gateway", leaf.Agent, leaf.Assurance)
	}
	node := s.Servers()[0].identity.Key.Public().ID()
	if !bytes.Equal(resp.GetEvent().GetKeyId(), node[:]) {
		t.Errorf("got key %x, want the first node's", resp.GetEvent().GetKeyId())
	}
}

// TestTokenOpensNothingElse shows what callers get who show a token that speaks for a service, or one that does not hold.
func TestTokenOpensNothingElse(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	revoked := s.agentToken(s.service)
	s.byAuthority(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(revoked))})
	unknown, err := registry.NewToken(rand.Reader, s.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{"revoked": revoked, "unknown": unknown, "a read token": s.ReadToken, "none": ""} {
		if got, err := s.record(0, token, s.used("x", 1)); status.Code(err) != codes.NotFound && status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, %v, want a refusal", name, got, err)
		}
	}
	_, err = cretov1.NewEventServiceClient(s.dial(0, s.token, false)).ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: s.Tenant[:]})
	if status.Code(err) != codes.NotFound {
		t.Errorf("list events: got %v, want %s", err, codes.NotFound)
	}
	list, err := cretov1.NewGatewayServiceClient(s.dial(0, s.ReadToken, false)).ListTokens(t.Context(), &cretov1.ListTokensRequest{Tenant: s.Tenant[:]})
	if err != nil || len(list.GetTokens()) != 2 {
		t.Fatalf("list tokens: got %v, %v, want two", list, err)
	}
	for _, tok := range list.GetTokens() {
		want := "live"
		if id := sha256.Sum256([]byte(revoked)); bytes.Equal(tok.GetId(), id[:]) {
			want = "revoked"
		}
		if tok.GetStatus() != want || !bytes.Equal(tok.GetAgent(), s.service[:]) {
			t.Errorf("token %x: got %s, want %s", tok.GetId(), tok.GetStatus(), want)
		}
	}
}

// Usage under an id of another system is charged to whoever that is, and kept while nobody knows it; the id itself lies beside the log.
func TestRecordUnderExternalIDs(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	token := s.agentToken(s.service, "usage.external")
	known := &meterkind.CustomerBody{ID: nhi.ID{5}, Account: s.account, Currency: "EUR", Externals: []nhi.Digest{meterkind.External(s.Tenant, meterkind.ExternalCustomer, "cus_1")}}
	s.byAuthority(meterkind.CustomerSet, known)
	other := &meterkind.CustomerBody{ID: nhi.ID{6}, Account: nhi.ID{7}, Currency: "EUR"}
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: other.Account, Type: "org"})
	s.byAuthority(meterkind.CustomerSet, other)
	usage := func(id, customer string, n uint64) *cretov1.Usage {
		return &cretov1.Usage{
			Id: id, Quantities: []*cretov1.Quantity{{Meter: "tokens", N: n}}, External: &cretov1.Usage_ExternalCustomer{ExternalCustomer: customer},
		}
	}
	got, err := s.record(0, token, usage("a", "cus_1", 5), usage("b", "cus_2", 7), usage("b", "cus_2", 7))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []cretov1.Result_State{cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE} {
		if got[i].GetState() != want || got[i].GetOutcome() != "accepted" {
			t.Errorf("item %d: got %v, want %s", i, got[i], want)
		}
	}
	if n := s.spent("tokens"); n != 5 {
		t.Errorf("the customer's account has %d tokens, want 5", n)
	}
	cc := s.dial(0, s.ReadToken, false)
	list, err := cretov1.NewCustomerServiceClient(cc).ListUnassigned(t.Context(), &cretov1.ListUnassignedRequest{Tenant: s.Tenant[:]})
	if err != nil || len(list.GetIds()) != 1 || list.GetIds()[0].GetEvents() != 1 {
		t.Errorf("unassigned: got %v, %v, want one id with one event", list, err)
	}
	e, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: s.Tenant[:], Index: got[1].GetIndex(), WithAddenda: true})
	if err != nil || len(e.GetEvent().GetAddenda()) != 1 || string(e.GetEvent().GetAddenda()[0].GetData()) != `{"external_ids":["cus_2"]}` {
		t.Errorf("got %v, %v, want the id beside the event", e, err)
	}
	// What was used under an id is found under it: where its customer is charged, and where it was kept while nobody knew whose it is.
	bySubject := func(when string) {
		t.Helper()
		got := exchange(t, s.Servers()[0].APIURL(), "GET /openmeter/api/v1/meters/tokens/query?subject=cus_1&subject=cus_2&subject=cus_3\nAuthorization: Bearer "+s.Tenant.String()+":"+s.ReadToken)
		var sums []string
		for _, m := range regexp.MustCompile(`"value":(\d+),.*?"subject":"(\w+)"`).FindAllStringSubmatch(got, -1) {
			sums = append(sums, m[2]+"="+m[1])
		}
		if want := []string{"cus_1=5", "cus_2=7"}; !slices.Equal(sums, want) {
			t.Errorf("%s: got %q of %s, want %q", when, sums, got, want)
		}
	}
	bySubject("before it is known")
	other.Externals = []nhi.Digest{meterkind.External(s.Tenant, meterkind.ExternalCustomer, "cus_2")}
	s.byAuthority(meterkind.CustomerSet, other)
	bySubject("once it is known")
	if got, err := s.record(0, s.token, usage("c", "cus_1", 1)); err != nil || got[0].GetState() != cretov1.Result_STATE_INVALID {
		t.Errorf("under a token for usage alone: got %v, %v, want it refused", got, err)
	}
}

// The drop-in paths charge the same account and meter by each of their names, and say what a token lacks.
func TestDropInsResolveNames(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	both, external := s.agentToken(s.service, "usage", "usage.external"), s.agentToken(s.service, "usage.external")
	alike := nhi.ID{77}.String() // an external id that looks like an account's
	s.byAuthority(meterkind.CustomerSet, &meterkind.CustomerBody{
		ID: nhi.ID{5}, Account: s.account, Currency: "EUR", Externals: []nhi.Digest{meterkind.External(s.Tenant, meterkind.ExternalCustomer, alike)},
	})
	s.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{Name: "prompt_tokens", Version: 1, Unit: "token", Kind: "prompt", Property: "tokens", Aggregation: meterkind.Sum})
	const (
		head      = "/api/v1/events\nAuthorization: Bearer %s\nContent-Type: application/json\n"
		lago      = "POST /lago" + head + `{"event":{"transaction_id":%q,"external_subscription_id":%q,"code":"prompt_tokens","properties":{"tokens":200000}}}`
		openMeter = "POST /openmeter" + head + `{"specversion":"1.0","source":"s","id":%q,"subject":%q,"type":"prompt","data":{"tokens":7}}`
	)
	for _, tt := range []struct {
		name, form, token, id, payer, answer string
		adds                                 uint64
	}{
		{"a meter's name as the code", lago, s.token, "a", s.account.String(), "200", 200_000},
		{"an account's id", openMeter, both, "b", s.account.String(), "204", 7},
		{"again under another token", openMeter, s.token, "b", s.account.String(), "204", 0},
		{"an external id", openMeter, both, "c", alike, "204", 7},
		{"a customer's ID", openMeter, both, "f", nhi.ID{5}.String(), "204", 7},
		{"a token without external ids", lago, s.token, "d", "sub_1", "--kind usage.external", 0},
		{"a token for nothing else", openMeter, external, "e", s.account.String(), "cannot charge by ID", 0},
	} {
		before := s.spent("prompt_tokens")
		got := exchange(t, s.Servers()[0].APIURL(), fmt.Sprintf(tt.form, tt.token, tt.id, tt.payer))
		if n := s.spent("prompt_tokens") - before; n != tt.adds || !strings.Contains(got, tt.answer) {
			t.Errorf("%s: got %d tokens and %s, want %d and %s", tt.name, n, got, tt.adds, tt.answer)
		}
	}
}

// A guard declares a dimension for the usage under its link, and for no other.
func TestGuardsDeclareDimensions(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	cc := s.dial(0, s.ReadToken, false)
	guard := &registry.GuardBody{Text: `@id("no-m") forbid (principal, action, resource) when { context has dims.model && context.dims.model == "x" };`}
	s.byAuthority(registry.KindGuard, guard)
	owner, ownerKey := s.register(cc, registry.Human)
	bot, botKey := s.register(cc, registry.Agent)
	link := s.registerLink(cc, ownerKey, &registry.Link{
		Issuer: owner, Subject: bot, SubjectKey: botKey.Public().ID(), Guards: guard.Digest(),
		Scopes: []registry.Scope{{Actions: []string{"*"}, Resource: "*"}}, Purpose: registry.Purpose{Label: "test"},
	})
	guarded := s.newToken(registry.TokenCreateBody{Agent: bot, Link: link})
	for i, token := range []string{guarded, s.token, guarded} {
		results := must(s.record(0, token, s.used(fmt.Sprint(i), 1)))
		event := must(cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: s.Tenant[:], Index: results[0].GetIndex()}))
		if logged := bytes.Contains(event.GetEvent().GetPayload(), []byte("model")); logged != (token == guarded) || results[0].GetOutcome() != "accepted" {
			t.Errorf("event %d: got %s, with the model logged: %t", i, results[0].GetOutcome(), logged)
		}
	}
}
