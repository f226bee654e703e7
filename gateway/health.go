package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/gateway/spares"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	healthInterval = 2 * time.Second
	// healthPatience outlasts an election, which would otherwise make all replicas unready at once.
	healthPatience     = 5 * time.Second
	unresolvedInterval = 30 * time.Second
	// metricInterval shows a dead replica's calls within 30 s, given kind.CallLease.
	metricInterval = 3 * time.Second
	tokenWarning   = 30 * 24 * time.Hour
)

// unready is a reason why the gateway cannot serve calls. Anyone can read it, so it has no details.
type unready struct{ code, text string }

var (
	ledgerDown    = &unready{"ledger_unavailable", "The gateway cannot reach the ledger."}
	writesRefused = &unready{"ledger_unavailable", "The ledger does not accept the gateway's events."}
	tokenExpired  = &unready{"gateway_token_expired", "The gateway's own token has expired. " + renewToken}
	tokenRefused  = &unready{"gateway_token_invalid", "The gateway's own token has expired or is revoked. " + renewToken}
	noPriceBook   = &unready{"no_price_book", "The gateway has no price book in force. Its operator must check `creto price books` and the price_book setting."}
	noIdentity    = &unready{"gateway_identity_invalid", "The gateway's tenant or identity does not exist or is not active. Its operator must run `creto setup`."}
	cannotStart   = &unready{"gateway_not_started", "The gateway cannot start. Its operator finds the cause in the node's log."}
	draining      = &unready{"draining", "The gateway is shutting down."}
)

// These stop the calls of every replica.
var (
	timeUncertified = &unready{"time_not_certified", "The cluster cannot certify the time, because its hosts' clocks are not synchronized. An admin finds the fix with `creto doctor`."}
	diskFull        = &unready{"disk_full", "The cluster's disks are nearly full, so it records no calls. An admin must free space; see `creto doctor`."}
)

const renewToken = "Its operator must run `creto inference register`, then reload or restart the gateway."

// health is the result of the last background check, so that probes cost the ledger nothing.
type health struct {
	inNode       bool // the gateway has no token
	problem      atomic.Pointer[unready]
	cluster      atomic.Pointer[unready] // timeUncertified or diskFull
	unresolved   atomic.Pointer[cretov1.UnresolvedCalls]
	draining     atomic.Bool
	tokenExpires atomic.Int64 // Unix seconds
	credentials  atomic.Pointer[credentialHealth]

	// Only checkHealth uses these.
	warned      time.Time // about the token's expiry
	uncertified time.Time // since when the cluster's time is not certified; zero if it is
}

// unready returns nil if the gateway is ready.
func (h *health) unready() *unready {
	if h.draining.Load() {
		return draining
	}
	why := h.problem.Load()
	if c := h.credentials.Load(); why == nil && c != nil && c.none {
		return &unready{"no_credentials", "The gateway has no credentials for any deployment: " + strings.Join(c.causes, "; ") + "."}
	}
	return why
}

// cause returns why calls fail, on this replica or on all. It is nil if they do not.
func (h *health) cause() *unready { return cmp.Or(h.unready(), h.cluster.Load()) }

// answerProbe fails a readiness probe, unless every replica has the same cause. A load balancer would
// then drop all nodes, and hide the console with its kill switch.
func (why *unready) answerProbe(w http.ResponseWriter, inNode bool) {
	code := http.StatusServiceUnavailable
	if why == timeUncertified || inNode && (why == diskFull || why == noPriceBook) {
		code = http.StatusOK
	}
	http.Error(w, why.code+": "+why.text, code)
}

// ServeHTTP answers a readiness probe.
func (h *health) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	if why := h.cause(); why != nil {
		why.answerProbe(w, h.inNode)
		return
	}
	c := cmp.Or(h.credentials.Load(), new(credentialHealth))
	if c.refused > 0 { // the gateway stays ready, because only a call can show that this has ended
		w.Header().Set("Creto-Warning", "provider_refused: A provider refuses a deployment's key or account. An admin finds the cause with `creto doctor`.")
	}
	fmt.Fprintln(w, "ready")
	if c.failing > 0 {
		fmt.Fprintln(w, "warning: cannot refresh a deployment's credentials:", strings.Join(c.causes, "; "))
	}
}

var (
	errNoIdentity    = errors.New("the gateway is not registered")
	errTokenEnded    = errors.New("the gateway's token is not live")
	errWritesStalled = errors.New("the ledger answers reads but decides no event; run `creto doctor`")
)

// diagnose finds the cause of a failed request to the ledger.
func (h *health) diagnose(err error) *unready {
	// A node tells a caller without a valid token that the tenant does not exist.
	switch code := status.Code(err); {
	case err == nil:
		return nil
	case errors.Is(err, errWritesStalled):
		return writesRefused
	case errors.As(err, new(bookChoiceError)):
		return noPriceBook
	case code != codes.NotFound && code != codes.Unauthenticated && code != codes.PermissionDenied && !errors.Is(err, errTokenEnded):
		return ledgerDown
	case h.inNode:
		return noIdentity
	case h.tokenExpires.Load() != 0 && time.Now().Unix() >= h.tokenExpires.Load():
		return tokenExpired
	}
	return tokenRefused
}

// checkHealth checks reads and writes, the gateway's token and the price book, and logs each change.
func (g *Gateway) checkHealth(running context.Context) {
	ctx, cancel := context.WithTimeout(running, healthPatience)
	defer cancel()
	err := retry(ctx, func() error {
		if err := g.checkToken(ctx); err != nil {
			return err
		}
		return g.books.refresh(ctx, time.Now().Add(-healthInterval))
	})
	if running.Err() != nil {
		return
	}
	var cluster *unready
	if err == nil {
		cluster = clusterCheck{g.client, g.tenant, g.config.Node, g.accounting.LastError(), g.health.uncertified}.cause(ctx)
	}
	if err == nil && cluster == nil && g.accounting.Stalled(healthPatience) {
		err = errWritesStalled
	}
	if g.health.cluster.Swap(cluster) != cluster && cluster != nil {
		g.log.Error("the cluster refuses calls", "cause", cluster.code, "detail", cluster.text)
	}
	switch why := g.health.diagnose(err); {
	case g.health.problem.Swap(why) == why:
	case why == nil:
		g.log.Info("ready")
	default:
		g.log.Error("not ready", "cause", why.code, "detail", why.text, "err", err)
	}
}

// clusterCheck finds out why a cluster that answers refuses all calls.
type clusterCheck struct {
	client      Conn
	tenant      nhi.ID
	node        *Node     // nil outside a node
	lastError   error     // of the gateway's events
	uncertified time.Time // see health
}

// cause returns nil if the cluster accepts calls.
func (c clusterCheck) cause(ctx context.Context) *unready {
	if refusedForDisk(c.lastError) || c.node != nil && c.node.DiskFull != nil && c.node.DiskFull() {
		return diskFull
	}
	if c.uncertified.IsZero() || time.Since(c.uncertified) < healthPatience {
		return nil
	}
	t, err := cretov1.NewIdentityServiceClient(c.client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: c.tenant[:]})
	if err != nil || !t.GetStrictTime() {
		return nil
	}
	return timeUncertified
}

// refusedForDisk reports whether the ledger refused events for lack of disk space.
func refusedForDisk(err error) bool {
	return status.Code(err) == codes.ResourceExhausted && strings.Contains(err.Error(), "disk is nearly full") // it has no code of its own
}

// checkToken records the cluster's time quality, and when the gateway's token expires.
// It warns daily during the token's last weeks.
func (g *Gateway) checkToken(ctx context.Context) error {
	r, err := lookUpOwnToken(ctx, g.client, g.token.Load())
	if err != nil {
		return err
	}
	switch quality, _, _ := strings.Cut(r.GetRead().GetTimeQuality(), " "); {
	case quality != "CARRIED" && quality != "STALE" && quality != "TAINTED":
		g.health.uncertified = time.Time{}
	case g.health.uncertified.IsZero():
		g.health.uncertified = time.Now()
	}
	if g.health.inNode {
		return nil
	}
	expires, now := time.Unix(0, r.GetToken().GetEffectiveUntilNs()), time.Unix(0, r.GetRead().GetTimeNs())
	g.health.tokenExpires.Store(expires.Unix())
	if expires.Sub(now) < tokenWarning && now.Sub(g.health.warned) >= 24*time.Hour {
		g.health.warned = now
		g.log.Warn("the gateway's token expires soon; run `creto inference register`, then reload or restart the gateway",
			"expires", expires.UTC().Format(time.RFC3339), "file", g.config.Cluster.TokenFile)
	}
	return nil
}

// lookUpOwnToken fails if the gateway has a token that is not live.
func lookUpOwnToken(ctx context.Context, client Conn, t *gatewayToken) (*cretov1.GetTokenResponse, error) {
	r, err := cretov1.NewInferenceServiceClient(client).GetToken(ctx, &cretov1.GetTokenRequest{Tenant: t.tenant[:], Id: t.id[:]})
	if err == nil && t.text != "" && r.GetToken().GetStatus() != authn.Live {
		err = fmt.Errorf("%w: %s", errTokenEnded, r.GetToken().GetStatus())
	}
	return r, err
}

// checkUnresolved adopts the calls of dead replicas and updates the metrics of the tenant's
// unresolved calls. They keep their values while the ledger does not answer.
func (g *Gateway) checkUnresolved(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unresolvedInterval)
	defer cancel()
	calls, err := g.listUnresolved(ctx, quotaKey{})
	if err != nil {
		return // checkHealth reports the cause
	}
	sum := &cretov1.UnresolvedCalls{Count: uint64(len(calls)), Held: map[string]uint64{}}
	for _, call := range calls { // the oldest is first
		sum.Held[call.GetCurrency()] += heldBy(call, kind.MoneyMeter(call.GetCurrency()))
		sum.OldestNs = cmp.Or(sum.OldestNs, call.GetReservedNs())
	}
	g.health.unresolved.Store(sum)
	g.telemetry.SetUnresolved(len(calls), sum.Held)
	g.accounting.Adopt(calls)
}

// monitor runs the background checks until ctx ends. The first of each is done when it returns.
func (g *Gateway) monitor(ctx context.Context) {
	every := func(interval time.Duration, check func(context.Context)) {
		check(ctx)
		g.background.Go(func() {
			for ctxtime.Sleep(ctx, interval) == nil {
				check(ctx)
			}
		})
	}
	every(healthInterval, g.checkCloudCredentials)
	every(healthInterval, g.checkHealth)
	if g.providers != nil {
		every(recordInterval, g.providers.recordAfterUpgrade)
	}
	if g.spares != nil {
		every(spares.CheckInterval, g.checkSpares)
	}
	if g.config.MetricsListen != "" || g.health.inNode {
		every(metricInterval, g.checkUnresolved)
	} else {
		every(unresolvedInterval, g.checkUnresolved)
	}
	g.telemetry.Gauge("creto_inference_ready", "1 if the gateway is ready to serve calls.", func() float64 {
		if g.health.cause() != nil {
			return 0
		}
		return 1
	})
	g.telemetry.Gauge("creto_inference_credential_failures", "Deployments whose last attempt to get cloud credentials failed.", func() float64 {
		return float64(g.health.credentials.Load().failing)
	})
	g.telemetry.Gauge("creto_inference_token_expiry_seconds", "Unix time at which the gateway's token expires.", func() float64 {
		return float64(g.health.tokenExpires.Load())
	})
}
