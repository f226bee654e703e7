package server

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// shortLog makes Raft logs that are cut soon.
func shortLog(_ int, c *datadir.Config, _ *Options) {
	c.RaftLog = datadir.RaftLogConfig{KeepBytes: 128 << 10, MaxBytes: 256 << 10, FileBytes: 64 << 10, Interval: 50 * time.Millisecond}
}

// status asks a node.
func (c *cluster) status(i int) *cretov1.StatusResponse {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	st, err := (&clusterService{s: c.Servers()[i]}).Status(ctx, &cretov1.StatusRequest{})
	for errors.Is(err, ledger.ErrClosed) && ctx.Err() == nil { // it begins again with the state that it was sent
		time.Sleep(20 * time.Millisecond)
		st, err = (&clusterService{s: c.Servers()[i]}).Status(ctx, &cretov1.StatusRequest{})
	}
	if err != nil {
		c.t.Fatalf("status of node %d: %v", i, err)
	}
	return st
}

// agree waits until node i has the state of another, confirmed by the quorum. Both go on sealing meanwhile, so index and hash are
// compared as one.
func (c *cluster) agree(i, other int) {
	c.t.Helper()
	eventually(c.t, "the node to have everything", func() bool {
		select {
		case <-c.running()[i].done:
			c.t.Fatal(c.running()[i].err)
		default:
		}
		got, want := c.status(i), c.status(other)
		return got.GetAppliedIndex() == want.GetAppliedIndex() && bytes.Equal(got.GetStateHash(), want.GetStateHash()) && !got.GetUnproven()
	})
}

// outrun writes until the leader's Raft log has lost what a node would need.
func (c *cluster) outrun(index uint64) {
	c.t.Helper()
	lead := c.Leader()
	if lead < 0 {
		c.t.Fatal("nobody leads")
	}
	cc := c.dial(lead, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	for round := 0; ; round++ {
		req := &cretov1.SubmitRequest{Tenant: c.Tenant[:]}
		for range 64 {
			req.Envelopes = append(req.Envelopes, c.sign(key, c.usage(service, 1)))
		}
		if _, err := cretov1.NewEventServiceClient(cc).Submit(c.t.Context(), req); err != nil {
			c.t.Fatal(err)
		}
		// Beyond what the library keeps in memory, too.
		if st := c.Servers()[lead].raft.State(); st.FirstIndex > index && st.LastIndex > index+300 {
			return
		}
		if round > 400 {
			c.t.Fatalf("the Raft log still begins at %d", c.Servers()[lead].raft.State().FirstIndex)
		}
	}
}

// A node that is too far behind for the Raft log takes over the state of another, starts again by itself, is confirmed and has
// everything.
func TestStateTransfer(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{edit: shortLog})
	slow := (c.Leader() + 1) % 3
	end := c.Servers()[slow].raft.State().LastIndex
	if err := c.StopNode(slow); err != nil {
		t.Fatal(err)
	}
	c.outrun(end)
	before := c.running()[slow]
	if err := c.startNode(context.WithoutCancel(t.Context()), slow, nil); err != nil {
		t.Fatal(err)
	}
	first := c.Servers()[slow]
	if before == c.running()[slow] {
		t.Fatal("it was not started")
	}
	eventually(t, "the node to start again with the state of another", func() bool { return c.Servers()[slow] != first })
	lead := c.Leader()
	c.agree(slow, lead)
	eventually(t, "an entry behind the state", func() bool { return c.status(slow).GetFirstIndex() != 0 })
	if st := c.status(slow); st.GetFirstIndex() <= end {
		t.Errorf("its Raft log begins at %d, want it behind %d", st.GetFirstIndex(), end)
	}
	// It takes part: with it and without another there is a quorum, also for what is published.
	other := 3 - slow - lead
	if err := c.StopNode(other); err != nil {
		t.Fatal(err)
	}
	cc := c.dial(lead, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	resp, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Servers()[lead].waitPublished(t.Context(), c.Tenant, resp.GetResults()[0].GetIndex()); err != nil {
		t.Errorf("publish with the node that took over state: %v", err)
	}
	if err := c.running()[slow].err; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// A node that has taken over state which no head of the quorum has confirmed gives it to nobody, by no way.
func TestUnconfirmedStateIsGivenToNobody(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	s, admin := c.Servers()[0], c.dial(0, "", true)
	for _, unproven := range []bool{true, false} {
		s.unproven.Store(unproven)
		if err := backUp(t.Context(), admin); unproven != (status.Code(err) == codes.Unavailable) || !unproven && err != nil {
			t.Errorf("backup, unconfirmed %t: got %v", unproven, err)
		}
	}
}

var errEnded = errors.New("the process ends here")

// Fault 13: state travels while writes go on, and the taking node ends at every stage of it. Nothing acknowledged is lost, and it ends
// up with what the others have.
func TestFault13TransferUnderWrites(t *testing.T) {
	lane.Volume(t)
	var mu sync.Mutex
	left := []string{
		"manifest", "chunk", "file", "files", "assembled", "verified", "log", "decided", "away state", "in state", "away raft", "in raft", "taken", "done",
	}
	var slow atomic.Int64
	slow.Store(-1)
	c := startDev(t, DevConfig{edit: func(i int, cfg *datadir.Config, o *Options) {
		cfg.RaftLog = datadir.RaftLogConfig{KeepBytes: 256 << 10, MaxBytes: 32 << 20, FileBytes: 64 << 10, Interval: 50 * time.Millisecond, KeepFor: time.Millisecond}
		o.transferStage = func(stage string) error {
			mu.Lock()
			defer mu.Unlock()
			if int64(i) == slow.Load() && len(left) > 0 && stage == left[0] {
				left = left[1:]
				return errEnded
			}
			return nil
		}
	}})
	lead := c.Leader()
	i := (lead + 1) % 3
	end := c.Servers()[i].raft.State().LastIndex
	if err := c.StopNode(i); err != nil {
		t.Fatal(err)
	}
	c.outrun(end)
	slow.Store(int64(i))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cc := c.dial(lead, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	var acked, last atomic.Uint64
	wrote := make(chan error, 1)
	go func() {
		for ctx.Err() == nil {
			r, err := cretov1.NewEventServiceClient(cc).Submit(context.WithoutCancel(ctx), &cretov1.SubmitRequest{
				Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))}})
			if err != nil {
				wrote <- err
				return
			}
			acked.Add(1)
			time.Sleep(5 * time.Millisecond) // fast enough to go on meanwhile, slow enough for a log this short
			last.Store(r.GetResults()[0].GetIndex())
		}
		wrote <- nil
	}()
	starts := 0
	ending := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(left) == 0
	}
	deadline := time.Now().Add(90 * time.Second)
	for !ending() {
		if time.Now().After(deadline) {
			t.Fatalf("stages %v were not reached", left)
		}
		n := c.running()[i]
		select {
		case <-n.done:
			if n.err != nil && starts > 0 && !errors.Is(n.err, errEnded) {
				t.Fatal(n.err)
			}
			starts++
			if err := c.startNode(context.WithoutCancel(t.Context()), i, nil); err != nil && !errors.Is(err, errEnded) {
				t.Fatal(err)
			}
		case <-time.After(20 * time.Millisecond):
		}
	}
	if n := c.running()[i]; starts > 0 {
		select {
		case <-n.done:
			if err := c.startNode(context.WithoutCancel(t.Context()), i, nil); err != nil {
				t.Fatal(err)
			}
		default:
		}
	}
	cancel()
	if err := <-wrote; err != nil {
		t.Fatal(err)
	}
	c.agree(i, lead)
	t.Logf("%d events acknowledged meanwhile, the last is leaf %d; the node was started %d times", acked.Load(), last.Load(), starts)
}

// State is not confirmed by the node that it came from, as long as there are others.
func TestGiverDoesNotConfirm(t *testing.T) {
	a, b, c := &voterPeer{id: nhi.ID{1}}, &voterPeer{id: nhi.ID{2}}, &voterPeer{id: nhi.ID{3}}
	for _, tt := range []struct{ peers, want []publish.Peer }{
		{[]publish.Peer{a, b, c}, []publish.Peer{b, c}},
		{[]publish.Peer{b, c}, []publish.Peer{b, c}},
		{[]publish.Peer{a}, []publish.Peer{a}},
	} {
		if got := withoutGiver(tt.peers, a.id); !slices.Equal(got, tt.want) {
			t.Errorf("of %d peers: got %d that confirm, want %d", len(tt.peers), len(got), len(tt.want))
		}
	}
}
