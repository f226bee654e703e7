package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"path"
	"reflect"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
)

// maxNodeFlush limits how long a node's shutdown waits for the ledger to confirm settlements.
const maxNodeFlush = 10 * time.Second

// Conn is a gateway's connection to the ledger.
type Conn interface {
	accounting.Conn
	io.Closer
}

// Node is the cluster node in whose process a gateway runs. That gateway has no listener or token.
type Node struct {
	Tenant           nhi.ID
	KeyFile, DataDir string
	// Dial returns a connection on which the node knows the caller as the given service.
	Dial func(service nhi.ID) (Conn, error)
	// DiskFull reports whether the cluster refuses events for lack of disk space. It can be nil.
	DiskFull func() bool
	// Selected means that the file has only the deployments that the ledger names, which can be none.
	Selected bool
}

// LoadNodeConfig is [LoadConfig] for a gateway that runs in a node.
func LoadNodeConfig(path string, node Node) (*Config, error) {
	c, err := loadFile(path, &node)
	if err == nil {
		c.DataDir, c.Cluster.KeyFile = node.DataDir, node.KeyFile
	}
	return c, err
}

// checkNodeSettings refuses the settings that a node replaces.
func (c *Config) checkNodeSettings() error {
	if c.Listen+c.MetricsListen+c.DataDir != "" || c.TLS != (TLSConfig{}) || !reflect.ValueOf(c.Cluster).IsZero() {
		return errors.New("a gateway in a node uses the node's listeners and directory; remove cluster, listen, metrics_listen, tls and data_dir")
	}
	return nil
}

// Collect sends the gateway's metrics, without those of the process.
func (g *Gateway) Collect(ch chan<- prometheus.Metric) { g.telemetry.Collect(ch) }

// awaitRequests waits for the running requests until ctx ends.
func (g *Gateway) awaitRequests(ctx context.Context) {
	for g.requests.Load() > 0 && ctxtime.Sleep(ctx, drainInterval) == nil {
	}
}

// Settle returns the spares, takes no more, and waits until the ledger has confirmed all settlements
// or ctx ends. A node that is about to be removed can do neither afterward.
func (g *Gateway) Settle(ctx context.Context) {
	g.spares.Close()
	ctx, cancel := context.WithTimeout(ctx, maxNodeFlush)
	defer cancel()
	for g.accounting.Unsettled() > 0 && ctxtime.Sleep(ctx, drainInterval) == nil {
		g.accounting.Flush()
	}
}

// ServeNotStarted answers a request for a gateway that has not started. The cause is the last
// error of [LoadNodeConfig] or [Start], or nil before the first. Callers see only its kind.
func ServeNotStarted(w http.ResponseWriter, r *http.Request, cause error) {
	switch {
	case cause == nil:
		ledgerDown.refuse(w, r)
	case errors.Is(cause, errNoIdentity):
		noIdentity.refuse(w, r)
	case errors.As(cause, new(bookChoiceError)):
		noPriceBook.refuse(w, r)
	default:
		cannotStart.refuse(w, r)
	}
}

// refuse answers a request with 503, in the error format of its API.
func (why *unready) refuse(w http.ResponseWriter, r *http.Request) {
	x, route := &exchange{api: wire.Chat}, routePath(r.URL.EscapedPath())
	if cloud, ok := platform.ParseRoute(path.Clean(r.URL.EscapedPath())); ok {
		x.route, x.api = cloud, cloud.API
	} else if r.Header.Get("Anthropic-Version") != "" || route == wire.Messages.Path() {
		x.api = wire.Messages
	}
	switch route {
	case "/healthz":
	case "/readyz":
		w.Header().Set("Cache-Control", "no-store")
		why.answerProbe(w, true)
	default:
		w.Header().Set("Connection", "close") // the retry can reach another node
		e := temporary(http.StatusServiceUnavailable, why.code, "%s Nothing was sent to the provider.", why.text)
		e.RetryAfter = time.Second
		e.Write(w, x.errorAPI())
	}
}
