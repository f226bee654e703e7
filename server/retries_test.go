package server

import (
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// A thousand concurrent submissions of one event, through all nodes and over a change of the leader, are one leaf: each that is
// answered gets the same index and leaf hash, the amount counts once, and another intent under the same id is refused with evidence.
func TestTlog23ConcurrentRetriesAreOneLeaf(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{})
	var conns []*grpc.ClientConn
	for i := range c.Servers() {
		conns = append(conns, c.dial(i, c.ReadToken, false))
	}
	service, key := c.register(conns[0], registry.Service)
	e := c.usage(service, 7)
	req := &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, e)}}

	const clients, each = 50, 20
	var mu sync.Mutex
	leaves := make(map[string]uint64) // by leaf hash, index
	answered, sequenced := 0, 0
	var all sync.WaitGroup
	for k := range clients {
		all.Go(func() {
			for n := range each {
				var resp *cretov1.SubmitResponse
				// No leader for a moment, or pushed back: a client sends again, and counts what it was answered.
				err := poll(t.Context(), func() bool {
					var err error
					resp, err = cretov1.NewEventServiceClient(conns[(k+n)%len(conns)]).Submit(t.Context(), req)
					return err == nil
				})
				if err != nil {
					return
				}
				r := resp.GetResults()[0]
				mu.Lock()
				answered++
				leaves[string(r.GetLeafHash())] = r.GetIndex()
				if r.GetState() == cretov1.Result_STATE_SEQUENCED {
					sequenced++
				}
				mu.Unlock()
			}
		})
	}
	all.Go(func() {
		if i := c.Leader(); i >= 0 {
			_, _ = cretov1.NewClusterServiceClient(c.dial(i, "", true)).TransferLeadership(t.Context(), &cretov1.TransferLeadershipRequest{})
		}
	})
	all.Wait()
	if len(leaves) != 1 || sequenced > 1 || answered != clients*each {
		t.Errorf("got %d leaves, %d sequenced, %d answers of %d, want one leaf, sequenced at most once, and all answered", len(leaves), sequenced, answered, clients*each)
	}
	last := c.submit(conns[0], key, e) // whoever asks again gets the same answer
	for _, index := range leaves {
		if last.GetIndex() != index {
			t.Errorf("got index %d afterwards, want %d", last.GetIndex(), index)
		}
	}
	q, err := cretov1.NewMeterServiceClient(conns[1]).QueryUsage(t.Context(), &cretov1.QueryUsageRequest{Tenant: c.Tenant[:], Meter: "tokens", FromTimeNs: 1, ToTimeNs: 1 << 62})
	if err != nil || len(q.GetRows()) != 1 || q.GetRows()[0].GetSum() != 7 {
		t.Errorf("usage: got %v, %v, want 7 once", q.GetRows(), err)
	}
	other := c.usage(service, 8)
	other.ID = e.ID
	resp, err := cretov1.NewEventServiceClient(conns[2]).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, other)}})
	if err != nil || resp.GetResults()[0].GetState() != cretov1.Result_STATE_CONFLICT {
		t.Errorf("another intent under the same id: got %v, %v, want a conflict", resp, err)
	}
}
