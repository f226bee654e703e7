package server

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/server/datadir"
)

// openChannels wires the notification channels and the outbox's worker to the node.
func (s *Server) openChannels() error {
	dialer, err := channelDialer(s)
	if err != nil {
		return err
	}
	s.channels = notify.New(notify.Config{
		Approvals: s.newApprovalService(), Commit: s.commitOutbox, Dialer: dialer, Origin: s.consoleOrigin(), Logger: s.log,
		Log: s.ledger, Leading: s.raft.Leading, Secret: s.logKeys.Secret, OutlineChange: changereview.Outline,
		Weakenings: s.requestWeakenings, Checkpoints: checkpointHost{s},
		MayReadSettings: func(ctx context.Context) bool {
			return allows(ctx, roles.EventAddenda) || allows(ctx, roles.ConfigRead)
		},
	})
	s.outbox = s.domains.Outbox.NewWorker(outbox.WorkerConfig{
		Log: s.ledger, Leading: s.raft.Leading, Now: s.clock.Now, Commit: s.commitOutbox, Send: s.channels.Send, Logger: s.log,
		Timeout: notify.SendTimeout,
	})
	s.alerts = alertHost{s}.newWatcher()
	return nil
}

func channelDialer(s *Server) (*notify.Dialer, error) {
	config := s.cfg.Channels
	var allow []netip.Prefix
	if s.identity.Genesis.Test {
		allow = notify.Loopback()
	}
	for _, network := range config.AllowNetworks {
		allow = append(allow, netip.MustParsePrefix(network)) // checked by Config.Validate
	}
	dialer := notify.NewDialer(allow)
	dialer.Relay, dialer.FormerRelays = config.SMTPRelay, upstreamHost{s}.formerRelays()
	if config.Proxy == "" {
		return dialer, nil
	}
	proxyURL, err := url.Parse(config.Proxy)
	dialer.Proxy = &notify.Proxy{URL: proxyURL}
	if err == nil && config.ProxyCredentialsFile != "" {
		dialer.Proxy.Credentials = func() (string, error) { return datadir.ReadProxyCredentials(s.cfg.Path(config.ProxyCredentialsFile)) }
		_, err = dialer.Proxy.Credentials()
	}
	if err != nil {
		return nil, fmt.Errorf("configure channels.proxy: %w", err)
	}
	return dialer, nil
}

func (s *Server) runOutbox(ctx context.Context) error {
	defer s.channels.Close()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.channels.Run(ctx) })
	g.Go(func() error { return s.outbox.Run(ctx) })
	if !s.identity.Genesis.Test { // a ledger whose clock can be moved is not for auditors to rely on
		g.Go(func() error { return s.channels.QueueCheckpoints(ctx) })
	}
	if s.alerts != nil {
		g.Go(func() error { return s.alerts.Run(ctx) })
	}
	return g.Wait()
}

func (s *Server) commitOutbox(ctx context.Context, tenant nhi.ID, body outbox.Body) (uint64, error) {
	raw, err := outbox.Encode(body)
	if err != nil {
		return 0, err
	}
	r, err := s.submitAsNode(ctx, tenant, body.Kind(), raw, nil)
	if err != nil {
		return 0, err
	}
	return r.Index, approvalapi.ResultError(r)
}

// channelMetrics cover all tenants together.
func (s *Server) channelMetrics() []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_channel_backlog", Help: "On the leader: notifications that are not delivered yet. 0 elsewhere.",
		}, func() float64 { return float64(s.outbox.Stats().Backlog) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_channel_deliveries_total", Help: "Notifications that this node has delivered.",
		}, func() float64 { return float64(s.outbox.Stats().Delivered) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_channel_failures_total", Help: "Attempts of this node to deliver a notification that failed.",
		}, func() float64 { return float64(s.outbox.Stats().Failed) }),
	}
}
