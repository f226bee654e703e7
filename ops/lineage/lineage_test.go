package lineage

import (
	"crypto/ed25519"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func derive(f *ledgertest.Fixture, id nhi.Digest) (*verify.Trust, error) {
	snap := f.Read()
	defer snap.Close()
	return Trust(snap, id)
}

func wantSigner(t *testing.T, f *ledgertest.Fixture, node nhi.ID, key *nhi.PrivateKey, want bool) {
	t.Helper()
	trust, err := derive(f, f.LedgerID)
	if err != nil {
		t.Fatal(err)
	}
	if got := slices.Contains(trust.Receipts, verify.TrustReceiptKey{Node: node, Key: key.Public().ID()}); got != want {
		t.Errorf("node %s can sign a backup: got %t, want %t", node, got, want)
	}
}

// addVoter returns the events that make a node a voter.
func addVoter(f *ledgertest.Fixture, n *ledgertest.Identity) []ledgertest.Signed {
	r := f.Registration(nhi.ID{}, n)
	pq := slices.Clone(f.NodePQ.Public())
	pq[0]++
	return []ledgertest.Signed{
		f.SystemEvent(f.Admin, ledger.KindNodeAdd, &ledger.NodeAddBody{
			ID: n.ID, Role: registry.RoleVoter, Suite: r.Suite, Public: r.Public, Possession: r.Possession,
			Ed: ed25519.NewKeyFromSeed(ledgertest.Seed("ed")[:32]).Public().(ed25519.PublicKey), PQ: pq,
		}),
		f.SystemEvent(f.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberAdd, Node: n.ID, Address: "127.0.0.1:1"}),
		f.SystemEvent(f.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberPromote, Node: n.ID}),
	}
}

func rotation(t *testing.T, f *ledgertest.Fixture, who *ledgertest.Identity, name string) (ledgertest.Signed, *nhi.PrivateKey) {
	next := &ledgertest.Identity{ID: who.ID, Type: who.Type, Key: ledgertest.NewIdentity(t, name, who.Type).Key}
	r := f.Registration(nhi.ID{}, next)
	return f.SystemEvent(who, registry.KindRotate, &registry.RotateBody{ID: who.ID, Suite: r.Suite, Public: r.Public, Possession: r.Possession}), next.Key
}

func TestTrustFollowsSignedKeys(t *testing.T) {
	f := ledgertest.New(t)
	founder, joined := f.Node, ledgertest.NewIdentity(t, "joined", registry.Node)
	sandbox := f.AddSandboxNode("sandbox")
	f.Accepted(f.SubmitBatch(addVoter(f, joined)...)...)
	rotate, key := rotation(t, f, joined, "rotated")
	f.Accepted(f.Submit(rotate)...)
	wantSigner(t, f, founder.ID, founder.Key, true)
	wantSigner(t, f, joined.ID, key, true)
	wantSigner(t, f, sandbox.ID, sandbox.Key, false)

	f.Restore(f.Backup())
	wantSigner(t, f, f.Node.ID, f.Node.Key, true)
	wantSigner(t, f, founder.ID, founder.Key, false)
}

// An attacker can put any event in a forged backup, but cannot sign it.
func TestTrustRefusesForgedKeys(t *testing.T) {
	f := ledgertest.New(t)
	intruder := ledgertest.NewIdentity(t, "intruder", registry.Node)
	f.Accepted(f.Submit(addVoter(f, intruder)...)...)
	rotate, rotated := rotation(t, f, intruder, "rotated")
	f.Accepted(f.Submit(rotate)...)
	forge := func(kind string) (*verify.Trust, error) {
		snap := f.Read()
		defer snap.Close()
		events, err := keyEvents(snap)
		if err != nil {
			t.Fatal(err)
		}
		e := events[slices.IndexFunc(events, func(e *ledger.StoredEvent) bool { return e.Leaf.Kind == kind })]
		if e.Signature != nil {
			e.Signature.Signature = slices.Clone(e.Signature.Signature)
			e.Signature.Signature[0] ^= 1
		} else { // a restore ends with its last signature
			e.Payload = slices.Clone(e.Payload)
			e.Payload[len(e.Payload)-1] ^= 1
		}
		return follow(snap, f.LedgerID, events)
	}
	trust, err := forge(registry.KindRotate)
	if err != nil || slices.ContainsFunc(trust.Receipts, func(k verify.TrustReceiptKey) bool { return k.Key == rotated.Public().ID() }) {
		t.Errorf("got %v, want a trust file without the key of a forged rotation", err)
	}
	f.Restore(f.Backup())
	for _, kind := range []string{ledger.KindNodeAdd, ledger.KindMember, ledger.KindRestored} {
		if _, err := forge(kind); err == nil || !strings.Contains(err.Error(), kind) {
			t.Errorf("got %v, want an error about the forged %s", err, kind)
		}
	}
	if _, err := derive(f, nhi.Digest{1}); err == nil || !strings.Contains(err.Error(), "another ledger") {
		t.Errorf("got %v, want the genesis refused", err)
	}
}

// The ledger refuses these events, so only a forged backup has them.
func TestNodeCannotIntroduceAnAdmin(t *testing.T) {
	f := ledgertest.New(t)
	intruder := ledgertest.NewIdentity(t, "intruder", registry.Admin)
	r := f.Registration(nhi.ID{}, intruder)
	for _, s := range []ledgertest.Signed{
		f.SystemEvent(f.Node, registry.KindRegister, r),
		f.SystemEvent(f.Node, registry.KindRotate, &registry.RotateBody{ID: f.Admin.ID, Suite: r.Suite, Public: r.Public, Possession: r.Possession}),
		f.SystemEvent(f.Node, ledger.KindNodeAdd, &ledger.NodeAddBody{
			ID: f.Admin.ID, Role: registry.RoleVoter, Suite: r.Suite, Public: r.Public, Possession: r.Possession,
			Ed: ed25519.NewKeyFromSeed(ledgertest.Seed("ed")[:32]).Public().(ed25519.PublicKey), PQ: f.NodePQ.Public(),
		}),
	} {
		envelope, err := nhi.DecodeEnvelope(f.Sign(s))
		if err != nil {
			t.Fatal(err)
		}
		snap := f.Read()
		events, err := keyEvents(snap)
		if err != nil {
			t.Fatal(err)
		}
		c := newChain(snap)
		forged := &ledger.StoredEvent{
			Leaf: &verify.Leaf{Kind: s.Event.Kind}, Payload: envelope.Payloads[0],
			Signature: &ledger.SignatureRecord{Key: envelope.KeyID, Signature: envelope.Signature},
		}
		if err := errors.Join(c.add(events[0]), c.add(forged), snap.Close()); err != nil {
			t.Fatal(err)
		}
		for id, keys := range c.admins {
			if slices.ContainsFunc(keys, func(k *nhi.PublicKey) bool { return k.ID() == intruder.Key.Public().ID() }) {
				t.Errorf("a node's %s has given the admin %s a key", s.Event.Kind, id)
			}
		}
	}
}
