package mcpgateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Listener is a gateway with ports of its own.
type Listener struct {
	*Gateway
	api, metrics net.Listener // metrics may be nil
	scheme       string
}

// Listen checks that the servers' programs and keys exist, and opens the ports. security is nil for
// plain HTTP. Sessions get the values of ctx.
func Listen(ctx context.Context, c *Config, o Options, security *tls.Config) (_ *Listener, err error) {
	l := &Listener{Gateway: New(ctx, c.StateDir, o), scheme: "http"}
	if err := l.apply(c); err != nil {
		return nil, err
	}
	if l.api, err = net.Listen("tcp", c.Listen); err != nil {
		return nil, err
	}
	if security != nil {
		l.api, l.scheme = tls.NewListener(l.api, security), "https"
	}
	if c.MetricsListen != "" {
		if l.metrics, err = net.Listen("tcp", c.MetricsListen); err != nil {
			return nil, errors.Join(fmt.Errorf("metrics_listen: %w", err), l.api.Close())
		}
	}
	return l, nil
}

// URL returns the prefix of the servers' URLs. A server's is URL() + "/" + its name.
func (l *Listener) URL() string { return l.scheme + "://" + l.api.Addr().String() + Prefix }

// MetricsURL returns "" if metrics_listen is not set.
func (l *Listener) MetricsURL() string {
	if l.metrics == nil {
		return ""
	}
	return "http://" + l.metrics.Addr().String() + "/metrics"
}

// Run serves until ctx ends, and then stops the gateway.
func (l *Listener) Run(ctx context.Context) error {
	served := make(chan error, 2)
	serve := func(listener net.Listener, h http.Handler) *http.Server {
		server := &http.Server{
			Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, ReadTimeout: readTimeout,
			MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(l.Log.Handler(), slog.LevelWarn),
		}
		go func() { served <- server.Serve(listener) }()
		return server
	}
	mux := http.NewServeMux()
	mux.Handle("/", l.Gateway)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	server := serve(l.api, mux)
	if l.metrics != nil {
		registry, mux := prometheus.NewRegistry(), http.NewServeMux()
		registry.MustRegister(append(l.Collectors(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))...)
		mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
		defer serve(l.metrics, mux).Close()
	}
	var err error
	select {
	case err = <-served:
	case <-ctx.Done():
	}
	stopped := l.Stop()
	drain, cancel := context.WithTimeout(l.lasting, l.Drain+time.Second)
	defer cancel()
	if server.Shutdown(drain) != nil {
		err = errors.Join(err, server.Close())
	}
	stopped()
	return err
}
