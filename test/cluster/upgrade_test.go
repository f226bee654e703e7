package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// restart stops a node in order and starts it from a binary, under whatever load there is. Whichever version signed last, the next one
// knows: marks only rise.
func (h *harness) restart(i int, bin string) {
	h.t.Helper()
	h.ok(Eventually(h.t.Context(), time.Minute, "a new head", func(ctx context.Context) error {
		s, err := h.Status(ctx, i)
		if err == nil && s.GetPublishedEpoch() <= h.marks[i].Epoch {
			err = errors.New("none yet")
		}
		return err
	}))
	h.ok(h.end1(i))
	mark, err := publish.OfflineMark(filepath.Join(h.Nodes[i].Dir, "local", "publish"))
	h.ok(err)
	if before := h.marks[i]; mark.Size <= before.Size {
		h.t.Errorf("node %d: got mark %+v after %+v, want it to have risen", i, mark, before)
	}
	if h.marks == nil {
		h.marks = make(map[int]publish.Height)
	}
	h.marks[i] = mark
	h.Nodes[i].Bin = bin
	h.ok(h.StartNode(i))
	h.ok(h.WaitNode(h.t.Context(), i))
}

// end1 stops a node in order.
func (h *harness) end1(i int) error {
	if err := h.Nodes[i].proc.signal(syscall.SIGTERM); err != nil {
		return err
	}
	if code, err := h.Exit(i); code != 0 {
		return errors.Join(errors.New(tail(h.Nodes[i].Log)), err)
	}
	return nil
}

// finalize orders the next level, as an admin, from whoever leads. Whoever refuses it for a reason is not asked again.
func (h *harness) finalize(level uint32) (*cretov1.FinalizeResponse, error) {
	h.t.Helper()
	body, err := (&ledger.FinalizeBody{Level: level}).Encode()
	h.ok(err)
	s, err := h.Admin.Agent.Sign(ledger.KindFinalize, body)
	h.ok(err)
	var resp *cretov1.FinalizeResponse
	var refused error
	h.ok(Eventually(h.t.Context(), 30*time.Second, "an answer of the leader", func(ctx context.Context) error {
		i, err := h.Leader(ctx)
		if err != nil {
			return err
		}
		resp, refused = cretov1.NewMaintenanceServiceClient(h.Nodes[i].admin).Finalize(ctx, &cretov1.FinalizeRequest{Envelope: s.Message()})
		if status.Code(refused) == codes.Unavailable {
			return refused
		}
		return nil
	}))
	return resp, refused
}

// refuses wants an order for a level to be refused, naming exactly the nodes that do not know it.
func (h *harness) refuses(level uint32, nodes ...int) {
	h.t.Helper()
	_, err := h.finalize(level)
	if err == nil {
		h.t.Fatalf("level %d: got no error, want a refusal that names nodes %v", level, nodes)
	}
	named := make(map[int]bool)
	for _, i := range nodes {
		named[i] = true
	}
	for i, n := range h.Nodes {
		if strings.Contains(err.Error(), n.ID.String()) != named[i] {
			h.t.Errorf("level %d: got %v, want a refusal that names nodes %v", level, err, nodes)
		}
	}
	h.levels(level - 1)
}

// levels wants every running node to be at an active level.
func (h *harness) levels(want uint32) {
	h.t.Helper()
	h.ok(Eventually(h.t.Context(), 20*time.Second, "the level on every node", func(ctx context.Context) error {
		for i := range h.Nodes {
			s, err := h.Status(ctx, i)
			if err != nil {
				return err
			}
			if s.GetActiveLevel() != want {
				return errors.New("another level is active")
			}
		}
		return nil
	}))
}

// TestRaft18: a rolling upgrade and its downgrade before anything is final, under load, with both versions beside one another;
// then the upgrade again, finalised, after which the old version starts no more. All replicas have the same state throughout,
// and every promise is kept.
func TestRaft18(t *testing.T) {
	lane.E2E(t)
	next, err := NextBinary(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const level = ledger.SupportedLevel
	h := newHarness(t, Options{})
	l := h.load(h.tenant(), 4)
	h.more(l, 60, 30*time.Second)
	h.levels(level)
	h.refuses(level + 1) // no node supports it, so none is at fault
	// Up, down, up again. Each step has both versions beside one another, whichever leads.
	for _, way := range []struct {
		bin   string
		order []int
	}{{next, []int{0, 1, 2}}, {bin, []int{2, 0, 1}}, {next, []int{1, 2, 0}}} {
		for step, i := range way.order {
			h.restart(i, way.bin)
			h.more(l, 30, 30*time.Second)
			if way.bin == next && step < len(way.order)-1 {
				h.refuses(level+1, way.order[step+1:]...)
			}
		}
		h.levels(level)
	}
	// A voter that is away cannot say that it knows the level.
	away := 0
	h.ok(h.Kill(away))
	h.resume(l)
	if _, err := h.finalize(level + 1); err == nil || !strings.Contains(err.Error(), h.Nodes[away].ID.String()) {
		t.Errorf("with node %d away: got %v, want a refusal that names it", away, err)
	}
	h.ok(h.StartNode(away))
	h.ok(h.WaitNode(t.Context(), away))

	r, err := h.finalize(level + 1)
	if err != nil {
		t.Fatal(err)
	}
	if got := verify.OutcomeCode(r.GetResult().GetOutcomeCode()); got != verify.OutcomeAccepted || r.GetActiveLevel() != level+1 || len(r.GetVoters()) != 3 {
		t.Errorf("finalize: got %v, want level %d", r, level+1)
	}
	h.levels(level + 1)
	h.more(l, 30, 30*time.Second)

	// There is no way back.
	old := 1
	h.ok(h.end1(old))
	h.Nodes[old].Bin = bin
	h.ok(h.StartNode(old))
	if code, _ := h.Exit(old); code == 0 {
		t.Errorf("the old version ended with %d on a newer store, want an error", code)
	}
	log, err := os.ReadFile(h.Nodes[old].Log)
	h.ok(err)
	if !bytes.Contains(log, fmt.Appendf(nil, "the store's active level is %d, this binary knows %d", level+1, level)) {
		t.Errorf("the old version says:\n%s", tail(h.Nodes[old].Log))
	}
	h.Nodes[old].Bin = next
	h.ok(h.StartNode(old))
	h.ok(h.WaitNode(t.Context(), old))
	h.more(l, 30, 30*time.Second)
	h.end()
	h.replay(0, 1, 2)
}

// TestFault16 follows docs/operations/upgrade.md on three nodes of the latest release, under load: back
// up, upgrade one node at a time, roll back, upgrade again and finalize. No write may fail, and every
// replica must have each acknowledged event. Then it restores the release's backup.
func TestFault16(t *testing.T) {
	lane.E2E(t)
	const level = ledger.SupportedLevel - 1
	old, err := ReleaseBinary(t.TempDir(), LatestRelease)
	if err != nil {
		t.Fatal(err)
	}
	h := newHarness(t, Options{Release: old, Raft: patient})
	tenant := h.tenant()
	l := h.load(tenant, 2)
	h.more(l, 40, time.Minute)
	h.levels(level)

	dir := t.TempDir()
	backup, keyring := filepath.Join(dir, "old.creto-backup"), filepath.Join(dir, "old.creto-keyring")
	oldProof := h.proof(tenant, 0)
	h.admin(old, "cluster", "backup", "--out", backup, "--keyring", keyring)

	start := time.Now()
	h.roll(l, bin, func(waiting []int) { h.refuses(level+1, waiting...) })
	h.checkRollbackConfig(old)
	h.roll(l, old, nil)
	h.levels(level)
	h.roll(l, bin, nil)
	if out := h.admin(bin, "cluster", "finalize", "--check", "-o", "json"); !strings.Contains(out, `"next_possible": true`) {
		t.Errorf("finalize --check after the upgrade: got %s", out)
	}
	h.levels(level)
	h.admin(bin, "cluster", "finalize", "--as", h.Init.AdminKey)
	h.levels(ledger.SupportedLevel)
	h.more(l, 20, time.Minute)
	h.admin(old, "cluster", "status")

	// The release refuses the finalized directory and leaves it usable.
	h.drain(0)
	h.ok(h.end1(0))
	h.releaseRefuses(0, old, level)
	h.Nodes[0].Bin = bin
	h.ok(h.StartNode(0))
	h.ok(h.WaitNode(t.Context(), 0))
	h.more(l, 20, time.Minute)
	verifies(t, "the release's proof after the upgrade", oldProof, h.trust(0, filepath.Join(dir, "trust.txt")), true)

	h.end()
	if n, err := l.Failed(); n > 0 {
		t.Errorf("%d writes failed, the last with: %v", n, err)
	}
	t.Logf("%d writes, longest pause %v", l.Count(), l.LongestSilence(start).Round(time.Millisecond))
	h.replay(0) // end found the replicas equal

	kek := filepath.Join(h.Nodes[0].Dir, "keys", "kek")
	c, restored, err := h.Restore(t.Context(), Options{Bin: bin, Dir: t.TempDir(), Nodes: 3, Raft: quick}, backup, keyring, kek, tenant)
	h.ok(err)
	t.Cleanup(c.Close)
	r := &harness{Cluster: c, t: t, tenants: []*Tenant{restored}}
	r.levels(ledger.SupportedLevel)
	r.ok(restored.Resume(t.Context()))
	r.more(r.load(restored, 1), 20, time.Minute)
	verifies(t, "the release's proof after the restore", oldProof, r.trust(0, filepath.Join(dir, "restored-trust.txt")), true)
	r.end()
}

// admin runs a command of the given binary with the admin's certificate.
func (h *harness) admin(bin string, args ...string) string {
	h.t.Helper()
	s := h.Init.AdminSVID
	out, err := h.runCLI(h.t.Context(), bin, append(args,
		"--addr", strings.Join(h.Addrs(), ","), "--ca", s.Bundle, "--cert", s.Cert, "--key", s.Key)...)
	h.ok(err)
	return out
}

// drain returns the leader after a node is drained. It retries as an operator would, because the
// handover can time out on a busy machine.
func (h *harness) drain(i int) (leader string) {
	h.t.Helper()
	h.ok(Eventually(h.t.Context(), time.Minute, fmt.Sprintf("node %d to drain", i), func(ctx context.Context) (err error) {
		leader, err = h.Drain(ctx, i)
		return err
	}))
	return leader
}

// roll restarts every node with a binary, one at a time and the leader last. While the versions
// are mixed, it calls mixed, if set, with the nodes that are still waiting.
func (h *harness) roll(l *Load, bin string, mixed func(waiting []int)) {
	h.t.Helper()
	leader, err := h.Leader(h.t.Context())
	h.ok(err)
	order := []int{(leader + 1) % 3, (leader + 2) % 3, leader}
	for step, i := range order {
		h.drain(i)
		h.restart(i, bin)
		h.ok(h.Healthy(h.t.Context(), i))
		h.more(l, 20, time.Minute)
		if waiting := order[step+1:]; mixed != nil && len(waiting) > 0 {
			mixed(waiting)
		}
	}
}

// checkRollbackConfig checks that the release accepts each node.yaml that the new binary has run
// with, and that it names a setting that it does not know.
func (h *harness) checkRollbackConfig(old string) {
	h.t.Helper()
	var text []byte
	for _, n := range h.Nodes {
		file := filepath.Join(n.Dir, datadir.ConfigFile)
		_, err := h.runCLI(h.t.Context(), old, "config", "check", file)
		h.ok(err)
		text, err = os.ReadFile(file)
		h.ok(err)
	}
	file := filepath.Join(h.t.TempDir(), datadir.ConfigFile)
	h.ok(os.WriteFile(file, append(text, "later_setting: true\n"...), 0o600))
	if out, err := h.runCLI(h.t.Context(), old, "config", "check", file); err == nil || !strings.Contains(out, "later_setting") {
		h.t.Errorf("the release with a new setting: got %v, want an error that names it:\n%s", err, out)
	}
}

// releaseRefuses starts a stopped node with a release that supports only the given level. Exit
// code 1 keeps systemd from restarting it.
func (h *harness) releaseRefuses(i int, old string, level uint32) {
	h.t.Helper()
	h.Nodes[i].Bin = old
	h.ok(h.StartNode(i))
	code, _ := h.Exit(i)
	want := fmt.Sprintf("active level is %d, this binary knows %d", ledger.SupportedLevel, level)
	if log := tail(h.Nodes[i].Log); code != 1 || !strings.Contains(log, want) {
		h.t.Errorf("the release on the finalized store: got exit code %d, want 1 and %q in:\n%s", code, want, log)
	}
}
