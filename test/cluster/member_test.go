package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// Raft 3: of five nodes two die for good. Writes go on, and every node that is left says that no more may fail.
func TestRaft03TwoOfFiveDie(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Nodes: 5})
	l := h.load(h.tenant(), 3)
	h.more(l, 40, 60*time.Second)
	lead, err := h.Leader(t.Context())
	h.ok(err)
	h.tolerates(2)
	for _, i := range []int{lead, (lead + 2) % 5} {
		h.ok(h.Lose(i))
	}
	t.Logf("writes resume %v after two nodes, the leader among them, are lost", h.resume(l))
	h.tolerates(0)
	h.more(l, 40, 60*time.Second)
	h.end()
}

// tolerates waits until all running nodes say how many more may fail.
func (h *harness) tolerates(n uint32) {
	h.t.Helper()
	h.ok(Eventually(h.t.Context(), 30*time.Second, "failure tolerance", func(ctx context.Context) error {
		for i := range h.Nodes {
			if !h.Running(i) {
				continue
			}
			st, err := h.Status(ctx, i)
			if err != nil {
				return err
			}
			if st.GetFailureTolerance() != n {
				return fmt.Errorf("node %d says %d, want %d", i, st.GetFailureTolerance(), n)
			}
		}
		return nil
	}))
}

// patient timers are for tests that allow no election while only two nodes run: a busy machine may hold one of them up.
var patient = datadir.RaftConfig{Heartbeat: 2 * time.Second, Election: 2 * time.Second, LeaderLease: 2 * time.Second}

// Raft 17: a node that was a member and whose disk is empty neither begins a cluster, nor joins, nor votes: it says why and ends.
func TestRaft17EmptyDiskWithOldID(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Raft: patient})
	l := h.load(h.tenant(), 2)
	h.more(l, 20, 30*time.Second)
	h.ok(h.Kill(2))
	terms := func() uint64 {
		lead, err := h.Leader(t.Context())
		h.ok(err)
		st, err := h.Status(t.Context(), lead)
		h.ok(err)
		return st.GetTerm()
	}
	h.more(l, 3, time.Minute)
	before := terms()
	for _, gone := range [][]string{{"raft", "state", "local"}, {"raft"}} {
		for _, name := range gone {
			h.ok(os.RemoveAll(filepath.Join(h.Nodes[2].Dir, name)))
		}
		h.ok(h.StartNode(2))
		code, _ := h.Exit(2)
		if code == 0 || code > 10 {
			t.Errorf("without %v: got exit code %d, want that of a failed start", gone, code)
		}
		if log := tail(h.Nodes[2].Log); !strings.Contains(log, "Raft log is gone") || !strings.Contains(log, "let a new node join") {
			t.Errorf("without %v it says: %s", gone, log)
		}
		if _, err := os.Stat(filepath.Join(h.Nodes[2].Dir, "raft")); !os.IsNotExist(err) {
			t.Errorf("without %v it has begun a log: %v", gone, err)
		}
	}
	h.more(l, 20, 30*time.Second)
	if now := terms(); now != before {
		t.Errorf("the term went from %d to %d meanwhile", before, now)
	}
	// Nor may the id join as a new node does.
	h.Nodes[2].Gone = true
	if err := h.TryChange(t.Context(), ledger.MemberAdd, h.Nodes[2].ID, h.Nodes[2].Peer); err == nil {
		t.Error("a member of old was added again as a node without a vote")
	}
	h.end()
}

// A rolling restart, one drained node after the other, under load: no call of a client fails.
func TestRollingRestartWithoutAFailedWrite(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Raft: patient})
	l := h.load(h.tenant(), 6)
	h.more(l, 100, 30*time.Second)
	if n, err := l.Failed(); n > 0 {
		t.Fatalf("%d calls fail before anything is done: %v", n, err)
	}
	start := time.Now()
	for i := range h.Nodes {
		lead, err := h.Leader(t.Context())
		h.ok(err)
		to := h.drain(i)
		if to == "" || to == h.Nodes[i].ID.String() {
			t.Errorf("after node %d is drained %q leads", i, to)
		}
		st, err := h.Status(t.Context(), i)
		h.ok(err)
		if !st.GetDraining() {
			t.Errorf("node %d does not say that it is drained", i)
		}
		h.more(l, 60, 30*time.Second)
		code, err := h.Terminate(i)
		h.ok(err)
		if code != 0 {
			t.Errorf("node %d exits with %d", i, code)
		}
		h.more(l, 60, 30*time.Second)
		h.ok(h.StartNode(i))
		h.ok(h.WaitNode(t.Context(), i))
		h.ok(h.Healthy(t.Context(), i))
		t.Logf("node %d (led: %t) restarted, then node %s leads", i, lead == i, to[:8])
	}
	n, err := l.Failed()
	if n > 0 {
		t.Errorf("%d calls failed: %v", n, err)
	}
	t.Logf("%d events in %v, %d failed calls, longest silence %v", l.Count(), time.Since(start).Round(time.Millisecond), n, l.LongestSilence(start).Round(time.Millisecond))
	h.end()
}

// grow adds about so many MiB of state, as addenda, which nothing can compress.
func (h *harness) grow(tenant *Tenant, mib int) {
	h.t.Helper()
	account, err := tenant.Account(h.t.Context(), "tok", 1<<40)
	h.ok(err)
	p, err := tenant.Register(h.t.Context(), registry.Service)
	h.ok(err)
	p.Agent, err = tenant.Act(p, account)
	h.ok(err)
	data := make([]byte, 126<<10)
	random := rand.NewChaCha8([32]byte{byte(mib)})
	for range mib * 1 << 20 / len(data) {
		_, _ = random.Read(data)
		_, err := p.Agent.Do(h.t.Context(), kind.Usage, Usage("tok", 1), creto.WithAddendum(data))
		h.ok(err)
	}
}

// shortLogs makes Raft logs that do not reach back far, and state that travels slowly enough for a kill to meet it.
func shortLogs(rate int64) func(*datadir.Config) {
	return func(c *datadir.Config) {
		c.RaftLog = datadir.RaftLogConfig{KeepBytes: 4 << 20, MaxBytes: 8 << 20, FileBytes: 2 << 20, Interval: 200 * time.Millisecond}
		c.Transfer.RateBytes = rate
	}
}

var receivedBytes = regexp.MustCompile(`msg="state is here".* bytes=([0-9]+) received=([0-9]+)`)

// transferred runs a transfer of state and kills both sides in the middle of it. It returns the size of the state and what was
// received twice.
func (h *harness) transferred(slow int, kills int) (total, twice uint64) {
	h.t.Helper()
	ctx := h.t.Context()
	progress := func() (st *cretov1.StateTransfer) {
		s, err := h.Status(ctx, slow)
		if err != nil {
			return nil
		}
		return s.GetTransfer()
	}
	h.ok(h.StartNode(slow))
	var done, received uint64 // at the last kill; sum of what died with killed processes
	for k := range kills {
		var p *cretov1.StateTransfer
		h.ok(Eventually(ctx, 2*time.Minute, "progress", func(context.Context) error {
			p = progress()
			want := p.GetTotalBytes() / uint64(kills+1) * uint64(k+1)
			if p.GetTotalBytes() == 0 || p.GetDoneBytes() < want {
				return fmt.Errorf("%d of %d bytes", p.GetDoneBytes(), p.GetTotalBytes())
			}
			return nil
		}))
		if k == 1 {
			// The giving side, this time.
			for i := range h.Nodes {
				if h.Nodes[i].ID.String() == p.GetFrom() {
					h.ok(h.Kill(i))
					h.ok(h.StartNode(i))
				}
			}
			continue
		}
		h.ok(h.Kill(slow))
		done, received = p.GetDoneBytes(), received+p.GetReceivedBytes()
		h.ok(h.StartNode(slow))
	}
	var last []string
	h.ok(Eventually(ctx, 3*time.Minute, "the state", func(context.Context) error {
		b, err := os.ReadFile(h.Nodes[slow].Log)
		if err != nil {
			return err
		}
		if last = receivedBytes.FindStringSubmatch(string(b)); last == nil {
			return fmt.Errorf("%v", progress())
		}
		return nil
	}))
	h.ok(h.WaitReady(ctx))
	total, err := strconv.ParseUint(last[1], 10, 64)
	h.ok(err)
	final, err := strconv.ParseUint(last[2], 10, 64)
	h.ok(err)
	if final+done > total {
		twice = final + done - total
	}
	h.t.Logf("%d MiB: %d bytes were there at the last kill, %d were received after it", total>>20, done, final)
	return total, twice
}

// Raft 12, with processes: 64 MiB of state, the taking and the giving node killed in the middle of it. What had arrived is not sent
// again, and the node ends up with what the others have.
func TestRaft12TransferOfProcesses(t *testing.T) {
	lane.Long(t)
	h := newHarness(t, Options{Edit: shortLogs(16 << 20)})
	tenant := h.tenant()
	lead, err := h.Leader(t.Context())
	h.ok(err)
	slow := (lead + 1) % 3
	h.ok(h.Kill(slow))
	h.grow(tenant, 66)
	l := h.load(tenant, 2)
	h.more(l, 40, 30*time.Second)
	total, twice := h.transferred(slow, 3)
	if total < 64<<20 {
		t.Errorf("got %d bytes of state, want 64 MiB", total)
	}
	// The status that was asked before the kill is older than the kill: what arrived in between is not in it, so nothing is counted as
	// sent twice that was not, but the chunk in flight.
	if twice > 1<<20 {
		t.Errorf("%d bytes were sent twice", twice)
	}
	h.ok(h.WaitNode(t.Context(), slow))
	h.ok(h.Healthy(t.Context(), slow))
	h.more(l, 40, 30*time.Second)
	h.end()
}

// TestSoakTransfer is the same at 2 GiB, at the rate that nodes have by default.
func TestSoakTransfer(t *testing.T) {
	lane.Long(t)
	h := newHarness(t, Options{Edit: shortLogs(64 << 20)})
	tenant := h.tenant()
	lead, err := h.Leader(t.Context())
	h.ok(err)
	slow := (lead + 1) % 3
	h.ok(h.Kill(slow))
	h.grow(tenant, 2050)
	start := time.Now()
	total, twice := h.transferred(slow, 3)
	t.Logf("2 GiB in %v with three kills, %d bytes sent twice", time.Since(start).Round(time.Second), twice)
	if total < 2<<30 || twice > 1<<20 {
		t.Errorf("%d bytes of state, %d sent twice", total, twice)
	}
	l := h.load(tenant, 2)
	h.ok(h.WaitNode(t.Context(), slow))
	h.ok(h.Healthy(t.Context(), slow))
	h.more(l, 40, 30*time.Second)
	h.end()
}

// Fault 14: nodes join, get votes and are removed while the leader is killed and links are cut. Every change is there in the end, nothing
// acknowledged is lost, and there are never two histories.
func TestFault14MembershipUnderKillsAndCuts(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Proxies: true})
	l := h.load(h.tenant(), 3)
	h.more(l, 30, 60*time.Second)
	for round := range 2 {
		lead, err := h.Leader(t.Context())
		h.ok(err)
		through := 0 // founders have the CA
		for h.Nodes[through].Gone || through == lead {
			through = (through + 1) % 3
		}
		fresh, err := h.Join(t.Context(), through)
		h.ok(err)
		h.ok(h.StartNode(fresh))
		// The leader dies while the new node reads, or is cut off.
		if round == 0 {
			h.ok(h.Kill(lead))
			h.resume(l)
			h.ok(h.StartNode(lead))
		} else {
			h.Isolate(lead, true)
			h.resume(l)
			h.Isolate(lead, false)
		}
		h.ok(h.WaitNode(t.Context(), fresh))
		promoted := make(chan error, 1)
		go func() { promoted <- h.promote(context.WithoutCancel(t.Context()), fresh) }()
		h.Cut(fresh, through, true)
		h.more(l, 20, 60*time.Second)
		h.Cut(fresh, through, false)
		h.ok(<-promoted)
		// An old node goes, while another is cut off for a moment.
		gone := round
		h.ok(h.Lose(gone))
		h.ok(h.Change(t.Context(), ledger.MemberRemove, h.Nodes[gone].ID, ""))
		h.more(l, 30, 60*time.Second)
	}
	lead, err := h.Leader(t.Context())
	h.ok(err)
	st, err := h.Status(t.Context(), lead)
	h.ok(err)
	voters := 0
	for _, m := range st.GetMembers() {
		if m.GetVoter() {
			voters++
		}
	}
	if voters != 3 || len(st.GetMembers()) != 3 {
		t.Errorf("got %d voters of %d members, want 3 of 3: %v", voters, len(st.GetMembers()), st.GetMembers())
	}
	h.end()
}

// promote gives a node its vote, as soon as the cluster can.
func (h *harness) promote(ctx context.Context, i int) error {
	return Eventually(ctx, 90*time.Second, "vote", func(ctx context.Context) error {
		return h.TryChange(ctx, ledger.MemberPromote, h.Nodes[i].ID, "")
	})
}
