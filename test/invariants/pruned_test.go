package invariants

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// keeper acts in a development cluster and keeps what was promised.
type keeper struct {
	t      *testing.T
	d      *server.Dev
	client *creto.Client

	mu   sync.Mutex
	acks []Ack // guarded by mu
}

func (k *keeper) as(id nhi.ID, key nhi.Signer, tenant nhi.ID) *creto.Agent {
	k.t.Helper()
	a, err := creto.NewAgent(creto.AgentConfig{Client: k.client, Signer: key, ID: id, Tenant: tenant, Account: tenant, LedgerID: k.d.LedgerID,
		Observe: func(payload []byte, r *creto.Result) {
			ev, err := nhi.DecodeEvent(payload)
			if err != nil {
				k.t.Error(err)
				return
			}
			if r.State != creto.StateSequenced && r.State != creto.StateDuplicate {
				return
			}
			k.mu.Lock()
			defer k.mu.Unlock()
			k.acks = append(k.acks, Ack{Tenant: tenant, Signer: id, ID: ev.ID, Index: r.Index, LeafHash: r.LeafHash, Outcome: r.Outcome})
		}})
	if err != nil {
		k.t.Fatal(err)
	}
	return a
}

func (k *keeper) do(a *creto.Agent, kind string, body interface{ Encode() ([]byte, error) }, opts ...creto.EventOption) *creto.Result {
	k.t.Helper()
	raw, err := body.Encode()
	if err != nil {
		k.t.Fatal(err)
	}
	r, err := a.Do(k.t.Context(), kind, raw, opts...)
	if err != nil {
		k.t.Fatalf("%s: %v", kind, err)
	}
	return r
}

// until waits for something that the cluster does by itself.
func (k *keeper) until(what string, ok func(ctx context.Context) bool) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), 2*time.Minute)
	defer cancel()
	for !ok(ctx) {
		select {
		case <-ctx.Done():
			k.t.Fatalf("%s: not within two minutes", what)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// restart stops a node and starts it again.
func (k *keeper) restart(i int) {
	k.t.Helper()
	if err := k.d.StopNode(i); err != nil {
		k.t.Fatal(err)
	}
	if err := k.d.StartNode(context.WithoutCancel(k.t.Context()), i); err != nil {
		k.t.Fatal(err)
	}
}

// Leaves are pruned, held and erased while events go on and every node is stopped and started, the leader first: what is left holds
// against everything that was promised, on every node, and a replay of the Raft log comes to the same rows.
func TestPrunedLogsUnderFaults(t *testing.T) {
	lane.Volume(t)
	dir := t.TempDir()
	d, err := server.StartDev(context.WithoutCancel(t.Context()), server.DevConfig{Dir: dir, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	closed := false
	defer func() {
		if !closed {
			_ = d.Close()
		}
	}()
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	k := &keeper{t: t, d: d}
	if k.client, err = creto.Dial(t.Context(), creto.Options{Addrs: addrs, CA: d.AdminSVID.Bundle, Token: d.ReadToken}); err != nil {
		t.Fatal(err)
	}
	defer k.client.Close()
	operator, err := creto.Dial(t.Context(), creto.Options{Addrs: addrs, CA: d.AdminSVID.Bundle, Cert: d.AdminSVID.Cert, Key: d.AdminSVID.Key})
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close()
	authority := k.as(d.Authority, d.AuthorityKey, d.Tenant)
	admin, err := creto.NewAgent(creto.AgentConfig{Client: operator, Signer: d.AdminKey, ID: d.Admin, LedgerID: d.LedgerID})
	if err != nil {
		t.Fatal(err)
	}
	key, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	reg, err := registry.NewRegistration(key, d.LedgerID, d.Tenant, id, registry.Service)
	if err != nil {
		t.Fatal(err)
	}
	k.do(authority, registry.KindRegister, reg, creto.WithAddendum([]byte("what it is called")))
	service := k.as(id, key, d.Tenant)
	use := func(ctx context.Context) error {
		b, err := (&kind.UsageBody{Quantities: []verify.Quantity{{Meter: "tok", N: 1}}}).Encode()
		if err != nil {
			return err
		}
		_, err = service.Do(ctx, kind.Usage, b, creto.WithAddendum([]byte("what was asked")))
		return err
	}
	k.do(admin, ledger.KindRetentionTerms, &ledger.TermsBody{Floors: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}}, LogDays: 3, BackupDays: 14})
	k.do(authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}}})
	const old = 300
	for range old {
		if err := use(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	hold := &ledger.HoldBody{ID: nhi.ID{9}, Reason: "case 17"}
	k.do(authority, ledger.KindHoldSet, hold)
	d.Clock.Advance(3*24*time.Hour + 2*time.Hour)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var group sync.WaitGroup
	for range 2 {
		group.Go(func() {
			for ctx.Err() == nil {
				if err := use(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("usage: %v", err)
					return
				}
			}
		})
	}
	gone := func(ctx context.Context) uint64 {
		r, err := cretov1.NewRetentionServiceClient(k.client).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: d.Tenant[:]})
		if err != nil {
			return 0
		}
		return r.GetClasses()[0].GetPruned()
	}
	k.restart(0)
	if n := gone(t.Context()); n != 0 {
		t.Errorf("%d leaves were pruned under a hold", n)
	}
	k.do(authority, ledger.KindHoldRelease, &ledger.HoldBody{ID: hold.ID})
	k.restart(max(d.Leader(), 0))
	k.until("what is old to be pruned", func(ctx context.Context) bool { return gone(ctx) >= old })
	act := k.do(authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: id})
	k.restart(max(d.Leader(), 0))
	k.until("the erasure to have gone through the log", func(ctx context.Context) bool {
		r, err := cretov1.NewRetentionServiceClient(k.client).GetErasure(ctx, &cretov1.GetErasureRequest{Tenant: d.Tenant[:], Index: act.Index})
		return err == nil && r.GetErasure().GetDone()
	})
	stop()
	group.Wait()
	// Each node has what was acknowledged before it is stopped.
	for _, a := range addrs {
		one, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{a}, CA: d.AdminSVID.Bundle, Token: d.ReadToken})
		if err != nil {
			t.Fatal(err)
		}
		k.until("a node to have everything", func(ctx context.Context) bool {
			_, err := cretov1.NewIdentityServiceClient(one).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: d.Tenant[:]})
			return err == nil
		})
		if err := one.Close(); err != nil {
			t.Error(err)
		}
	}
	closed = true
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	replayed, err := CheckRaftLog(filepath.Join(dir, "node1"), filepath.Join(t.TempDir(), "state"), 7)
	if err != nil {
		t.Errorf("replay: %v", err)
	}
	t.Logf("replayed: %s", replayed)
	var replicas []Replica
	for i := 1; i <= 3; i++ {
		s, err := Open(fmt.Sprintf("node %d", i), filepath.Join(dir, fmt.Sprintf("node%d", i)))
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}()
		replicas = append(replicas, s.Replica)
	}
	r, err := Check(replicas, Promised{Acks: k.acks})
	if err != nil {
		t.Error(err)
	}
	t.Logf("checked: %s", r)
	if r.Pruned < 3*old || r.AcksPruned < 3*old || r.Acks <= r.AcksPruned || r.Signatures == 0 || r.Epochs == 0 {
		t.Errorf("nothing was checked: %s", r)
	}
	// What is not as it was promised is found.
	bad := append([]Ack(nil), k.acks...)
	for i := range bad {
		bad[i].LeafHash[0] ^= 1
	}
	if _, err := Check(replicas[:1], Promised{Acks: bad}); err == nil {
		t.Error("receipts with other hashes were borne out")
	}
}

// A checker of pruning that has no teeth would pass over a leaf that went without an act, and an act without leaves.
func TestPrunedLeavesNeedAnAct(t *testing.T) {
	lane.Volume(t)
	payload := func(b ledger.PrunedBody) []byte { return canon.MustMarshal(b) }
	for name, tt := range map[string]struct {
		gone []uint64
		act  ledger.PrunedBody
		ok   bool
	}{
		"as said":        {[]uint64{1, 2}, ledger.PrunedBody{Class: ledger.RetainUsage, From: 0, To: 3, Pruned: 2}, true},
		"one too many":   {[]uint64{1, 2}, ledger.PrunedBody{Class: ledger.RetainUsage, From: 0, To: 3, Pruned: 1}, false},
		"one too few":    {[]uint64{1}, ledger.PrunedBody{Class: ledger.RetainUsage, From: 0, To: 3, Pruned: 2}, false},
		"beyond the act": {[]uint64{1, 4}, ledger.PrunedBody{Class: ledger.RetainUsage, From: 0, To: 3, Pruned: 2}, false},
	} {
		g := newGone(1)
		for _, i := range tt.gone {
			g.hashes[i] = nhi.Digest{byte(i)}
		}
		if err := g.act(9, payload(tt.act)); err != nil {
			t.Fatal(err)
		}
		if err := g.check(); (err == nil) != tt.ok {
			t.Errorf("%s: got %v, want it to hold: %t", name, err, tt.ok)
		}
	}
	g := newGone(1)
	if err := g.act(2, payload(ledger.PrunedBody{From: 0, To: 3, Pruned: 1})); err == nil {
		t.Error("an act that prunes what comes after it holds")
	}
}
