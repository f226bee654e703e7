package domains

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// sessionShop has a sandbox node with room for one session. A second of CPU time costs a cent.
type sessionShop struct {
	*shop
	node *ledgertest.Identity
}

func newSessionShop(t *testing.T) *sessionShop { return newSessionShopAt(t, level.QuotaEndReason) }

func newSessionShopAt(t *testing.T, active uint32) *sessionShop {
	s := &sessionShop{shop: newShop(t, active)}
	s.publish("list", "USD", testCharges)
	s.node = s.AddSandboxNode("sandbox node")
	template := &sandboxkind.TemplateBody{Name: "t", Image: "host", Digest: nhi.Digest{1}, Class: sandboxkind.Container, Resources: sandboxkind.DefaultResources()}
	s.admin(sandboxkind.SetTemplate, template)
	s.Accepted(s.Submit(s.Event(s.node, sandboxkind.Offer, &sandboxkind.OfferBody{
		Classes: []sandboxkind.Class{sandboxkind.Container}, Templates: []nhi.Digest{template.ID()}, Capacity: 1, TTL: int64(time.Hour), Lease: int64(time.Minute),
	}))...)
	return s
}

var createBody = &sandboxkind.CreateBody{Template: "t", Timeout: int64(time.Hour), Wait: int64(time.Minute), Network: sandboxkind.NetworkPolicy}

func (s *sessionShop) byNode(name string, body any) {
	s.T.Helper()
	ev := s.Event(s.node, name, body)
	ev.Event.Account = s.team
	s.Accepted(s.submit(ev))
}

func (s *sessionShop) start() uint64 {
	claim := s.Accepted(s.do(sandboxkind.Create, createBody)).Index
	s.byNode(sandboxkind.Bind, &sandboxkind.BindBody{Claim: claim, Instance: [16]byte{byte(claim)}, Statement: []byte("checked at the edge")})
	return claim
}

// use reports ten seconds with the given usage, and returns why the session must end.
func (s *sessionShop) use(claim uint64, used sandboxkind.Counters, end sandboxkind.End) sandboxkind.End {
	s.T.Helper()
	session := func() (out *sandbox.Session) {
		s.WithView(s.Tenant, func(v ledger.View) { i, _ := sandbox.Get(v, claim); out = i.Session })
		return out
	}
	s.Advance(10 * time.Second)
	used.Wall = 1e10
	s.byNode(sandboxkind.Sample, &sandboxkind.SampleBody{Claim: claim, Sequence: session().Samples + 1, Used: used, End: end})
	return session().End
}

func TestSessionStopsWithinItsBudget(t *testing.T) {
	s := newSessionShop(t)
	s.budget(s.team, usd, 55*cent)
	claim := s.start()
	s.wantMoney(usd, 0, 30*cent)
	s.Want(verify.OutcomeQuotaExhausted, s.do(sandboxkind.Create, createBody))
	for i, want := range []sandboxkind.End{"", "", sandboxkind.EndQuota} {
		if got := s.use(claim, sandboxkind.Counters{CPU: 1e10}, ""); got != want {
			t.Fatalf("sample %d: got end %q, want %q", i+1, got, want)
		}
	}
	s.wantMoney(usd, 30*cent, 0)
	s.use(claim, sandboxkind.Counters{CPU: 1e9}, sandboxkind.EndQuota)
	s.wantMoney(usd, 31*cent, 0)
	s.WithView(s.Tenant, func(v ledger.View) {
		const want = "its latest usage of 0.10 USD exceeded the 0.05 USD available; 0.30 USD of the limit of 0.55 USD was reserved, " +
			"which includes sandbox deposits; raise the limit or use a smaller sandbox"
		if i, _ := sandbox.Get(v, claim); i.Reason != want {
			t.Errorf("got reason %q, want %q", i.Reason, want)
		}
	})

	// The node signs the samples, but the cost is the agent's.
	for _, q := range []cost.Question{{Agent: s.bot.ID}, {Link: s.link.ID}} {
		if a, err := s.cost(q); err != nil || fmt.Sprint(a.Amount) != "0.31" {
			t.Errorf("%+v: got %+v, %v, want 0.31", q, a, err)
		}
	}
}

func TestSandbox20EgressQuotaStopsTheSession(t *testing.T) {
	s := newSessionShop(t)
	const limit = 5_000_000
	s.budget(s.team, sandboxkind.MeterEgress, limit)
	claim, sent := s.start(), uint64(sandboxkind.DepositEgress)
	for s.use(claim, sandboxkind.Counters{Egress: sandboxkind.DepositEgress}, "") == "" && sent < 2*limit {
		sent += sandboxkind.DepositEgress
	}
	if sent > limit || sent < limit-sandboxkind.DepositEgress {
		t.Errorf("stopped after %d bytes, want within one window below %d", sent, limit)
	}
	s.wantMoney(sandboxkind.MeterEgress, sent, 0)
}

// The final sample charges its own session and, in the same step, releases the deposit of a waiting
// session whose agent was revoked.
func TestFinalSampleAndReleaseShareCounters(t *testing.T) {
	s := newSessionShop(t)
	s.budget(s.team, usd, 100*cent)
	claim := s.start()
	s.Accepted(s.do(sandboxkind.Create, createBody))
	s.wantMoney(usd, 0, 60*cent)
	s.Accepted(s.Submit(s.Event(s.ada, registry.KindRevokeLink, &registry.RevokeLinkBody{Link: s.link.ID}))...)
	s.use(claim, sandboxkind.Counters{CPU: 7e9}, sandboxkind.EndRevoked)
	s.link.ID = nhi.LinkID{}
	s.wantMoney(usd, 7*cent, 0)
}
