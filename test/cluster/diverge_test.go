package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

// TestRaft14DifferingStateHalts: one node's store says something else than its log, by a bit in a counter. At the next seal it
// is contradicted, says in the system log what it has computed, stops, and does not start again; the others go on.
func TestRaft14DifferingStateHalts(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{})
	h.expected = []string{"a node signed another head", "this node's state is not the quorum's", "evidence against a node written"}
	leader, err := h.Leader(t.Context())
	h.ok(err)
	sick := (leader + 1) % len(h.Nodes)
	// Nobody asks the sick one: until the next seal it would answer from what it has.
	l := h.load(h.tenant(), 4, leader, (leader+2)%len(h.Nodes))
	h.more(l, 60, 30*time.Second)
	n := h.Nodes[sick]
	h.ok(h.Cluster.end(sick, syscall.SIGTERM))
	_, err = exitWithin(h, sick, 30*time.Second)
	h.ok(err)
	flipCounters(t, filepath.Join(n.Dir, "state"))
	h.ok(h.StartNode(sick))
	start := time.Now()
	code, err := exitWithin(h, sick, 60*time.Second)
	if code != consensus.ExitDiverged {
		t.Fatalf("the node whose state differs: got exit code %d, %v, want %d", code, err, consensus.ExitDiverged)
	}
	t.Logf("stopped %v after its start", time.Since(start).Round(time.Millisecond))
	h.more(l, 60, 30*time.Second)

	h.ok(h.StartNode(sick))
	if code, err = exitWithin(h, sick, 60*time.Second); code != consensus.ExitDiverged {
		t.Errorf("started again: got exit code %d, %v, want %d", code, err, consensus.ExitDiverged)
	}
	said, err := os.ReadFile(n.Log)
	h.ok(err)
	if !bytes.Contains(said, []byte("remove the node from the cluster")) {
		t.Error("the node does not say what to do")
	}
	n.Gone = true
	h.end()
	h.confessed(h.Nodes[leader].Dir, n.ID)
}

// flipCounters changes one bit of every counter of a stopped node's store.
func flipCounters(t *testing.T, dir string) {
	t.Helper()
	o := &pebble.Options{Logger: quiet{t}} // without a format, the store keeps its own
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{byte(meter.TableCounter)}, UpperBound: []byte{byte(meter.TableCounter) + 1}})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for it.First(); it.Valid(); it.Next() {
		value := bytes.Clone(it.Value())
		value[1] ^= 1 // of what is charged, behind the version
		if err := db.Set(bytes.Clone(it.Key()), value, pebble.Sync); err != nil {
			t.Fatal(err)
		}
		n++
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if n == 0 {
		t.Fatal("the store has no counters")
	}
}

// quiet is a logger of the store that speaks only of its end.
type quiet struct{ t *testing.T }

func (quiet) Infof(string, ...any)             {}
func (quiet) Errorf(string, ...any)            {}
func (q quiet) Fatalf(format string, a ...any) { q.t.Fatalf(format, a...) }

func exitWithin(h *harness, i int, limit time.Duration) (int, error) {
	type ended struct {
		code int
		err  error
	}
	done := make(chan ended, 1)
	// Ends when the process does, at the latest when the test's cluster is closed.
	go func() {
		code, err := h.Exit(i)
		done <- ended{code, err}
	}()
	select {
	case e := <-done:
		return e.code, e.err
	case <-time.After(limit):
		return 0, fmt.Errorf("still running after %v", limit)
	}
}

// confessed looks, in the system log of a stopped node, for what a voter said of itself before it stopped.
func (h *harness) confessed(dir string, id nhi.ID) {
	h.t.Helper()
	s, err := invariants.Open("a node that went on", dir)
	h.ok(err)
	defer func() { h.ok(s.Close()) }()
	head, err := s.Snap.Head(ledger.SystemSlot)
	h.ok(err)
	for i := range head.Size {
		e, err := s.Snap.Event(ledger.SystemSlot, i)
		h.ok(err)
		if e.Leaf.Kind != ledger.KindDiverged {
			continue
		}
		ev, err := nhi.DecodeEvent(e.Payload)
		h.ok(err)
		var b ledger.DivergedBody
		h.ok(canon.Unmarshal(ev.Body, &b))
		own, err := verify.DecodeSpineLeaf(b.Leaf)
		h.ok(err)
		_, quorum, err := s.Snap.SpineLeaf(b.Epoch)
		h.ok(err)
		root, err := s.Snap.RootAt(ledger.SpineSlot, b.Epoch)
		h.ok(err)
		if e.Leaf.Agent != id || e.Leaf.Outcome.Code != verify.OutcomeAccepted || own.StateHash == quorum.StateHash || b.Root != root {
			h.t.Errorf("leaf %d: %s of epoch %d by %s: own state %x, the quorum's %x, root %x, want %x", i, e.Leaf.Outcome.Code, b.Epoch, e.Leaf.Agent, own.StateHash[:8], quorum.StateHash[:8], b.Root[:8], root[:8])
		}
		h.t.Logf("leaf %d: %s stopped at epoch %d with state %x, the quorum had %x", i, id, b.Epoch, own.StateHash[:8], quorum.StateHash[:8])
		return
	}
	h.t.Error("nothing in the system log says that a node has stopped")
}
