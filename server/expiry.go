package server

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/expiry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// watchExpiry keeps the metric of expiring access current and, on the leader, queues the digests.
func watchExpiry(ctx context.Context, s *Server) error {
	return expiry.Watch(ctx, expiry.WatchConfig{
		Log: s.ledger, Leading: s.raft.Leading, Now: s.clock.Now, Surveyed: s.metrics.expiry.set, Logger: s.log,
		Commit: func(ctx context.Context, tenant nhi.ID, kind string, body []byte) error {
			r, err := s.submitAsNode(ctx, tenant, kind, body, nil)
			if err != nil {
				return err
			}
			return approvalapi.ResultError(r)
		},
	})
}

type expiryMetrics struct {
	expiring *prometheus.GaugeVec
	surveyed prometheus.Gauge
}

func newExpiryMetrics() expiryMetrics {
	m := expiryMetrics{
		expiring: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "creto_access_expiring", Help: "Agents, services, gateways, connection tokens and read tokens of all tenants whose access ends soon or has just ended.",
		}, []string{"kind", "stage"}),
		surveyed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "creto_access_survey_seconds", Help: "Unix time at which expiring access was last counted; 0 before that.",
		}),
	}
	m.set(nil, time.Unix(0, 0))
	return m
}

func (m expiryMetrics) set(totals expiry.Totals, at time.Time) {
	for _, kind := range expiry.Kinds() {
		for _, stage := range expiry.Stages() {
			m.expiring.WithLabelValues(string(kind), string(stage)).Set(float64(totals[kind][stage]))
		}
	}
	m.surveyed.Set(float64(at.Unix()))
}
