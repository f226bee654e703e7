package mcpgateway

import (
	"bytes"
	"slices"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

// labeledMethods have their own label. A client could otherwise create any number of series.
var labeledMethods = []string{"initialize", discoverMethod, "tools/list", "tools/call"}

type metrics struct {
	requests, refusals, serverFailures *prometheus.CounterVec
	duration                           *prometheus.HistogramVec
	sessions                           *prometheus.GaugeVec
	configOK                           prometheus.Gauge
}

func newMetrics() *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return &metrics{
		requests: counter("creto_mcp_requests_total", "MCP requests by result: ok, error, tool_error (including calls that Creto refused) or cancelled.",
			"server", "method", "result"),
		refusals:       counter("creto_mcp_http_refusals_total", "HTTP requests that the MCP gateway refused, by status.", "status"),
		serverFailures: counter("creto_mcp_server_failures_total", "Requests that an MCP server refused over HTTP or did not answer.", "server"),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "creto_mcp_tool_call_seconds", Help: "Duration of tool calls, including the wait for approval.",
			Buckets: prometheus.ExponentialBuckets(0.01, 4, 9),
		}, []string{"server"}),
		sessions: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "creto_mcp_sessions", Help: "Open MCP sessions."}, []string{"server"}),
		configOK: prometheus.NewGauge(prometheus.GaugeOpts{Name: "creto_mcp_config_ok", Help: "0 if the MCP gateway's file was invalid when it was last read."}),
	}
}

// Collectors returns the gateway's metrics.
func (g *Gateway) Collectors() []prometheus.Collector {
	m := g.metrics
	return []prometheus.Collector{m.requests, m.refusals, m.serverFailures, m.duration, m.sessions, m.configOK}
}

// observe counts a request. resp is nil if it was cancelled.
func (m *metrics) observe(server string, req *request, resp *jsonrpc.Response) {
	method, result := "other", "ok"
	if slices.Contains(labeledMethods, req.method) {
		method = req.method
	}
	switch {
	case resp == nil:
		result = "cancelled"
	case resp.Error != nil:
		result = "error"
	case bytes.Contains(resp.Result, []byte(`"isError"`)) && string(mcpgate.ParseObject(resp.Result)["isError"]) == "true":
		result = "tool_error"
	}
	m.requests.WithLabelValues(server, method, result).Inc()
	if method == "tools/call" {
		m.duration.WithLabelValues(server).Observe(time.Since(req.started).Seconds())
	}
}
