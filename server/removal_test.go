package server

import (
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// Of two removals at once, through the leader and through another node, or both through the leader, at most as many are made as the least
// quorum allows. There is no way around that.
func TestTwoRemovalsKeepTheLeastQuorum(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 5, configure: func(_ int, cfg *datadir.Config) { cfg.Membership.MinQuorum = 4 }})
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	lead := c.Leader()
	var others []int
	for i := range 5 {
		if i != lead {
			others = append(others, i)
		}
	}
	eventually(t, "all healthy", func() bool {
		n := 0
		for _, m := range c.Servers()[lead].look() {
			if m.healthy {
				n++
			}
		}
		return n == 5
	})
	remove := func(through, victim int) error {
		_, err := cretov1.NewClusterServiceClient(c.dial(through, "", true)).ChangeMember(t.Context(), &cretov1.ChangeMemberRequest{
			Envelope: c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberRemove, Node: c.Servers()[victim].ID()})),
		})
		return err
	}
	if err := remove(others[2], others[0]); status.Code(err) != codes.Unavailable {
		t.Errorf("through a node that does not lead: got %v, want unavailable", err)
	}
	for _, through := range []int{lead, others[0]} {
		_, err := cretov1.NewEventServiceClient(c.dial(through, "", true)).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: make([]byte, 16), Envelopes: []*cretov1.Envelope{
			c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberRemove, Node: c.Servers()[others[3]].ID()}))}})
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("submitted like any event, where nobody looks whether the voter can be spared: got %v, want invalid", err)
		}
	}
	var wg sync.WaitGroup
	errs := make([]error, 2)
	for k := range errs {
		wg.Go(func() { errs[k] = remove(lead, others[k]) })
	}
	wg.Wait()
	made := 0
	for _, err := range errs {
		switch status.Code(err) {
		case codes.OK:
			made++
		case codes.AlreadyExists: // 3 voters would remain
		default:
			t.Errorf("got %v, want it made or refused as a conflict", err)
		}
	}
	if made != 1 {
		t.Errorf("got %d removals, want 1", made)
	}
	if got := voters(c.Servers()[lead].raft.State().Servers); got != 4 {
		t.Errorf("got %d voters, want 4", got)
	}
}

// A voter that the log has taken out does not count, though the Raft configuration still has it.
func TestSparesCountsByTheLog(t *testing.T) {
	a, b, d := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	var servers []consensus.Server
	for _, id := range []nhi.ID{a, b, d, {4}} {
		servers = append(servers, consensus.Server{ID: id.String(), Voter: true})
	}
	got := staying(servers, []ledger.Member{{ID: a, State: ledger.MemberVoter}, {ID: b, State: ledger.MemberRegistered}, {ID: d, State: ledger.MemberRemoved}})
	if len(got) != 2 || got[0].ID != a.String() || got[1].ID != (nhi.ID{4}).String() || len(servers) != 4 {
		t.Errorf("got %v, want the first and the last", got)
	}
	if err := spared(got, a.String(), nil, 2); err == nil {
		t.Error("got no error, want a refusal: 1 voter would remain")
	}
}
