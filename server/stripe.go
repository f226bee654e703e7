package server

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/billing/stripe/remote"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

// stripeHook is where Stripe sends a tenant's events, on the api listener.
const stripeHook = "POST /hooks/stripe/{tenant}"

// billed is a tenant that bills through Stripe.
type billed struct {
	courier *remote.Courier
	hook    *remote.Hook // nil: no events are taken in
}

// openStripe makes what talks with Stripe, for each tenant that the configuration names.
func (s *Server) openStripe() {
	s.stripe = make(map[nhi.ID]billed)
	for _, c := range s.cfg.Stripe {
		api := remote.NewClient(c.URL, func() (string, error) {
			words, err := datadir.ReadWords(s.cfg.Path(c.KeyFile))
			if err != nil {
				return "", err
			}
			return words[0], nil
		})
		b := billed{courier: remote.New(remote.Config{
			Tenant: c.Tenant, Log: s.ledger, Leading: s.raft.Leading, API: api, Every: c.Every, Grace: c.GracePeriod, Now: s.clock.Now, Logger: s.log,
			AwaitBackup: backupSource{s}.waiter(),
			Commit: func(ctx context.Context, kind string, body remote.Body) error {
				ctx, cancel := context.WithTimeout(ctx, proposeWait)
				defer cancel()
				return s.actIn(ctx, c.Tenant, kind, body)
			},
		})}
		if c.WebhookSecretFile != "" {
			b.hook = &remote.Hook{
				// Signatures are held against the machine's time: a ledger's own may be moved by hand.
				Secrets: func() ([]string, error) { return datadir.ReadWords(s.cfg.Path(c.WebhookSecretFile)) }, API: api, Now: time.Now, Logger: s.log,
				Record: func(ctx context.Context, n *kind.StripeNoticeBody) error {
					return s.stripeEvent(ctx, c.Tenant, kind.StripeNotice, n, func(v ledger.View) bool { return stripe.Noticed(v, n.ID) })
				},
				Refresh: func(ctx context.Context, b *kind.StripeRefreshBody) error {
					return s.stripeEvent(ctx, c.Tenant, kind.StripeRefresh, b, func(v ledger.View) bool {
						_, ours := stripe.InvoiceOf(v, b.Intent)
						return !ours || stripe.Noticed(v, b.ID)
					})
				},
			}
		}
		s.stripe[c.Tenant] = b
	}
}

// stripeEvent commits a webhook event, unless skip says that the log has it or does not need it.
func (s *Server) stripeEvent(ctx context.Context, tenant nhi.ID, name string, body remote.Body, skip func(ledger.View) bool) error {
	noticed := func() (known bool) {
		snap, err := s.ledger.Read()
		if err != nil {
			return false
		}
		defer snap.Close()
		if t, err := snap.Tenant(tenant); err == nil {
			if v, err := snap.View(t); err == nil {
				return ledger.Guard(func() error { known = skip(v); return nil }) == nil && known
			}
		}
		return false
	}
	if err := s.barrier(ctx); err != nil { // it may have come through another node a moment ago
		return err
	}
	if noticed() {
		return nil
	}
	err := s.actIn(ctx, tenant, name, body)
	if err != nil && s.barrier(ctx) == nil && noticed() { // at the same moment
		return nil
	}
	return err
}

// serveStripe answers Stripe. A tenant that takes no events in is as unknown as one that does not exist.
func (s *Server) serveStripe(w http.ResponseWriter, r *http.Request) {
	id, err := nhi.ParseID(r.PathValue("tenant"))
	if b := s.stripe[id]; err == nil && b.hook != nil {
		b.hook.ServeHTTP(w, r)
		return
	}
	http.NotFound(w, r)
}

// stripeKeyless says whether a tenant is connected to Stripe, and this node's configuration has no key of it: while the node leads, nothing is sent.
func (s *Server) stripeKeyless(snap *ledger.Snapshot, t ledger.Tenant) (keyless bool, err error) {
	if _, ok := s.stripe[t.ID]; ok {
		return false, nil
	}
	if erased, err := snap.Closed(t.Slot); err != nil || erased {
		return false, err
	}
	v, err := snap.View(t)
	if err != nil {
		return false, err
	}
	err = ledger.Guard(func() error {
		conn, _, ok := stripe.LookupConnection(v, versions.Latest)
		keyless = ok && (len(conn.Meters)+len(conn.Features) > 0 || stripe.Collects(v))
		return nil
	})
	return keyless, err
}

// stripeMetrics are of all tenants together: no metric names one.
func (s *Server) stripeMetrics() []prometheus.Collector {
	most := func(of func(remote.Stats) float64) func() float64 {
		return func() (m float64) {
			for _, b := range s.stripe {
				m = max(m, of(b.courier.Stats()))
			}
			return m
		}
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_stripe_lag_seconds", Help: "On the leader: age of the oldest usage that Stripe has not answered yet, of the tenant that is furthest behind. 0 elsewhere.",
		}, most(func(s remote.Stats) float64 { return s.Lag.Seconds() })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_stripe_grace_used_ratio", Help: "On the leader: the Stripe lag as a fraction of the invoice grace period, of the tenant with the highest. 0 elsewhere.",
		}, most(func(s remote.Stats) float64 { return s.GraceUsed })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_stripe_failures", Help: "On the leader: attempts to reach Stripe that failed in a row, of the tenant with the most. 0 elsewhere.",
		}, most(func(s remote.Stats) float64 { return float64(s.Failures) })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_stripe_problems", Help: "On the leader: what Stripe has not counted and nobody has resolved, of the tenant with the most. 0 elsewhere.",
		}, most(func(s remote.Stats) float64 { return float64(s.Problems) })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_stripe_keyless_tenants", Help: "Tenants that are connected to Stripe and whose key this node's configuration does not have; counted once a minute.",
		}, func() float64 { return float64(len(s.surveyed.get().keyless)) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_stripe_events_total", Help: "Meter events that Stripe has taken from this node.",
		}, func() (n float64) {
			for _, b := range s.stripe {
				n += float64(b.courier.Sent())
			}
			return n
		}),
	}
}
