package server

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/enforce"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// An agent's program decides by the tenant's policy, its chain and its quota without asking, until they change on the ledger.
func TestEnforcerOnACluster(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{})
	cc := c.dial(1, c.ReadToken, false)
	human, humanKey := c.register(cc, registry.Human)
	agent, agentKey := c.register(cc, registry.Agent)
	link := c.delegate(cc, human, humanKey, agent, agentKey)
	chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{Name: "finance", Steps: []oversightkind.Step{
		{Eligible: []nhi.ID{human}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	publish := func(hard string) {
		c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, oversightkind.Publish, &oversightkind.PublishBody{
			Hard: hard, Soft: `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource) when { context.large };`, Chains: chains,
		}))
	}
	publish(`@id("all") permit (principal, action, resource);`)
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, meterkind.Set, &meterkind.QuotaBody{
		Account: c.Tenant, Meter: "eur", Period: meterkind.Total, Limit: 500, Mode: meterkind.Block,
	}))

	ready, err := c.Ready()
	if err != nil {
		t.Fatal(err)
	}
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: ready.GRPC, CA: ready.CA, Token: c.ReadToken})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a, err := creto.Connect(t.Context(), creto.AgentConfig{Client: client, Signer: agentKey, ID: agent, Link: link, Tenant: c.Tenant, Account: c.Tenant})
	if err != nil {
		t.Fatal(err)
	}
	e, err := a.Enforcer(enforce.Config{Journal: filepath.Join(t.TempDir(), "journal"), TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()

	pay := func(n uint64, large bool) error {
		return e.Allow(ctx, &enforce.Action{
			Operation: "pay", Account: c.Tenant, Charges: []enforce.Charge{{Meter: "eur", N: n}},
			Context: []enforce.Attribute{{Name: "large", Value: authz.Bool(large)}},
		})
	}
	if err := pay(100, false); err != nil {
		t.Fatalf("pay: %v", err)
	}
	began, here := time.Now(), 0
	for range 100 {
		if err := pay(1, false); err != nil {
			t.Fatalf("pay: %v", err)
		}
		here++
	}
	t.Logf("%d actions after the first: %v each", here, time.Since(began)/time.Duration(here))
	if approval, ok := errors.AsType[*enforce.ApprovalError](pay(1, true)); !ok || approval.Chains[0] != "finance" {
		t.Errorf("got %v for a large payment, want that finance has to approve", approval)
	}
	denied, ok := errors.AsType[*enforce.DeniedError](pay(400, false))
	if !ok || denied.Refusal.Account != c.Tenant || denied.Refusal.Remaining > 300 {
		t.Errorf("got %v for more than is left, want the tenant's quota", denied)
	}

	publish(`@id("all") permit (principal, action, resource); @id("no-pay") forbid (principal, action == Action::"pay", resource);`)
	changed := time.Now()
	spent := uint64(200)
	eventually(t, "the new policy", func() bool {
		err := pay(1, false)
		if err == nil {
			spent++ // by the old one
		}
		forbidden, ok := errors.AsType[*enforce.ForbiddenError](err)
		return ok && forbidden.Policies[0] == "no-pay"
	})
	t.Logf("a new policy holds after %v", time.Since(changed))

	// No lease of an hour ends by itself here: a new limit and a suspension are pushed.
	for _, step := range []struct {
		meter, kind string
		body        interface{ Encode() ([]byte, error) }
	}{
		{"tok", meterkind.Set, &meterkind.QuotaBody{Account: c.Tenant, Meter: "tok", Period: meterkind.Total, Mode: meterkind.Block}},
		{"gpu", registry.KindSuspend, &registry.StatusBody{ID: agent, Reason: "test"}},
	} {
		b := e.Budget(c.Tenant, step.meter)
		if err := b.Spend(ctx, 1); err != nil {
			t.Fatal(err)
		}
		c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, step.kind, step.body))
		changed = time.Now()
		eventually(t, "the recall after "+step.kind, func() bool {
			h, err := b.Hold(ctx, 1)
			if err == nil {
				h.Release()
			}
			_, denied := errors.AsType[*enforce.DeniedError](err)
			return denied
		})
		t.Logf("%s refuses a holder after %v", step.kind, time.Since(changed))
	}
	cancel()
	if err := <-done; err != nil {
		t.Fatalf("run: %v", err)
	}
	q, err := cretov1.NewMeterServiceClient(cc).GetQuota(t.Context(), &cretov1.GetQuotaRequest{Tenant: c.Tenant[:], Account: c.Tenant[:], Meter: "eur"})
	if err != nil {
		t.Fatal(err)
	}
	if n := q.GetCounters()[0]; n.GetOpen() != 0 || n.GetCharged() != spent {
		t.Errorf("got %v after the enforcer ended, want %d charged and nothing open", n, spent)
	}
}
