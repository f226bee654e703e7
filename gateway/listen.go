package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/pemfile"
)

// listeners are the gateway's HTTP servers.
type listeners struct {
	api, metrics net.Listener // metrics is optional
	scheme       string
	servers      []*http.Server
}

func (l *listeners) listen(c *Config) (err error) {
	if c.Node != nil {
		return nil
	}
	if l.api, err = net.Listen("tcp", c.Listen); err != nil {
		return err
	}
	l.scheme = "http"
	if c.TLS.CertFile != "" {
		cert := &certificate{files: c.TLS}
		if _, err := cert.get(nil); err != nil {
			return fmt.Errorf("read tls.cert_file and tls.key_file: %w", err)
		}
		l.scheme, l.api = "https", tls.NewListener(l.api, &tls.Config{GetCertificate: cert.get, NextProtos: []string{"http/1.1"}})
	}
	if c.MetricsListen != "" {
		l.metrics, err = net.Listen("tcp", c.MetricsListen)
	}
	return err
}

func (l *listeners) serve(api, metrics, ready http.Handler, log *slog.Logger) {
	start := func(listener net.Listener, handler http.Handler) {
		s := &http.Server{
			Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
			ReadTimeout: maxUploadTime, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		}
		l.servers = append(l.servers, s)
		go func() {
			if err := s.Serve(listener); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
				log.Error("listener failed", "address", listener.Addr(), "err", err)
			}
		}()
	}
	if l.api != nil {
		start(l.api, api)
	}
	if l.metrics != nil {
		mux := http.NewServeMux()
		mux.Handle("GET /metrics", metrics)
		mux.Handle("GET /readyz", ready) // this listener stays open while the gateway drains
		start(l.metrics, mux)
	}
}

func (l *listeners) apiURL() string { return l.scheme + "://" + l.api.Addr().String() + "/v1" }

func (l *listeners) metricsURL() string {
	if l.metrics == nil {
		return ""
	}
	return "http://" + l.metrics.Addr().String() + "/metrics"
}

// shutdown waits for the running API requests until ctx ends.
func (l *listeners) shutdown(ctx context.Context) { _ = l.servers[0].Shutdown(ctx) }

func (l *listeners) close() {
	for _, s := range l.servers {
		_ = s.Close()
	}
	for _, listener := range []net.Listener{l.api, l.metrics} {
		if listener != nil {
			_ = listener.Close()
		}
	}
}

// certificate rereads its files at most once a second, and keeps the last good pair.
type certificate struct {
	files TLSConfig

	mu   sync.Mutex
	cert *tls.Certificate
	read time.Time
}

func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.read) > time.Second {
		c.read = time.Now()
		if cert, err := pemfile.KeyPair(c.files.CertFile, c.files.KeyFile); err == nil {
			c.cert = &cert
		} else if c.cert == nil {
			return nil, err
		}
	}
	return c.cert, nil
}
