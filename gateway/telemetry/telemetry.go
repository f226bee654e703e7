// Package telemetry reports the calls of the inference gateway as Prometheus metrics and, if it has
// a collector's address, as OpenTelemetry GenAI spans. Neither contains prompts or responses.
package telemetry

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
)

// Call is one attempt to call a deployment, or one refused request.
type Call struct {
	API   wire.API
	Alias string // the model name in the request
	// Deployment is empty if the gateway refused the request.
	Deployment, Provider, Model, Agent string

	ID     uint64 // the index of the reservation; 0 without one
	Stream bool
	Status int // HTTP status; 0 without a response
	// Outcome is settled, unbilled, unresolved, overrun, or an error code.
	Outcome string

	Start, FirstByte, End time.Time     // FirstByte is zero without a response
	Reserve               time.Duration // the wait for the reservation

	Result   wire.Result
	Cost     uint64 // at kind.MoneyScale
	Currency string
	Header   http.Header // the caller's; only the trace context is read

	Unknown []string // names of the unknown request fields that were forwarded
}

// Telemetry records calls. It is safe for concurrent use.
type Telemetry struct {
	metrics  *metrics
	provider *sdktrace.TracerProvider // nil without a collector
	record   func(*Call)              // nil without a collector

	currencies map[string]bool // see SetUnresolved
}

// New creates the metrics. If otlpEndpoint is not empty, it is the URL of an OTLP/HTTP collector,
// and spans are exported in the background until Close. A URL without a path gets /v1/traces.
func New(ctx context.Context, otlpEndpoint string) (*Telemetry, error) {
	t := &Telemetry{metrics: newMetrics(), currencies: map[string]bool{}}
	if otlpEndpoint == "" {
		return t, nil
	}
	var err error
	if t.provider, err = newProvider(ctx, otlpEndpoint); err != nil {
		return nil, err
	}
	// Calls that end during a shutdown still get their spans.
	ctx = context.WithoutCancel(ctx)
	tracer := t.provider.Tracer("github.com/creto-systems/creto/internal/inference")
	t.record = func(c *Call) { recordSpan(ctx, tracer, c) }
	return t, nil
}

// Observe records a call that has ended. It does not wait for the collector or keep c.
func (t *Telemetry) Observe(c *Call) {
	t.metrics.observe(c)
	if t.record != nil {
		t.record(c)
	}
}

// Probed records a probe and its cost at kind.MoneyScale.
func (t *Telemetry) Probed(deployment, model, result string, cost uint64, currency string) {
	model = t.metrics.models.admit(model, maxModels)
	t.metrics.probes.WithLabelValues(deployment, model, result).Inc()
	t.metrics.probeCost.WithLabelValues(deployment, model, currency).Add(float64(cost) / math.Pow10(kind.MoneyScale))
}

// FallbackPrice records that a call was reserved at a family's fallback price.
func (t *Telemetry) FallbackPrice() { t.metrics.fallbackPrice.Inc() }

// UncheckedToolCall records that a supervised agent ran a tool without a decision.
func (t *Telemetry) UncheckedToolCall() { t.metrics.unchecked.Inc() }

// Guardrail records a verdict, and the duration of the request to the service unless it is 0.
func (t *Telemetry) Guardrail(deployment, name, verdict string, d time.Duration) {
	t.metrics.guardrails.WithLabelValues(deployment, name, verdict).Inc()
	if d > 0 {
		t.metrics.guardrailDuration.WithLabelValues(deployment, name).Observe(d.Seconds())
	}
}

// Spare records the outcome of a spare reservation.
func (t *Telemetry) Spare(result string) { t.metrics.spares.WithLabelValues(result).Inc() }

// Reloaded records a configuration reload.
func (t *Telemetry) Reloaded(ok bool) {
	result, value := "failure", 0.0
	if ok {
		result, value = "success", 1
	}
	t.metrics.reloadOK.Set(value)
	t.metrics.reloads.WithLabelValues(result).Inc()
}

// SetUnresolved records the number of unresolved calls and what they hold, by currency at
// kind.MoneyScale. A currency that held something earlier stays, at 0. Calls must not overlap.
func (t *Telemetry) SetUnresolved(count int, held map[string]uint64) {
	t.metrics.unresolved.Set(float64(count))
	for currency := range held {
		t.currencies[currency] = true
	}
	for currency := range t.currencies {
		t.metrics.held.WithLabelValues(currency).Set(float64(held[currency]) / math.Pow10(kind.MoneyScale))
	}
}

// Gauge adds a metric whose value is read at each scrape. The name gets the prefix creto_inference_
// unless it has it. Gauge panics if the name is taken.
func (t *Telemetry) Gauge(name, help string, value func() float64) {
	t.metrics.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: metricName(name), Help: help}, value))
}

// Collect sends the metrics to another registry.
func (t *Telemetry) Collect(ch chan<- prometheus.Metric) { t.metrics.registry.Collect(ch) }

// Handler serves the metrics to Prometheus, with those of the process.
func (t *Telemetry) Handler() http.Handler {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(prometheus.Gatherers{t.metrics.registry, process}, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
}

// Close exports the remaining spans, until ctx ends.
func (t *Telemetry) Close(ctx context.Context) error {
	if t.provider == nil {
		return nil
	}
	if err := t.provider.Shutdown(ctx); err != nil {
		return fmt.Errorf("export remaining spans: %w", err)
	}
	return nil
}
