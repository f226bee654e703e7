package server

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func TestSetClockOnAllNodes(t *testing.T) {
	lane.Integration(t)
	// Each node makes its own clock, as separate processes do.
	c := startDev(t, DevConfig{edit: func(_ int, _ *datadir.Config, o *Options) { o.Clock = nil }})
	const week = 168 * time.Hour
	set := func(node int, req *cretov1.SetClockRequest) error {
		req.AllNodes = true
		return second(cretov1.NewClusterServiceClient(c.dial(node, "", true)).SetClock(t.Context(), req))
	}
	wantAhead := func(want time.Duration) {
		t.Helper()
		for i, s := range c.Servers() {
			if got := time.Until(s.clock.Now()).Round(time.Hour); got != want {
				t.Fatalf("node %d: got a clock %v ahead, want %v", i, got, want)
			}
		}
		c.register(c.dial(c.Leader(), c.ReadToken, false), registry.Service) // writes still work
	}

	c.wantCode("advance", set(c.Leader(), &cretov1.SetClockRequest{AdvanceNs: int64(week)}), codes.OK)
	wantAhead(week)

	follower := (c.Leader() + 1) % 3
	c.stopNodes(follower)
	err := set(c.Leader(), &cretov1.SetClockRequest{AdvanceNs: int64(week)})
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), c.Servers()[follower].ID().String()) {
		t.Errorf("with a node down: got %v, want a refusal that names it", err)
	}
	wantAhead(week)

	c.launchNodes(follower) // with the system time
	c.awaitCaughtUp(follower)
	c.wantCode("after a restart", set(follower, &cretov1.SetClockRequest{AdvanceNs: int64(week), Freeze: true}), codes.OK)
	wantAhead(2 * week)
	for i, s := range c.Servers() {
		if got, want := s.now(), c.Servers()[0].now(); got != want {
			t.Errorf("node %d: frozen at %d, want %d", i, got, want)
		}
	}
	c.wantCode("thaw", set(follower, &cretov1.SetClockRequest{Thaw: true}), codes.OK)
	for _, s := range c.Servers() {
		before := s.now()
		eventually(t, "the clock runs", func() bool { return s.now() > before })
	}
}

func TestSyncClockRequiresTestLedger(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1, production: true})
	peer := c.dialPrincipal(spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleNode, c.Servers()[0].ID()))
	req := &cretov1.SyncClockRequest{Setting: &cretov1.ClockSetting{OffsetNs: int64(time.Hour)}}
	c.wantCode("sync", second(cretov1.NewTestClockServiceClient(peer).SyncClock(t.Context(), req)), codes.PermissionDenied)
}
