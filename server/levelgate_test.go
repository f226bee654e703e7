package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// oldRelease configures a one-node cluster that serves clients at an earlier level, until upgrade.
type oldRelease struct{ level uint32 }

func (r *oldRelease) config() DevConfig {
	return DevConfig{Nodes: 1, edit: func(_ int, _ *datadir.Config, o *Options) { o.Level, o.serveEveryLevel = r.level, r.level != 0 }}
}

// upgrade restarts the node as the current release, at the level that it had.
func (r *oldRelease) upgrade(c *cluster) {
	c.t.Helper()
	if err := c.StopNode(0); err != nil {
		c.t.Fatal(err)
	}
	r.level = 0
	if err := c.StartNode(c.t.Context(), 0); err != nil {
		c.t.Fatal(err)
	}
}

func (r *oldRelease) upgradeAndFinalize(c *cluster) {
	c.t.Helper()
	r.upgrade(c)
	if err := c.finalize(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

func TestNodeServesOnlyOperatorsUntilFinalized(t *testing.T) {
	lane.Integration(t)
	old := &oldRelease{level.V7}
	c := startDev(t, old.config())
	old.upgrade(c)
	s, admin, reader := c.Servers()[0], c.dial(0, "", true), c.dial(0, c.ReadToken, false)
	get := func(url string) (int, string) {
		resp := must(http.Get(url))
		defer resp.Body.Close()
		return resp.StatusCode, string(must(io.ReadAll(resp.Body)))
	}
	health := func() healthpb.HealthCheckResponse_ServingStatus {
		return must(healthpb.NewHealthClient(admin).Check(t.Context(), &healthpb.HealthCheckRequest{})).GetStatus()
	}

	refused := 0
	for method, rule := range methods {
		if rule.on == onCluster || servedAtEveryLevel(method) {
			continue
		}
		err := callAny(t, reader, method, c.Tenant)
		switch status.Code(err) {
		case codes.PermissionDenied: // the caller is checked first
		case codes.Unavailable:
			if refused++; !strings.Contains(err.Error(), "feature level 7") {
				t.Errorf("%s: got %v, want it to name the level", method, err)
			}
		default:
			t.Errorf("%s: got %v, want Unavailable", method, err)
		}
	}
	if refused < 100 {
		t.Errorf("got %d refused methods, want at least 100", refused)
	}
	for _, url := range []string{s.APIURL() + "/v1/events", s.ConsoleURL(), s.APIURL() + "/hooks/slack/a/b", "http://" + s.MetricsAddr() + "/readyz"} {
		if code, body := get(url); code != http.StatusServiceUnavailable || !strings.Contains(body, "creto cluster finalize") {
			t.Errorf("%s: got %d %q, want 503 and the command that helps", url, code, body)
		}
	}
	if got := health(); got != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("got the health %v, want NOT_SERVING", got)
	}
	if st := must(cretov1.NewClusterServiceClient(admin).Status(t.Context(), &cretov1.StatusRequest{})); st.GetActiveLevel() != level.V7 {
		t.Errorf("got level %d, want 7", st.GetActiveLevel())
	}
	if err := backUp(t.Context(), admin); err != nil {
		t.Errorf("backup: %v", err)
	}

	order := c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.MinServed}))
	must(cretov1.NewMaintenanceServiceClient(admin).Finalize(t.Context(), &cretov1.FinalizeRequest{Envelope: order}))
	if _, err := cretov1.NewEventServiceClient(reader).ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: c.Tenant[:]}); err != nil {
		t.Errorf("list events after finalizing: %v", err)
	}
	eventually(t, "a ready node", func() bool {
		code, _ := get("http://" + s.MetricsAddr() + "/readyz")
		return code == http.StatusOK && health() == healthpb.HealthCheckResponse_SERVING
	})
}

func TestRequestWaitsForANodeThatReplaysEarlierLevels(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.V7})
	attempts := 0
	g := &levelGate{log: f.Log, barrier: func(context.Context) error {
		if attempts++; attempts == 1 {
			return errors.New("no leader")
		}
		order := f.Sign(f.SystemEvent(f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.MinServed}))
		f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.MinServed, Order: order})
		return nil
	}}
	if err := errors.Join(g.admit(t.Context()), g.admit(t.Context())); err != nil || attempts != 2 {
		t.Errorf("got %v after %d barriers, want both requests served after 2", err, attempts)
	}
}

func TestDevFinalizesAnOldDirectory(t *testing.T) {
	lane.Integration(t)
	cfg := (&oldRelease{level.V1}).config()
	cfg.Nodes = 3
	first := startDev(t, cfg)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	c := startDev(t, DevConfig{Dir: first.Dir})
	for i, s := range c.Servers() {
		if got := must(s.levelGate.active()); got != level.MinServed {
			t.Errorf("node %d: got level %d, want %d", i, got, level.MinServed)
		}
	}
}
