package server

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// makeTenant makes another tenant and returns its authority's key and a client with its read token.
func (c *cluster) makeTenant(admin *grpc.ClientConn, token string) (tenant, authority nhi.ID, key *nhi.PrivateKey, cc *grpc.ClientConn) {
	c.t.Helper()
	tenant = must(nhi.NewID(rand.Reader))
	reg, key := c.registration(tenant, registry.Authority)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindTenantCreate, &ledger.TenantCreateBody{
		Tenant: tenant, Authority: reg.ID, Suite: reg.Suite, Public: reg.Public, Possession: reg.Possession, Zone: "UTC", ReadToken: digestOf(token),
	}))
	cc = c.dial(0, token, false)
	c.submit(cc, key, c.event(tenant, reg.ID, registry.KindRegister, reg))
	return tenant, reg.ID, key, cc
}

// A tenant that floods every node is held to its rate, with a typed refusal that says when to come again; a tenant beside it gets
// every event in. The rate is that of the tenant, not of a node: it counts where all events pass, on the leader.
func TestTenantCannotStarveAnother(t *testing.T) {
	lane.Volume(t)
	const rate = 5 // low enough for a busy machine to exceed
	var limits datadir.TenantLimits
	c := startDev(t, DevConfig{Nodes: 3, configure: func(_ int, cfg *datadir.Config) {
		cfg.Limits.Tenant = datadir.TenantLimits{EventsPerSecond: rate}
		limits = cfg.Limits.Tenant
	}})
	tenant, authority, authorityKey, quiet := c.makeTenant(c.dial(0, "", true), "creto-read-quiet")
	service, key := c.register(c.dial(0, c.ReadToken, false), registry.Service)
	var admitted, refused atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan struct{})
	start := time.Now()
	const floods = 6
	for i := range floods {
		client := cretov1.NewEventServiceClient(c.dial(i%3, c.ReadToken, false))
		go func() {
			defer func() { ended <- struct{}{} }()
			for ctx.Err() == nil {
				_, err := client.Submit(ctx, &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))}})
				switch {
				case err == nil:
					admitted.Add(1)
				case status.Code(err) == codes.ResourceExhausted:
					refused.Add(1)
					delay := time.Duration(0)
					for _, d := range status.Convert(err).Details() {
						if r, ok := d.(*errdetails.RetryInfo); ok {
							delay = r.GetRetryDelay().AsDuration()
						}
					}
					if delay <= 0 {
						t.Errorf("refusal without a delay: %v", err)
					}
				case ctx.Err() == nil:
					t.Errorf("flood: %v", err)
				}
			}
		}()
	}
	eventually(t, "the loud tenant is refused", func() bool { return refused.Load() > 20 })
	// The quiet one sends within its own rate.
	for range rate {
		e := c.event(tenant, authority, ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: digestOf(rand.Text())})
		resp, err := cretov1.NewEventServiceClient(quiet).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: []*cretov1.Envelope{c.sign(authorityKey, e)}})
		if err != nil || resp.GetResults()[0].GetOutcome() != "accepted" {
			t.Fatalf("the quiet tenant's event: got %v, %v", resp, err)
		}
	}
	stop()
	for range floods {
		<-ended
	}
	took := time.Since(start)
	// A burst, the rate over the time, and as much again if another node has begun to lead.
	if most := 2 * (2*rate + rate*(took.Seconds()+1)); float64(admitted.Load()) > most {
		t.Errorf("got %d events of the loud tenant in %v, want at most %.0f", admitted.Load(), took, most)
	}
	t.Logf("loud tenant: %d events in and %d refused in %v at %d/s", admitted.Load(), refused.Load(), took, limits.EventsPerSecond)
}
