package server

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// skipStatement is what an operator finds out and an admin signs.
func (c *cluster) skipStatement(i int) (*offline.Poison, *ledger.SignedSkip) {
	c.t.Helper()
	p, err := offline.PrepareSkip(c.dirs[i])
	if err != nil {
		c.t.Fatal(err)
	}
	raw, err := p.Skip.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	sig, err := ledger.SignSkip(c.AdminKey, c.Admin, raw)
	if err != nil {
		c.t.Fatal(err)
	}
	b, err := sig.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	file := filepath.Join(c.t.TempDir(), "sig")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		c.t.Fatal(err)
	}
	signed, err := offline.JoinSkip(raw, []string{file})
	if err != nil {
		c.t.Fatal(err)
	}
	return p, signed
}

// A command that no node can apply stops all three, and again at every start. Each is given the order that the admins have signed; then
// they start, go on behind it with the same state, and the log says what was stepped over, and by whose word.
func TestSkipCommandThatStopsEveryNode(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	cc := c.dial(c.Leader(), c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	c.submit(cc, key, c.usage(service, 1))
	if err := c.StopNode(0); err != nil {
		t.Fatal(err)
	}
	if _, err := offline.PrepareSkip(c.dirs[0]); err == nil {
		t.Error("a node that nothing stops: got no error")
	}
	if err := c.startNode(context.WithoutCancel(t.Context()), 0, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	c.Servers()[c.Leader()].raft.ProposeAsync([]byte("no command of any version"))
	// A node stops only once it learns that the command is committed, which takes a quorum.
	// Restart stopped nodes, as a supervisor would, until each has exited because of the command.
	stopped := func() {
		t.Helper()
		exited := map[int]bool{}
		eventually(t, "all three nodes to stop at the command", func() bool {
			var down []int
			for i, n := range c.running() {
				select {
				case <-n.done:
				default:
					continue
				}
				if e, ok := errors.AsType[*ExitError](n.err); !ok || e.Code != consensus.ExitStateMachine || !errors.Is(e, ledger.ErrCommand) {
					t.Fatalf("node %d: got %v, want exit %d because of the command", i, n.err, consensus.ExitStateMachine)
				}
				exited[i] = true
				down = append(down, i)
			}
			if len(exited) < 3 && len(down) == 2 {
				// With slower timers the restarted node votes, and the remaining one leads.
				c.cfg.Raft = datadir.RaftConfig{Heartbeat: 15 * time.Second, Election: 15 * time.Second, LeaderLease: time.Second}
				if err := c.startNode(context.WithoutCancel(t.Context()), down[0], nil); err != nil {
					t.Fatal(err)
				}
			}
			return len(exited) == 3
		})
		for i := range 3 {
			if err := c.StopNode(i); err != nil && !errors.Is(err, ledger.ErrCommand) {
				t.Fatal(err)
			}
		}
	}
	start := func(timers datadir.RaftConfig) {
		t.Helper()
		c.cfg.Raft = timers
		for i := range 3 {
			if err := c.startNode(context.WithoutCancel(t.Context()), i, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	stopped()
	// A restart fixes nothing. Short timers speed up the three elections.
	start(datadir.RaftConfig{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second})
	stopped()
	first, signed := c.skipStatement(0)
	if !strings.Contains(first.Reason, ledger.ErrCommand.Error()) {
		t.Errorf("reason: got %q", first.Reason)
	}
	unsigned := *signed
	unsigned.Signatures = nil
	if _, err := offline.FinishSkip(c.dirs[0], &unsigned); !errors.Is(err, ledger.ErrSkip) {
		t.Errorf("without signatures: got %v, want ErrSkip", err)
	}
	for i := range 3 {
		p, own := c.skipStatement(i)
		if *p.Skip != *first.Skip {
			t.Errorf("node %d: got statement %+v, want %+v", i, p.Skip, first.Skip)
		}
		if _, err := offline.FinishSkip(c.dirs[i], own); err != nil {
			t.Fatal(err)
		}
		if left, err := filepath.Glob(filepath.Join(c.dirs[i], ".skip-*")); err != nil || len(left) > 0 {
			t.Errorf("node %d: %v, %v is left behind", i, left, err)
		}
	}
	start(devRaft)
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	cc = c.dial(c.Leader(), c.ReadToken, false)
	c.submit(cc, key, c.usage(service, 2))
	eventually(t, "the signatures in the log", func() bool {
		unsaid, err := c.Servers()[0].ledger.UnsaidSkips()
		return err == nil && len(unsaid) == 0
	})
	eventually(t, "the same state", func() bool {
		a, b, x := c.status(0), c.status(1), c.status(2)
		return a.GetAppliedIndex() == b.GetAppliedIndex() && b.GetAppliedIndex() == x.GetAppliedIndex() &&
			bytes.Equal(a.GetStateHash(), b.GetStateHash()) && bytes.Equal(b.GetStateHash(), x.GetStateHash())
	})
	snap, err := c.Servers()[1].ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	head, err := snap.Head(ledger.SystemSlot)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	for i := range head.Size {
		e, err := snap.Event(ledger.SystemSlot, i)
		if err != nil {
			t.Fatal(err)
		}
		found[e.Leaf.Kind]++
	}
	if found[ledger.KindSkipped] != 1 || found[ledger.KindSkippedSigned] != 1 {
		t.Errorf("got %d and %d leaves about it, want one of each", found[ledger.KindSkipped], found[ledger.KindSkippedSigned])
	}
}

// A node that has stepped over a command by the admins' order may lose its quorum, too: recovery applies its log as its next start would.
func TestRecoveryFollowsOrdersToSkip(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	c.submit(cc, key, c.usage(service, 1))
	c.Servers()[0].raft.ProposeAsync([]byte("no command of any version"))
	eventually(t, "the node to stop", func() bool {
		select {
		case <-c.running()[0].done:
			return true
		default:
			return false
		}
	})
	// The state as a crash leaves it that takes everything that is not synced later.
	state := filepath.Join(c.dirs[0], datadir.StateDir)
	old := filepath.Join(t.TempDir(), "state")
	copyTree(t, state, old)
	_, signed := c.skipStatement(0)
	if _, err := offline.FinishSkip(c.dirs[0], signed); err != nil {
		t.Fatal(err)
	}
	if err := c.startNode(context.WithoutCancel(t.Context()), 0, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	before := c.Servers()[0].publisher.Published().Size
	c.submit(c.dial(0, c.ReadToken, false), key, c.usage(service, 2))
	eventually(t, "a head beyond the command", func() bool { return c.Servers()[0].publisher.Published().Size > before })
	if err := c.StopNode(0); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	copyTree(t, old, state)
	if _, _, err := offline.PrepareRecovery(t.Context(), c.dirs[0], nil, time.Now()); err != nil {
		t.Errorf("got %v, want a statement", err)
	}
}
