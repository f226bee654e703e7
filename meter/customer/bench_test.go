package customer

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// BenchmarkDecide says what it costs to find whose bill it is, beside usage that names its account.
func BenchmarkDecide(b *testing.B) {
	m := meter.New()
	c := New(m)
	f := ledgertest.NewWith(b, ledgertest.Options{Level: level.Customers, Kinds: append(m.Kinds(), c.Kinds()...)})
	org, sub := ledgertest.ID("org"), ledgertest.ID("sub")
	id := kind.External(f.Tenant, kind.ExternalSubscription, "s")
	for _, e := range []struct {
		kind string
		body any
	}{
		{kind.Account, kind.AccountBody{ID: org, Type: "org"}},
		{kind.CustomerSet, kind.CustomerBody{ID: org, Account: org, Currency: "EUR"}},
		{kind.PlanSet, kind.PlanBody{Name: "p", Version: 1, Currency: "EUR", Months: 1}},
		{kind.SubscriptionSet, kind.SubscriptionBody{ID: sub, Customer: org, Plan: "p", External: id, Change: kind.ChangeNow}},
	} {
		f.Accepted(f.Submit(f.Event(f.Authority, e.kind, e.body))...)
	}
	event := func(name string, account nhi.ID, body any) *ledger.Event {
		return &ledger.Event{
			Event:  &nhi.Event{V: 1, Kind: name, Tenant: f.Tenant, Account: account, Agent: f.Authority.ID, Body: f.Encode(body)},
			Signer: &registry.Identity{ID: f.Authority.ID, Type: registry.Authority, Status: registry.Active},
		}
	}
	f.WithView(f.Tenant, func(v ledger.View) {
		for name, run := range map[string]func(*ledger.Event) ledger.Decision{
			kind.Usage:         func(ev *ledger.Event) ledger.Decision { return m.Decide(v, ev, ledger.Stamp{Time: f.Now}) },
			kind.ExternalUsage: func(ev *ledger.Event) ledger.Decision { return c.Decide(v, ev, ledger.Stamp{Time: f.Now}) },
		} {
			ev := event(name, org, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "tok", N: 1}}})
			if name == kind.ExternalUsage {
				ev = event(name, f.Tenant, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"tok": 1}})
			}
			b.Run(name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if d := run(ev); d.Outcome != verify.OutcomeAccepted {
						b.Fatalf("got %s", d.Outcome)
					}
				}
			})
		}
	})
}
