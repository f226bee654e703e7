package server

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// metrics are the server's own numbers; consensus brings its own.
type metrics struct {
	registerer prometheus.Registerer
	gatherer   prometheus.Gatherer
	commit     prometheus.Histogram
	waited     prometheus.Histogram
	events     *prometheus.CounterVec
	calls      *prometheus.CounterVec
	denied     *prometheus.CounterVec
	scrubTime  prometheus.Gauge
	scrubBytes prometheus.Gauge
	expiry     expiryMetrics
	all        []prometheus.Collector
}

func newMetrics(s *Server) *metrics {
	m := &metrics{registerer: s.opt.Registerer, gatherer: s.opt.Gatherer}
	own := m.registerer == nil
	if own {
		r := prometheus.NewRegistry()
		m.registerer = r
		if m.gatherer == nil {
			m.gatherer = r
		}
	}
	if m.gatherer == nil {
		m.gatherer = prometheus.DefaultGatherer
	}
	m.commit = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "creto_submit_seconds", Help: "Time from a submission's arrival to its answer, forwarded ones included.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
	})
	m.waited = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "creto_edge_wait_seconds", Help: "How long the first event of a command has waited for it since its signature was verified; on the leader.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
	})
	m.events = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "creto_events_total", Help: "Events answered by this node, by what became of them.",
	}, []string{"state", "outcome"})
	m.denied = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "creto_denied_total", Help: "Calls that were refused because their caller may not make them, by what they would have done.",
	}, []string{"action"})
	for _, a := range roles.Actions() {
		m.denied.WithLabelValues(string(a))
	}
	m.scrubTime = prometheus.NewGauge(prometheus.GaugeOpts{Name: "creto_state_scrub_seconds", Help: "Time of the last complete reading of the state; 0 before one."})
	m.scrubBytes = prometheus.NewGauge(prometheus.GaugeOpts{Name: "creto_state_scrub_bytes", Help: "Bytes of rows that the last complete reading of the state has read."})
	gauge := func(name, help string, f func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, f)
	}
	m.all = []prometheus.Collector{
		m.commit, m.waited, m.events, m.denied,
		m.scrubTime, m.scrubBytes,
		gauge("creto_failure_tolerance", "On the leader: voters that may still fail before writes stop. 0 elsewhere.", func() float64 {
			return float64(tolerance(s.raft.State().Servers, s.look()))
		}),
		gauge("creto_members_need_state", "On the leader: members that need entries which the Raft log has no more. 0 elsewhere.", func() float64 {
			n := 0
			for _, h := range s.look() {
				if h.needs {
					n++
				}
			}
			return float64(n)
		}),
		gauge("creto_state_transfer_bytes", "Bytes of another node's state that are here and right, while it is taken over; otherwise those of the last time.", func() float64 {
			if p := s.fetcher.Progress(); p != nil {
				return float64(p.Done)
			}
			return 0
		}),
		gauge("creto_mailbox_waiting", "Receivers that are waiting for a message on this node.", func() float64 { return float64(s.messages.Waiting()) }),
		gauge("creto_state_copies", "Copies of this node's state that are held for others.", func() float64 { return float64(s.pins.Held()) }),
		gauge("creto_state_unproven", "1 while this node has taken over state that no head of the quorum has confirmed.", func() float64 {
			if s.unproven.Load() {
				return 1
			}
			return 0
		}),
		gauge("creto_edge_bytes", "Bytes of envelopes that wait for their commit on this node.", func() float64 {
			n, _ := s.edge.Load()
			return float64(n)
		}),
		gauge("creto_edge_tenants", "Tenants with events waiting on this node.", func() float64 {
			_, n := s.edge.Load()
			return float64(n)
		}),
		gauge("creto_edge_events", "Events of calls under way on this node.", func() float64 {
			n, _, _, _ := s.edge.Pace()
			return float64(n)
		}),
		gauge("creto_edge_events_limit", "Events that this node takes at a time, as it has found that it can commit them in time.", func() float64 {
			_, n, _, _ := s.edge.Pace()
			return float64(n)
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_edge_busy_total", Help: "Submissions that were refused because this node had as much under way as it can commit in time.",
		}, func() float64 {
			_, _, _, n := s.edge.Pace()
			return float64(n)
		}),
		gauge("creto_applied_index", "Raft index of the last command in this node's state.", func() float64 { return float64(s.ledger.AppliedIndex()) }),
		gauge("creto_spine_size", "Epochs sealed, as this node has applied them.", func() float64 { return float64(s.published.Sealed().Size) }),
		gauge("creto_published_size", "Epochs under a checkpoint that the node quorum has cosigned.", func() float64 { return float64(s.publisher.Published().Size) }),
		gauge("creto_published_lag", "Epochs that are sealed and not yet published.", func() float64 {
			return max(0, float64(s.published.Sealed().Size)-float64(s.publisher.Published().Size))
		}),
		gauge("creto_audit_lag", "Published epochs of which this node has not yet verified all signatures.", func() float64 {
			return max(0, float64(s.publisher.Published().Epoch)-float64(s.audit.Status().To))
		}),
		gauge("creto_audit_bad", "Leaves whose signature this node has found not to hold, void ones included.", func() float64 {
			a := s.audit.Status()
			return float64(a.Bad + a.Void)
		}),
		gauge("creto_audit_disputed", "Leaves whose signature this node has found not to hold, and that are not void yet.", func() float64 {
			return float64(s.audit.Status().Bad)
		}),
		gauge("creto_equivocations", "Voters that have signed another head than this node computed; the evidence is in its directory.", func() float64 {
			return float64(s.equivocations.Load())
		}),
		gauge("creto_witnessed_size", "Epochs under a checkpoint that the witnesses have cosigned, as this node knows it.", func() float64 {
			return float64(s.witnessed().Size)
		}),
		gauge("creto_witness_failures", "Requests to witnesses that failed in a row, of the witness with the most; the leader asks.", func() float64 {
			most := uint32(0)
			for _, w := range s.witnessStatus() {
				most = max(most, w.GetFailures())
			}
			return float64(most)
		}),
		gauge("creto_publishing_held", "1 while this node neither seals nor signs, because a witness has cosigned more than its ledger holds.", func() float64 {
			if s.holdUp() != nil {
				return 1
			}
			return 0
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "creto_tenant_limited_total", Help: "Calls and submissions that were refused because their tenant has used up its rate or its calls.",
		}, s.limited),
		gauge("creto_ready", "1 while this node knows a leader that takes writes.", func() float64 {
			if s.isReady() {
				return 1
			}
			return 0
		}),
		gauge("creto_svid_expires_seconds", "Unix time at which the node's SVID expires.", func() float64 {
			return float64(s.source.SVID().Certificate().NotAfter.Unix())
		}),
	}
	// As many series as the API has methods, times at most seventeen codes.
	m.calls = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "creto_calls_total", Help: "gRPC calls answered by this node, by method and code.",
	}, []string{"method", "code"})
	// A counter that begins with 1 has not increased for whoever looks at increases.
	for method := range methods {
		for _, code := range []codes.Code{codes.OK, codes.Internal, codes.ResourceExhausted, codes.Unavailable} {
			m.calls.WithLabelValues(method, code.String())
		}
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "creto_build_info", Help: "1; the labels say which binary this is.", ConstLabels: prometheus.Labels{"version": s.opt.Version},
	})
	build.Set(1)
	m.all = append(m.all, m.calls, build)
	if own {
		// A caller's registry has these of its process already.
		m.all = append(m.all, collectors.NewGoCollector(collectors.WithGoCollectorMemStatsMetricsDisabled()),
			collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	m.all = append(append(m.all, s.time.Collectors()...), s.anchors.Collectors()...)
	m.all = append(append(m.all, newRetentionMetrics(s)), s.stripeMetrics()...)
	m.all = append(m.all, s.channelMetrics()...)
	m.all = append(m.all, s.backupMetrics()...)
	m.all = append(m.all, archiveMetrics(s)...)
	m.all = append(m.all, vaultMetrics(s.identity.KEKs)...)
	if s.opt.Inference != nil {
		m.all = append(m.all, s.opt.Inference)
	}
	m.expiry = newExpiryMetrics()
	m.all = append(m.all, m.expiry.expiring, m.expiry.surveyed)
	return m
}

func (s *Server) limited() float64 { return s.limiter.Refusals() }

// scrubbed keeps what a complete reading of the state was like.
func (m *metrics) scrubbed(r ledger.ScrubReport, took time.Duration) {
	m.scrubTime.Set(took.Seconds())
	m.scrubBytes.Set(float64(r.Bytes))
}

func (m *metrics) register() error {
	for _, c := range m.all {
		if err := m.registerer.Register(c); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}

func (m *metrics) unregister() {
	for _, c := range m.all {
		m.registerer.Unregister(c)
	}
}
