package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/audit"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestAuditLagLimit stalls the followers' audits while the leader's goes on. Every node then refuses
// new writes but accepts a suspension, until the only running follower has caught up.
func TestAuditLagLimit(t *testing.T) {
	lane.Integration(t)
	var stalled, waiting [3]atomic.Bool
	c := startDev(t, DevConfig{edit: func(i int, cfg *datadir.Config, o *Options) {
		cfg.Limits.AuditLag = time.Minute
		o.editAudit = func(a *audit.Config) {
			paused := a.Paused
			a.Paused = func() bool {
				waiting[i].Store(stalled[i].Load())
				return waiting[i].Load() || paused()
			}
		}
	}})
	servers, leader := c.Servers(), c.Leader()
	follower, dead := (leader+1)%3, (leader+2)%3
	cc := c.dial(leader, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	other, _ := c.register(cc, registry.Service)
	write := func(node int) error {
		_, err := cretov1.NewEventServiceClient(c.dial(node, c.ReadToken, false)).Submit(t.Context(), c.signed(service, key, 1))
		return err
	}

	stalled[follower].Store(true)
	stalled[dead].Store(true)
	// A step that is under way could still audit the next epoch.
	eventually(t, "the followers' audits wait", func() bool { return waiting[follower].Load() && waiting[dead].Load() })
	sealed := servers[leader].published.Sealed().Size
	c.submit(cc, key, c.usage(service, 1))
	eventually(t, "the leader audits a newer epoch", func() bool { return servers[leader].audit.Status().To > sealed })
	c.Clock.Advance(2 * time.Minute)
	for i, s := range servers {
		eventually(t, "the node sees the lag", s.auditBehind.Load)
		if err := write(i); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "limits.audit_lag") {
			t.Errorf("usage on node %d: got %v, want pushback that names limits.audit_lag", i, err)
		}
	}
	c.submit(c.dial(follower, c.ReadToken, false), c.AuthorityKey,
		c.event(c.Tenant, c.Authority, registry.KindSuspend, &registry.StatusBody{ID: other, Reason: "test"}))

	for _, kind := range append([]string{meterkind.Settle, meterkind.CallSettle, meterkind.CallProgress, approval.Report, approval.Stop}, endingKinds...) {
		if _, known := servers[leader].ledger.Kind(kind); !known || !(auditLimit{servers[leader]}).endsWork(kind) {
			t.Errorf("%s: got an unknown or refused kind, want it exempt", kind)
		}
	}
	if (auditLimit{servers[leader]}).endsWork(meterkind.CallReserve) {
		t.Errorf("%s: got it exempt, want it refused", meterkind.CallReserve)
	}

	c.stopNodes(dead)
	stalled[follower].Store(false)
	eventually(t, "writes resume with one follower", func() bool { return write(follower) == nil })
}
