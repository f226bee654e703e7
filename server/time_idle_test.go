package server

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// An idle cluster lets its committed certificate expire. Events and reads do not notice.
func TestIdleClusterKeepsTime(t *testing.T) {
	lane.Integration(t)
	c, _ := startClocks(t)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	// idle returns the leader and its status once the committed certificate has expired.
	idle := func() (leader int, status *cretov1.TimeStatus) {
		eventually(t, "an expired certificate", func() bool {
			if leader = c.Leader(); leader < 0 {
				return false
			}
			status = c.timeStatus(leader)
			return status.GetCertificate() > 0 && status.GetCeilingNs() < time.Now().UnixNano()
		})
		return leader, status
	}
	wantGoodEvent := func(when string, expired *cretov1.TimeStatus) {
		if r := c.submit(cc, key, c.usage(service, 1)); r.GetTimeQuality() != "GOOD" || r.GetTimeNs() <= expired.GetCeilingNs() {
			t.Errorf("%s: got %s at %d, want GOOD after %d", when, r.GetTimeQuality(), r.GetTimeNs(), expired.GetCeilingNs())
		}
	}

	_, expired := idle()
	wantGoodEvent("first event", expired)

	leader, expired := idle()
	follower := cretov1.NewEventServiceClient(c.dial((leader+1)%3, c.ReadToken, false))
	got, err := follower.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:]})
	if read := got.GetRead(); err != nil || read.GetTimeQuality() != "GOOD" || read.GetTimeNs() <= expired.GetTakenNs() {
		t.Errorf("first read: got %v, %v, want GOOD after %d", read, err, expired.GetTakenNs())
	}

	leader, expired = idle()
	if err := c.Servers()[leader].raft.TransferLeadership(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantGoodEvent("first event of a new leader", expired)
}
