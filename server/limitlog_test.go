package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/admission"
	"github.com/creto-systems/creto/test/lane"
)

// setLimits commits an act of the admin about the cluster's tenant.
func (c *cluster) setLimits(admin *grpc.ClientConn, l ledger.TenantLimits) *cretov1.Result {
	c.t.Helper()
	return c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindTenantLimits, &ledger.TenantLimitsBody{Tenant: c.Tenant, Limits: l}))
}

// An admin raises and lowers a tenant's limits while it sends through a follower: the act is on the log before it holds, it holds on
// every node, and it does so after a restart and on a node that has taken over the state of another.
func TestTenantLimitsOnTheLog(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{edit: shortLog})
	admin := c.dial(c.Leader(), "", true)
	lead := c.Leader()
	slow := (lead + 1) % 3
	follower := 3 - lead - slow
	read := c.dial(lead, c.ReadToken, false)
	service, key := c.register(read, registry.Service)
	show := func(i int) *cretov1.GetTenantResponse {
		t.Helper()
		client := cretov1.NewIdentityServiceClient(c.dial(i, c.ReadToken, false))
		var r *cretov1.GetTenantResponse
		eventually(t, "a leader for a read", func() (ok bool) { // nodes stop and start here
			var err error
			r, err = client.GetTenant(t.Context(), &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
			if err != nil && status.Code(err) != codes.Unavailable {
				t.Fatal(err)
			}
			return err == nil
		})
		return r
	}
	if r := show(follower); r.GetLimitsSet() != nil || r.GetLimits().GetEventsPerSecond() != admission.DefaultEventsPerSecond {
		t.Errorf("nothing set: got %v", r)
	}
	// A node that sleeps through all acts, and gets the state.
	end := c.Servers()[slow].raft.State().LastIndex
	if err := c.StopNode(slow); err != nil {
		t.Fatal(err)
	}
	c.outrun(end)

	var in, refused atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan struct{})
	const senders = 3
	for range senders {
		client := cretov1.NewEventServiceClient(c.dial(follower, c.ReadToken, false))
		go func() {
			defer func() { ended <- struct{}{} }()
			for ctx.Err() == nil {
				_, err := client.Submit(ctx, &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))}})
				switch {
				case err == nil:
					in.Add(1)
				case status.Code(err) == codes.ResourceExhausted:
					refused.Add(1)
				case ctx.Err() == nil && status.Code(err) != codes.Unavailable:
					t.Errorf("submit: %v", err)
				}
			}
		}()
	}
	eventually(t, "events go in", func() bool { return in.Load() > 20 })
	if n := refused.Load(); n > 0 {
		t.Errorf("%d refused before any limit", n)
	}
	// Lowered: the leader lets in what the rate gives, whoever passes it on.
	const rate = 2
	act := c.setLimits(admin, ledger.TenantLimits{EventsPerSecond: rate, Burst: 1})
	start, before := time.Now(), in.Load()
	eventually(t, "the tenant is refused", func() bool { return refused.Load() > 20 })
	if got, most := in.Load()-before, rate*(time.Since(start).Seconds()+1)+senders+2; float64(got) > most {
		t.Errorf("lowered: got %d events in %v, want at most %.0f", got, time.Since(start), most)
	}
	// Raised: what was refused goes in at once.
	c.setLimits(admin, ledger.TenantLimits{EventsPerSecond: -1})
	eventually(t, "events go in again", func() bool { return in.Load() > before+200 })
	stop()
	for range senders {
		<-ended
	}

	// Calls under way, on a follower: a stream and a call are one too many.
	last := c.setLimits(admin, ledger.TenantLimits{EventsPerSecond: 1000, Calls: 1})
	if act.GetIndex() >= last.GetIndex() {
		t.Errorf("acts at %d and %d", act.GetIndex(), last.GetIndex())
	}
	events := cretov1.NewEventServiceClient(c.dial(follower, c.ReadToken, false))
	eventually(t, "the follower to have applied it", func() bool { return c.Servers()[follower].limiter.Limits(c.Tenant).Calls == 1 })
	sctx, cancel := context.WithCancel(t.Context())
	tail, err := events.TailEvents(sctx, &cretov1.TailEventsRequest{Tenant: c.Tenant[:], Filter: &cretov1.EventFilter{FromIndex: 1}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tail.Recv(); err != nil {
		t.Fatal(err)
	}
	if err := second(events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a second call: got %v, want exhausted", err)
	}
	cancel()
	eventually(t, "the call to have ended", func() bool {
		_, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:]})
		return err == nil
	})

	// After a restart, and from a state that was taken over.
	if err := c.startNode(context.WithoutCancel(t.Context()), slow, nil); err != nil {
		t.Fatal(err)
	}
	asleep := c.Servers()[slow]
	eventually(t, "the node to start again with the state of another", func() bool { return c.Servers()[slow] != asleep })
	if err := c.StopNode(follower); err != nil {
		t.Fatal(err)
	}
	if err := c.StartNode(context.WithoutCancel(t.Context()), follower); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		eventually(t, "a node to hold the limits", func() bool {
			l := c.Servers()[i].limiter.Limits(c.Tenant)
			return l.Calls == 1 && l.EventsPerSecond == 1000
		})
		if r := show(i); r.GetLimitsIndex() != last.GetIndex() || r.GetLimitsSet().GetCalls() != 1 || r.GetLimits().GetBytesPerSecond() != admission.DefaultBytesPerSecond {
			t.Errorf("node %d shows %v, want the act at %d", i, r, last.GetIndex())
		}
	}
}
