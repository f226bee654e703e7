// Package embedded runs the inference gateway in a node's process. The gateway connects to the
// node in memory, so it needs neither a token nor a certificate.
package embedded

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	startInterval = time.Second
	// rejoinTime is how long after its start a node can take to find the leader and catch up.
	rejoinTime = 20 * time.Second
	// drainTime must leave room for the node's own shutdown in the stop timeout of creto.service.
	drainTime = 30 * time.Second
)

var readyMetric = prometheus.NewDesc("creto_inference_ready", "1 if the gateway is ready to serve calls.", nil, nil)

// Gateway implements server.Gateway. It outlives the node's restarts within the process.
type Gateway struct {
	config  string
	node    gateway.Node
	log     *slog.Logger
	created time.Time
	source  Source // can be nil

	running  atomic.Pointer[gateway.Gateway]
	cause    atomic.Pointer[error] // of the last failed start
	id       atomic.Pointer[nhi.ID]
	listener atomic.Pointer[bufconn.Listener]
	diskFull atomic.Bool
	started  chan struct{}
	done     chan struct{}
}

// New returns a gateway with the given configuration file. It sets node.Dial and node.DiskFull itself.
func New(config string, node gateway.Node, log *slog.Logger) *Gateway {
	g := &Gateway{config: config, node: node, log: log.With("component", "inference"), started: make(chan struct{}), done: make(chan struct{})}
	g.node.Dial, g.created = g.dial, time.Now()
	g.node.DiskFull = g.diskFull.Load
	g.cause.Store(new(error))
	return g
}

// A Source chooses the deployments of the configuration file that are served. Each method calls apply
// with the path of a file that has only those. The calls of apply do not overlap.
type Source interface {
	// Load reads the configuration file again.
	Load(apply func(path string) error) error
	// Follow calls apply only if the choice has changed.
	Follow(apply func(path string) error) error
	// Selects reports whether the source can leave deployments out.
	Selects() bool
}

// SetSource must precede Run.
func (g *Gateway) SetSource(s Source) { g.source, g.node.Selected = s, s.Selects() }

// Run starts the gateway as soon as it can. When ctx ends, running calls get time to finish and are
// settled.
func (g *Gateway) Run(ctx context.Context) {
	defer close(g.done)
	running := g.start(ctx)
	if running == nil {
		return
	}
	if err := g.follow(ctx, running); err != nil { // the ledger can have caught up while the gateway waited for it
		g.log.Error("cannot serve the ledger's providers", "err", err)
	}
	g.running.Store(running)
	close(g.started)
	g.log.Info("the inference gateway is serving", "path", "/inference/v1")
	<-ctx.Done()
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer cancel()
	if err := running.Close(drain); err != nil {
		g.log.Error("cannot close the inference gateway", "err", err)
	}
}

// Reload reads the configuration again, as [gateway.Gateway.Reload] does. A gateway that has not
// started needs a restart, because an attempt with the previous file can be under way.
func (g *Gateway) Reload(ctx context.Context) (needsRestart bool, err error) {
	running := g.running.Load()
	if running == nil {
		_, err = gateway.LoadNodeConfig(g.config, g.node)
		return true, err
	}
	applied := false
	err = g.withFile(func(path string) (err error) {
		applied = true
		needsRestart, err = g.apply(ctx, running, path)
		return err
	})
	if !applied { // the gateway logs and counts the error
		return running.Reload(ctx, func() (*gateway.Config, error) { return nil, err })
	}
	return needsRestart, err
}

// Follow applies a change of the source's choice, if the gateway has started.
func (g *Gateway) Follow(ctx context.Context) error { return g.follow(ctx, g.running.Load()) }

func (g *Gateway) follow(ctx context.Context, running *gateway.Gateway) error {
	if running == nil || g.source == nil {
		return nil
	}
	return g.source.Follow(func(path string) error {
		_, err := g.apply(ctx, running, path)
		return err
	})
}

func (g *Gateway) apply(ctx context.Context, running *gateway.Gateway, path string) (needsRestart bool, err error) {
	return running.Reload(ctx, func() (*gateway.Config, error) { return gateway.LoadNodeConfig(path, g.node) })
}

// withFile calls apply with the file to serve.
func (g *Gateway) withFile(apply func(path string) error) error {
	if g.source == nil {
		return apply(g.config)
	}
	return g.source.Load(apply)
}

// Settle calls [gateway.Gateway.Settle], if the gateway has started.
func (g *Gateway) Settle(ctx context.Context) {
	if running := g.running.Load(); running != nil {
		running.Settle(ctx)
	}
}

// Done is closed when Run returns.
func (g *Gateway) Done() <-chan struct{} { return g.done }

func (g *Gateway) load() (c *gateway.Config, err error) {
	err = g.withFile(func(path string) (err error) {
		c, err = gateway.LoadNodeConfig(path, g.node)
		return err
	})
	return c, err
}

// start returns nil if ctx ends first. It logs a cause only when it changes.
func (g *Gateway) start(ctx context.Context) *gateway.Gateway {
	for ctx.Err() == nil {
		c, err := g.load()
		if err != nil {
			err = configError{err}
		} else {
			var running *gateway.Gateway
			if running, err = gateway.Start(ctx, c, g.log); err == nil {
				return running
			}
		}
		if last := *g.cause.Swap(&err); ctx.Err() == nil && (last == nil || last.Error() != err.Error()) {
			g.log.Warn("the inference gateway cannot start yet; retrying", "err", err)
		}
		select {
		case <-time.After(startInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// ServeHTTP serves the gateway's routes, or 503 until it has started. A model call first waits for
// the next attempt to start, so that it succeeds right after setup or a restart.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.running.Load() == nil && r.Method == http.MethodPost {
		patience := 3 * startInterval
		if *g.cause.Load() == nil { // the first attempt still waits for the ledger
			patience = max(patience, rejoinTime-time.Since(g.created))
		}
		select {
		case <-g.started:
		case <-time.After(patience):
		case <-r.Context().Done():
		}
	}
	if running := g.running.Load(); running != nil {
		running.ServeHTTP(w, r)
	} else {
		gateway.ServeNotStarted(w, r, *g.cause.Load())
	}
}

// Status describes the gateway's deployments.
func (g *Gateway) Status() *models.Status {
	if running := g.running.Load(); running != nil {
		return running.Status()
	}
	return &models.Status{Problem: "The gateway has not started. The node's log has the cause."}
}

// configError is an error of the configuration file. It can quote any value, including a secret.
type configError struct{ error }

// Problem returns why the gateway cannot serve calls, or "". unregistered is true if it has not
// started only because the ledger does not know its tenant or identity.
func (g *Gateway) Problem() (cause string, unregistered bool) {
	if running := g.running.Load(); running != nil {
		return running.Problem(), false
	}
	err := *g.cause.Load()
	if err == nil {
		return "it is starting, and waits for the ledger", false
	}
	if !errors.As(err, new(configError)) {
		return gateway.StartProblem(err)
	}
	if _, err := os.Stat(g.config); errors.Is(err, fs.ErrNotExist) {
		return g.config + " does not exist", false
	}
	return g.config + " is invalid; the node's log has the details", false
}

// SetDiskFull sets the result of [gateway.Node.DiskFull].
func (g *Gateway) SetDiskFull(full bool) { g.diskFull.Store(full) }

// AddStatus calls [gateway.Gateway.AddStatus], if the gateway has started.
func (g *Gateway) AddStatus(st *cretov1.GatewayStatus) {
	if running := g.running.Load(); running != nil {
		running.AddStatus(st)
	}
}

// Describe sends nothing, because the set of metrics changes when the gateway starts.
func (g *Gateway) Describe(chan<- *prometheus.Desc) {}

// Collect sends the gateway's metrics.
func (g *Gateway) Collect(ch chan<- prometheus.Metric) {
	if running := g.running.Load(); running != nil {
		running.Collect(ch)
	} else {
		ch <- prometheus.MustNewConstMetric(readyMetric, prometheus.GaugeValue, 0)
	}
}
