package telemetry

import (
	"math"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
)

const metricPrefix = "creto_inference_"

// A deployment can pass through thousands of models, and callers choose the names of fields.
const (
	maxModels = 200
	maxFields = 100
)

var fieldPattern = regexp.MustCompile(`^[\w.\[\]-]{1,64}$`)

func metricName(name string) string { return metricPrefix + strings.TrimPrefix(name, metricPrefix) }

type metrics struct {
	registry             *prometheus.Registry
	calls, tokens, cost  *prometheus.CounterVec
	duration, firstByte  *prometheus.HistogramVec
	reserve              prometheus.Observer
	unknown              *prometheus.CounterVec
	reloads, spares      *prometheus.CounterVec
	probes, probeCost    *prometheus.CounterVec
	guardrails           *prometheus.CounterVec
	guardrailDuration    *prometheus.HistogramVec
	unchecked            prometheus.Counter
	fallbackPrice        prometheus.Counter
	reloadOK, unresolved prometheus.Gauge
	held                 *prometheus.GaugeVec
	models, fields       labelValues
}

func newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: metricName(name), Help: help}, labels)
		registry.MustRegister(v)
		return v
	}
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		v := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: metricName(name), Help: help, Buckets: buckets}, labels)
		registry.MustRegister(v)
		return v
	}
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		v := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: metricName(name), Help: help}, labels)
		registry.MustRegister(v)
		return v
	}
	reloadOK := gauge("last_reload_successful", "0 if the last configuration reload failed.").WithLabelValues()
	reloadOK.Set(1)
	callBuckets := prometheus.ExponentialBuckets(0.01, 2, 17) // to 11 minutes
	return &metrics{
		registry:  registry,
		calls:     counter("calls_total", "Upstream attempts and refused requests.", "api", "deployment", "model", "outcome"),
		tokens:    counter("tokens_total", "Tokens that providers reported.", "deployment", "model", "type"),
		cost:      counter("cost_total", "Cost of settled calls, in whole units of the currency.", "deployment", "model", "currency"),
		duration:  histogram("call_seconds", "Duration of upstream attempts.", callBuckets, "api", "deployment"),
		firstByte: histogram("first_byte_seconds", "Time until the provider began to respond.", callBuckets, "api", "deployment"),
		reserve: histogram("reserve_seconds", "Time spent waiting for a reservation.",
			prometheus.ExponentialBuckets(0.0005, 2, 15)).WithLabelValues(), // to 8 seconds
		unknown:    counter("unknown_fields_total", "Unknown request fields that were forwarded.", "api", "field"),
		probes:     counter("probes_total", "The gateway's own calls to a provider that has failed.", "deployment", "model", "result"),
		probeCost:  counter("probe_cost_total", "Cost of probes, which no budget pays, in whole units of the currency.", "deployment", "model", "currency"),
		reloads:    counter("reloads_total", "Configuration reloads.", "result"),
		spares:     counter("spares_total", "Spare reservations that were used, unused or refused.", "result"),
		unchecked:  counter("unchecked_tool_calls_total", "Requests refused because a supervised agent ran a tool without a decision.").WithLabelValues(),
		reloadOK:   reloadOK,
		unresolved: gauge("unresolved_calls", "Unresolved calls of the tenant, on all gateways.").WithLabelValues(),
		held:       gauge("unresolved_held", "Amount that the tenant's unresolved calls hold, in whole units of the currency.", "currency"),

		fallbackPrice: counter("fallback_price_calls_total", "Calls reserved at an estimated price, because the price book does not list the model.").WithLabelValues(),

		guardrails: counter("guardrail_checks_total", "Verdicts of guardrails.", "deployment", "guardrail", "verdict"),
		guardrailDuration: histogram("guardrail_seconds", "Duration of requests to guardrail services.",
			prometheus.ExponentialBuckets(0.002, 2, 16), "deployment", "guardrail"), // to 66 seconds
	}
}

func (m *metrics) observe(c *Call) {
	api := c.API.String()
	if c.Reserve > 0 {
		m.reserve.Observe(c.Reserve.Seconds())
	}
	if c.Deployment == "" {
		// The caller chose the model name, and can choose any.
		m.calls.WithLabelValues(api, "", "", c.Outcome).Inc()
		return
	}
	for _, field := range c.Unknown {
		if !fieldPattern.MatchString(field) {
			field = otherLabel
		}
		m.unknown.WithLabelValues(api, m.fields.admit(field, maxFields)).Inc()
	}
	model := m.models.admit(c.Model, maxModels)
	m.calls.WithLabelValues(api, c.Deployment, model, c.Outcome).Inc()
	m.duration.WithLabelValues(api, c.Deployment).Observe(c.End.Sub(c.Start).Seconds())
	if !c.FirstByte.IsZero() {
		m.firstByte.WithLabelValues(api, c.Deployment).Observe(c.FirstByte.Sub(c.Start).Seconds())
	}
	if c.Cost > 0 {
		m.cost.WithLabelValues(c.Deployment, model, c.Currency).Add(float64(c.Cost) / math.Pow10(kind.MoneyScale))
	}
	if c.Result.Call == nil {
		return
	}
	quantities := c.Result.Call.Quantities()
	for _, other := range c.Result.Others {
		quantities = append(quantities, other.Quantities()...)
	}
	for _, q := range quantities {
		if tokenType, ok := strings.CutPrefix(q.Meter, "llm_tokens_"); ok {
			m.tokens.WithLabelValues(c.Deployment, model, tokenType).Add(float64(q.N))
		}
	}
}

const otherLabel = "other"

// labelValues bounds the number of values of a label.
type labelValues struct {
	mu   sync.Mutex
	seen map[string]bool
}

// admit returns value if it is among the first limit different ones, and otherwise otherLabel.
func (l *labelValues) admit(value string, limit int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string]bool{}
	}
	if !l.seen[value] && value != otherLabel {
		if len(l.seen) == limit {
			return otherLabel
		}
		l.seen[strings.Clone(value)] = true
	}
	return value
}
