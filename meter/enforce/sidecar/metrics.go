package sidecar

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/creto-systems/creto/meter/enforce"
)

// metrics serves what an enforcer knows of itself to Prometheus.
func metrics(e *enforce.Enforcer) http.Handler {
	r := prometheus.NewRegistry()
	gauge := func(name, help string, value func(s enforce.Status) float64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return value(e.Status()) }))
	}
	gauge("creto_enforcer_reports", "Reports that wait for the ledger.", func(s enforce.Status) float64 { return float64(s.Reports) })
	gauge("creto_enforcer_report_bytes", "Bytes that they take on disk.", func(s enforce.Status) float64 { return float64(s.Bytes) })
	gauge("creto_enforcer_oldest_report_seconds", "How long the first of them has waited.", func(s enforce.Status) float64 { return s.Age.Seconds() })
	gauge("creto_enforcer_ledger_away", "1 while the ledger cannot be reached.", func(s enforce.Status) float64 { return oneIf(s.Away) })
	gauge("creto_enforcer_listening", "1 while recalls of leases are heard.", func(s enforce.Status) float64 { return oneIf(s.Listening) })
	counter := func(name, help string, value func(s enforce.Status) float64) {
		r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return value(e.Status()) }))
	}
	counter("creto_enforcer_reports_refused_total", "Reports that the ledger has not taken.", func(s enforce.Status) float64 { return float64(s.Refused) })
	counter("creto_enforcer_leases_recalled_total", "Leases that the ledger has recalled.", func(s enforce.Status) float64 { return float64(s.Recalled) })
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{})
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
