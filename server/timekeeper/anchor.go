package timekeeper

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rfc3161"
	"github.com/creto-systems/creto/ledger/verify"
)

const (
	anchorWait   = 10 * time.Second // for an authority's answer
	anchorCommit = 5 * time.Second  // for its token's place in the system log
	maxRootsFile = 1 << 20
)

// AnchorsConfig says who stamps the heads of which ledger.
type AnchorsConfig struct {
	Authorities []Authority
	Every       time.Duration // how often each is asked
	Ledger      *ledger.Log
	Logger      *slog.Logger
	// Leading says whether this node leads: only then it asks.
	Leading func() bool
	// Record commits a token.
	Record func(ctx context.Context, b *ledger.AnchorBody) error
}

// Authority is an RFC 3161 time-stamp authority.
type Authority struct {
	Name  string // stands in the leaves of its tokens
	URL   string
	Roots *x509.CertPool // that its tokens' signers must chain to
}

// LoadAuthority reads the PEM certificates to which the signers of an authority's tokens must chain.
func LoadAuthority(name, url, roots string) (Authority, error) {
	a := Authority{Name: name, URL: url, Roots: x509.NewCertPool()}
	f, err := os.Open(roots)
	if err != nil {
		return a, fmt.Errorf("roots of time-stamp authority %s: %w", name, err)
	}
	pem, err := io.ReadAll(io.LimitReader(f, maxRootsFile))
	if err := errors.Join(err, f.Close()); err != nil {
		return a, fmt.Errorf("roots of time-stamp authority %s: %w", name, err)
	}
	if !a.Roots.AppendCertsFromPEM(storedtext.Decode(pem)) {
		return a, fmt.Errorf("roots of time-stamp authority %s: %s holds no certificate", name, roots)
	}
	return a, nil
}

// Anchors has heads of the spine stamped by outside authorities while this node leads. It holds nothing up: an authority that is
// slow or gone costs its own tokens only.
type Anchors struct {
	cfg      AnchorsConfig
	client   *http.Client
	failures prometheus.Counter
	last     atomic.Int64 // Unix seconds of the newest token that is in the log through this node
}

// NewAnchors makes what asks the authorities; Run does.
func NewAnchors(cfg AnchorsConfig) *Anchors {
	return &Anchors{cfg: cfg, client: &http.Client{
		Timeout:       anchorWait,
		Transport:     outproxy.New(&http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: 64 << 10}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, failures: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "creto_time_anchor_failures_total", Help: "Tokens of time-stamp authorities that this node wanted and did not get into the log.",
	})}
}

// Run asks every authority until ctx ends.
func (a *Anchors) Run(ctx context.Context) error {
	defer a.client.CloseIdleConnections()
	g, ctx := errgroup.WithContext(ctx)
	for _, at := range a.cfg.Authorities {
		g.Go(func() error {
			tick := time.NewTicker(a.cfg.Every)
			defer tick.Stop()
			for {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-tick.C:
				}
				if !a.cfg.Leading() {
					continue
				}
				if err := a.anchor(ctx, at); err != nil && ctx.Err() == nil {
					a.failures.Inc()
					a.cfg.Logger.WarnContext(ctx, "time-stamp authority's token is not in the log", "authority", at.Name, "err", err)
				}
			}
		})
	}
	return g.Wait()
}

// anchor has the newest head stamped, and the token recorded.
func (a *Anchors) anchor(ctx context.Context, at Authority) error {
	b, digest, err := a.head()
	if err != nil || b == nil {
		return err
	}
	t, err := (&rfc3161.Authority{URL: at.URL, Roots: at.Roots, Client: a.client}).Stamp(ctx, digest, rand.Reader)
	if err != nil {
		return err
	}
	b.Authority, b.Time, b.Accuracy, b.Token = at.Name, t.Time.UnixNano(), int64(t.Accuracy), t.Raw
	ctx, cancel := context.WithTimeout(ctx, anchorCommit)
	defer cancel()
	if err := a.cfg.Record(ctx, b); err != nil {
		return err
	}
	a.last.Store(t.Time.Unix())
	return nil
}

// head is the newest head of the spine. A head whose time was held at the ceiling says of itself that it is not to be relied on.
func (a *Anchors) head() (b *ledger.AnchorBody, digest [32]byte, err error) {
	snap, err := a.cfg.Ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, digest, nil
	}
	if err != nil {
		return nil, digest, err
	}
	defer snap.Close()
	epoch := snap.Epoch()
	if epoch == 0 || snap.Active() < level.CertifiedTime {
		return nil, digest, nil
	}
	_, leaf, err := snap.SpineLeaf(epoch)
	if err != nil || leaf.Flags&verify.FlagCeil != 0 {
		return nil, digest, err
	}
	root, err := snap.RootAt(ledger.SpineSlot, epoch)
	if err != nil {
		return nil, digest, err
	}
	return &ledger.AnchorBody{Epoch: epoch, Root: root, Sealed: leaf.Time}, ledger.AnchorDigest(snap.LedgerID(), epoch, root), nil
}

// Collectors are the numbers about authorities.
func (a *Anchors) Collectors() []prometheus.Collector {
	return []prometheus.Collector{a.failures, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "creto_time_anchored_seconds", Help: "Unix time of the newest authority's token that this node has brought into the log; 0 without one.",
	}, func() float64 { return float64(a.last.Load()) })}
}
