package server

import (
	"bytes"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
	"github.com/creto-systems/creto/test/lane"
)

// The leader has sent usage and dies before it knows that Stripe has it: the next one goes on, and Stripe counts it once. What a customer is
// entitled to is its limit as soon as Stripe says so, to whichever node.
func TestStripeOverAChangeOfLeader(t *testing.T) {
	lane.Integration(t)
	dir, clock := t.TempDir(), new(timekeeper.TestClock)
	stripe := fake.New(t, clock.Now)
	d := &Dev{Dir: dir}
	s := openShop(t, DevConfig{Dir: dir, Clock: clock, configure: func(i int, cfg *datadir.Config) {
		if i == 0 { // the configuration needs the tenant's ID
			if err := d.tenantKeys(); err != nil {
				t.Fatal(err)
			}
		}
		cfg.Stripe = []datadir.StripeConfig{{Tenant: d.Tenant, KeyFile: "stripe.key", WebhookSecretFile: "stripe.webhook", URL: stripe.URL, Every: 20 * time.Millisecond}}
		for name, text := range map[string]string{"stripe.key": fake.Key, "stripe.webhook": "whsec_of_another\n" + fake.Secret} {
			if err := datadir.WriteSecret(cfg.Path(name), []byte(text+"\n")); err != nil {
				t.Fatal(err)
			}
		}
	}})
	const cus = "cus_1"
	stripe.Entitle(cus, "pro")
	s.byAuthority(meterkind.CustomerSet, meterkind.CustomerBody{ID: s.account, Account: s.account, Currency: "EUR"})
	s.byAuthority(meterkind.StripeSet, meterkind.StripeSetBody{
		Meters:   []meterkind.StripeMeter{{Meter: "tokens", Event: "tokens"}},
		Features: []meterkind.StripeFeature{{Key: "pro", Meter: "tokens", Period: meterkind.Total, Limit: 100}, {Key: "team", Meter: "tokens", Period: meterkind.Total, Limit: 500}},
	})
	s.byAuthority(meterkind.StripeCustomer, meterkind.StripeCustomerBody{Customer: s.account, Stripe: cus})
	leader := s.Leader()
	other := (leader + 1) % 3
	limit := func() uint64 {
		r, err := cretov1.NewMeterServiceClient(s.dial(other, s.ReadToken, false)).GetQuota(t.Context(), &cretov1.GetQuotaRequest{Tenant: s.Tenant[:], Account: s.account[:], Meter: "tokens"})
		if err != nil || len(r.GetCounters()) == 0 {
			return 0
		}
		return r.GetCounters()[0].GetLimit()
	}
	eventually(t, "the feature is a limit", func() bool { return limit() == 100 })

	stripe.Lose(1 << 20)
	if got, err := s.record(other, s.token, s.used("a", 7)); err != nil || got[0].GetOutcome() != "accepted" {
		t.Fatalf("got %v, %v, want usage accepted", got, err)
	}
	eventually(t, "Stripe has the usage", func() bool { return stripe.Total(cus, "tokens") == 7 })
	if err := s.StopNode(leader); err != nil {
		t.Fatal(err)
	}
	stripe.Lose(0)
	eventually(t, "usage after the change", func() bool {
		got, err := s.record(other, s.token, s.used("b", 5))
		return err == nil && got[0].GetOutcome() == "accepted"
	})
	eventually(t, "all usage is billed", func() bool { return stripe.Total(cus, "tokens") >= 12 })
	if got := stripe.Total(cus, "tokens"); got != 12 {
		t.Errorf("got %d billed, want 12: %+v", got, stripe.Events())
	}

	stripe.Entitle(cus, "pro", "team")
	event := stripe.Changed("evt_1", cus)
	post := func(node int, tenant nhi.ID, signed []byte, want int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.Servers()[node].APIURL()+"/hooks/stripe/"+tenant.String(), bytes.NewReader(event))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Stripe-Signature", fake.Sign(fake.Secret, time.Now(), signed))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("node %d: got %s, want %d", node, resp.Status, want)
		}
	}
	post(other, s.Tenant, event[1:], http.StatusBadRequest)
	post(other, s.Authority, event, http.StatusNotFound)
	post(other, s.Tenant, event, http.StatusOK)
	post(3-leader-other, s.Tenant, event, http.StatusOK) // once more, to another node
	eventually(t, "the better feature is the limit", func() bool { return limit() == 500 })
	r, err := cretov1.NewEventServiceClient(s.dial(other, s.ReadToken, false)).ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: s.Tenant[:], Filter: &cretov1.EventFilter{Kind: meterkind.StripeNotice, Outcome: "accepted"}})
	if err != nil || len(r.GetEvents()) != 1 {
		t.Errorf("got %d notices, %v, want the event once", len(r.GetEvents()), err)
	}
	http.DefaultClient.CloseIdleConnections()
}

// A node counts the tenants that would be billed through Stripe and are not while it leads, since its configuration lacks their keys.
func TestStripeWithoutKey(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	s := c.Servers()[0]
	want := func(when string, want ...nhi.ID) {
		t.Helper()
		if err := s.surveyRetention(t.Context()); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, s.surveyed.get().keyless); diff != "" {
			t.Errorf("%s: tenants without a key (-want +got):\n%s", when, diff)
		}
	}
	connected := meterkind.StripeSetBody{Meters: []meterkind.StripeMeter{{Meter: "tokens", Event: "tokens"}}}
	want("no connection")
	c.byAuthority(meterkind.StripeSet, connected)
	want("a connection", c.Tenant)
	c.byAuthority(meterkind.StripeSet, meterkind.StripeSetBody{})
	want("a connection that was ended")
	c.byAuthority(meterkind.StripeSet, connected)
	c.byAuthority(ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: c.Tenant})
	want("an erased tenant")
}
