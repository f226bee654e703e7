package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

// trust fetches a trust file through one node and writes it to a file as well.
func (h *harness) trust(i int, path string) *verify.Trust {
	h.t.Helper()
	r, err := cretov1.NewLedgerServiceClient(h.Nodes[i].admin).GetTrust(h.t.Context(), &cretov1.GetTrustRequest{})
	h.ok(err)
	h.ok(os.WriteFile(path, []byte(r.GetTrust()), 0o600))
	t, err := verify.ParseTrust([]byte(r.GetTrust()))
	h.ok(err)
	return t
}

func (h *harness) proof(t *Tenant, index uint64) []byte {
	h.t.Helper()
	r, err := cretov1.NewLedgerServiceClient(t.Client).GetProof(h.t.Context(), &cretov1.GetProofRequest{Tenant: t.ID[:], Index: index, Wait: true})
	h.ok(err)
	return r.GetFile()
}

func verifies(t *testing.T, what string, file []byte, trust *verify.Trust, want bool) {
	t.Helper()
	if _, err := verify.VerifyEventProof(file, trust, verify.Options{Now: time.Now()}); (err == nil) != want {
		t.Errorf("%s: got %v, want it to verify: %t", what, err, want)
	}
}

// TestRaft33: backups are taken from every node under load and verified offline, the keyring apart, and a follower's is restored elsewhere by two admins: the leaves are the same
// bytes, the new epoch's spine goes on from the old head and names it, what was proved before still verifies, and the old cluster's keys
// count for nothing in it.
func TestRaft33(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Admins: 2})
	tenant := h.tenant()
	l := h.load(tenant, 3)
	h.more(l, 60, 30*time.Second)
	person, err := tenant.Register(t.Context(), registry.Human)
	h.ok(err)
	leader, err := h.Leader(t.Context())
	h.ok(err)
	follower := (leader + 1) % 3
	dir := t.TempDir()
	file, keyring, oldTrust := filepath.Join(dir, "b.creto-backup"), filepath.Join(dir, "b.creto-keyring"), filepath.Join(dir, "trust.txt")
	old := h.trust(follower, oldTrust)
	before := h.proof(tenant, 0)
	verifies(t, "old proof, old trust file", before, old, true)
	out, err := h.CLI(t.Context(), append([]string{"cluster", "backup", "--out", file, "--keyring", keyring}, h.Operator(follower)...)...)
	h.ok(err)
	t.Logf("backup of node %d under load: %s", follower, out)
	if _, err = h.CLI(t.Context(), "verify", file, keyring, "--trust", oldTrust); err != nil {
		t.Error(err)
	}
	// Whichever node gives it, leader or not.
	for i := range h.Nodes {
		if i == follower {
			continue
		}
		b, k := filepath.Join(dir, fmt.Sprintf("%d.creto-backup", i)), filepath.Join(dir, fmt.Sprintf("%d.creto-keyring", i))
		_, err := h.CLI(t.Context(), append([]string{"cluster", "backup", "--out", b, "--keyring", k}, h.Operator(i)...)...)
		h.ok(err)
		for _, name := range []string{b, k} {
			if _, err := h.CLI(t.Context(), "verify", name, "--trust", oldTrust); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
		h.ok(errors.Join(os.Remove(b), os.Remove(k)))
	}
	f, err := os.Open(file)
	h.ok(err)
	b, err := backup.Read(f, nil)
	h.ok(errors.Join(err, f.Close()))
	h.more(l, 20, 30*time.Second) // is in no backup
	h.end()

	began := time.Now()
	kek := filepath.Join(h.Nodes[0].Dir, "keys", "kek")
	c, restored, err := h.Restore(t.Context(), Options{Bin: bin, Dir: t.TempDir(), Nodes: 3, Logf: t.Logf}, file, keyring, kek, tenant)
	h.ok(err)
	t.Cleanup(c.Close)
	t.Logf("restored and writing %v after the backup was given", time.Since(began).Round(time.Millisecond))
	h.ok(restored.Resume(t.Context()))
	n := &harness{Cluster: c, t: t, tenants: []*Tenant{restored}}
	again, err := restored.Register(t.Context(), registry.Human)
	h.ok(err)
	nl := n.load(restored, 3)
	n.more(nl, 40, 30*time.Second)
	after := n.proof(restored, 0)
	newTrust := filepath.Join(dir, "new-trust.txt")
	fresh := n.trust(0, newTrust)
	verifies(t, "old proof, new trust file", before, fresh, true)
	verifies(t, "new proof of an old leaf, new trust file", after, fresh, true)
	verifies(t, "new proof of an old leaf, old trust file", after, old, false)
	export := filepath.Join(dir, "system.creto-complete")
	if _, err := n.CLI(t.Context(), append([]string{"ledger", "export", "--system", "--payloads", "--out", export}, n.Operator(1)...)...); err != nil {
		t.Error(err)
	} else if out, err := n.CLI(t.Context(), "verify", export, "--trust", newTrust); err != nil || !bytes.Contains([]byte(out), []byte("ok   keys ")) {
		t.Errorf("trust file against the system log: got %s, %v", out, err)
	}
	// The restored state is in no log: who joins with nothing is given it, and then has a vote.
	joined, err := n.Join(t.Context(), 0)
	h.ok(err)
	h.ok(n.StartNode(joined))
	h.ok(n.WaitNode(t.Context(), joined))
	h.ok(n.promote(t.Context(), joined))
	n.more(nl, 20, 30*time.Second)
	n.end()
	n.replayRestored(file, 0)

	x, err := invariants.Open("old", h.Nodes[follower].Dir)
	h.ok(err)
	defer func() { h.ok(x.Close()) }()
	y, err := invariants.Open("new", n.Nodes[0].Dir)
	h.ok(err)
	defer func() { h.ok(y.Close()) }()
	same(t, x.Snap, y.Snap, b)
	// The new nodes have signed the prior head or an extension of it, and nothing below.
	for i, node := range n.Nodes {
		mark, err := publish.OfflineMark(filepath.Join(node.Dir, "local", "publish"))
		h.ok(err)
		root, err := y.Snap.RootAt(ledger.SpineSlot, mark.Size)
		if err != nil || mark.Size <= b.Epoch || root != mark.Root {
			t.Errorf("restored node %d has signed root %x at size %d, the spine has %x, %v", i, mark.Root, mark.Size, root, err)
		}
	}
	got, err := y.Snap.Continued(10)
	if err != nil || len(got) != 1 || got[0].How != ledger.Restored || got[0].SpineRoot != b.SpineRoot || got[0].Epoch != b.Epoch {
		t.Errorf("continuations: got %+v, %v, want one from epoch %d", got, err, b.Epoch)
	}
	if again.ID == person.ID {
		t.Error("two people are one")
	}
}

// replayRestored applies the Raft log of a restored node to the backup's state.
func (h *harness) replayRestored(file string, i int) {
	h.t.Helper()
	cfg := invariants.LedgerConfig(filepath.Join(h.t.TempDir(), "state"))
	f, err := os.Open(file)
	h.ok(err)
	_, err = backup.Restore(cfg, f, nil)
	h.ok(errors.Join(err, f.Close()))
	l, err := ledger.Open(cfg)
	h.ok(err)
	defer func() { h.ok(l.Close()) }()
	log, err := invariants.OpenRaftLog(h.Nodes[i].Dir)
	h.ok(err)
	defer func() { h.ok(log.Close()) }()
	x, err := invariants.Open("restored", h.Nodes[i].Dir)
	h.ok(err)
	defer func() { h.ok(x.Close()) }()
	for index := log.First; index <= x.Snap.Index(); index++ { // the log may go further than the node has applied
		e, command, _, err := log.Entry(index)
		h.ok(err)
		if command {
			_, err := l.Apply([]ledger.Entry{e})
			h.ok(err)
		}
	}
	s, err := l.Read()
	h.ok(err)
	defer func() { h.ok(s.Close()) }()
	if s.StateHash() != x.Snap.StateHash() {
		h.t.Errorf("replay: got state hash %x, want %x", s.StateHash(), x.Snap.StateHash())
	}
}

// same holds every leaf of the backup's logs on two replicas against one another.
func same(t *testing.T, x, y *ledger.Snapshot, b *backup.Backup) {
	t.Helper()
	n := 0
	slots := []uint32{ledger.SpineSlot}
	for slot := range x.Slots() {
		slots = append(slots, slot)
	}
	for _, slot := range slots {
		hx, err := x.Head(slot)
		if err != nil {
			t.Fatal(err)
		}
		size := hx.Size
		if slot == ledger.SpineSlot {
			size = b.Epoch
		}
		for i := range size {
			p, err := x.Leaf(slot, i)
			if err != nil {
				t.Fatal(err)
			}
			l, err := verify.DecodeLeaf(p)
			if slot != ledger.SpineSlot && (err != nil || l.Time > b.Time) {
				break // behind the backup
			}
			q, err := y.Leaf(slot, i)
			if err != nil || !bytes.Equal(p, q) {
				t.Fatalf("leaf %d of slot %d: got %x, %v, want %x", i, slot, q, err, p)
			}
			n++
		}
	}
	path, err := y.Consistency(ledger.SpineSlot, b.Epoch, y.Epoch())
	if err != nil {
		t.Fatal(err)
	}
	head, err := y.Head(ledger.SpineSlot)
	if err != nil || verify.VerifyConsistency(b.Epoch, head.Size, path, b.SpineRoot, head.Root) != nil {
		t.Errorf("the backup's head is no prefix of the new spine (%v)", err)
	}
	if uint64(n) != b.Leaves {
		t.Errorf("got %d equal leaves, the backup has %d", n, b.Leaves)
	}
	t.Logf("%d leaves are the same bytes", n)
}

// TestRaft34: two of three voters are lost for good while the third, which leads, has entries that nobody else may have. Two admins sign
// what it goes on from; one alone, or a log that has changed, is refused. Everything that was acknowledged is there, the evidence stands
// in the system log with the uncertain tail, new nodes give it a quorum again, and no head that was ever shown is contradicted.
func TestRaft34(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Admins: 2})
	tenant := h.tenant()
	l := h.load(tenant, 4)
	h.more(l, 60, 30*time.Second)
	h.show()
	h.more(l, 20, 30*time.Second)
	survivor := h.strandLeader(l)
	h.ok(h.Kill(survivor))
	var lost []int
	for i := range h.Nodes {
		if i != survivor {
			h.ok(h.Kill(i))
			h.Nodes[i].Gone = true
			lost = append(lost, i)
		}
	}
	dir, node := t.TempDir(), h.Nodes[survivor]
	statement := filepath.Join(dir, "statement.cbor")
	out, err := h.CLI(t.Context(), "recover", "prepare", "--dir", node.Dir, "--out", statement)
	h.ok(err)
	t.Logf("prepared:\n%s", out)
	raw, err := os.ReadFile(statement)
	h.ok(err)
	c, err := ledger.DecodeContinuation(raw)
	h.ok(err)
	var sigs []string
	for i, key := range h.Init.AdminKeys {
		sig := filepath.Join(dir, "sig"+string(rune('1'+i)))
		_, err := h.CLI(t.Context(), "recover", "sign", statement, "--as", key, "--out", sig)
		h.ok(err)
		sigs = append(sigs, "--signature", sig)
	}
	finish := []string{"recover", "finish", "--dir", node.Dir, "--statement", statement}
	if out, err := h.CLI(t.Context(), append(finish, sigs[:2]...)...); err == nil || !bytes.Contains([]byte(out), []byte("1 of 2 admins have signed")) {
		t.Errorf("one admin alone: got %v\n%s", err, out)
	}
	_, err = h.CLI(t.Context(), append(finish, sigs...)...)
	h.ok(err)
	if out, err := h.CLI(t.Context(), append(finish, sigs...)...); err == nil || !bytes.Contains([]byte(out), []byte("prepare and sign a new statement")) {
		t.Errorf("a second time: got %v\n%s", err, out)
	}
	h.opt.Nodes = 1
	h.ok(h.StartNode(survivor))
	h.ok(h.WaitNode(t.Context(), survivor))
	t.Logf("writes resume %v after the survivor was started again", h.resume(l))

	fresh, err := h.Join(t.Context(), survivor)
	h.ok(err)
	h.ok(h.StartNode(fresh))
	h.ok(h.WaitNode(t.Context(), fresh))
	h.more(l, 40, 30*time.Second)
	h.ok(h.Change(t.Context(), ledger.MemberPromote, h.Nodes[fresh].ID, ""))
	h.more(l, 40, 30*time.Second)

	// The lost hosts get power again, and must stop. Until they reach a survivor, they can serve calls as a
	// majority of the old cluster, so the runbook cuts them off from clients.
	h.ok(l.Stop(20 * time.Second))
	h.expected = []string{"shows that the cluster was recovered or changed without this node"}
	for _, i := range lost {
		h.ok(h.StartNode(i))
	}
	for _, i := range lost {
		h.ok(Eventually(t.Context(), time.Minute, "the lost node to stop", func(context.Context) error {
			if h.Running(i) {
				return errors.New("it runs")
			}
			return nil
		}))
		if code, err := h.Exit(i); code != consensus.ExitRemoved {
			t.Errorf("lost node %d: got exit code %d, %v, want %d", i, code, err, consensus.ExitRemoved)
		}
		h.ok(os.RemoveAll(h.Nodes[i].Dir))
	}
	h.end()
	x, err := invariants.Open("survivor", node.Dir)
	h.ok(err)
	defer func() { h.ok(x.Close()) }()
	got, err := x.Snap.Continued(10)
	if err != nil || len(got) != 1 || got[0].How != ledger.Recovered || got[0].Node != node.ID || got[0].Last != c.Last || got[0].TailCount != c.TailCount ||
		uint64(len(got[0].Tail)) != min(c.TailCount, ledger.MaxTail) {
		t.Errorf("continuations: got %+v, %v, want what was signed: %+v", got, err, c)
	}
	if c.TailCount == 0 {
		t.Error("no entry is listed as uncertain, though the log went beyond the commit index")
	}
	t.Logf("%d uncertain entries are listed", c.TailCount)
}

// strandLeader stops all nodes but the leader and returns it once it has stepped down with an entry that it could not commit. A leader
// whose clients all waited for something else steps down without one; then the others go on, and the next leader is taken.
func (h *harness) strandLeader(l *Load) int {
	h.t.Helper()
	for range 10 {
		leader, err := h.Leader(h.t.Context())
		h.ok(err)
		others := func(do func(int) error) {
			for i := range h.Nodes {
				if i != leader {
					h.ok(do(i))
				}
			}
		}
		others(h.Pause)
		var stranded bool
		h.ok(Eventually(h.t.Context(), time.Minute, "the leader to step down", func(ctx context.Context) error {
			s, err := h.Status(ctx, leader)
			if s.GetRole() == "leader" {
				return errors.New("it leads")
			}
			stranded = s.GetLastIndex() > s.GetCommitIndex()
			return err
		}))
		if stranded {
			return leader
		}
		others(h.Continue)
		h.resume(l)
	}
	h.t.Fatal("ten leaders under load have lost their majority with nothing under way")
	return -1
}
