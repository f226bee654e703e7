//go:build linux

package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// verifiers is the number of evidence files that are downloaded and verified at once.
const verifiers = 8

// exhaustBudget makes large calls until every gateway refuses them. It calls during, if set, once the
// provider has billed some of them.
func (l *load) exhaustBudget(during func()) {
	l.t.Helper()
	for _, w := range l.workers {
		equal(l.t, "budget refusals before the large calls", w.refused("budget_exceeded"), 0)
	}
	before := l.provider.Bill().Total
	l.large.Store(true)
	if during != nil {
		waitFor(l.t, "large calls", func() bool { return l.provider.Bill().Total > before+2*dollar })
		during()
	}
	waitFor(l.t, "the budget to run out", func() bool {
		return !slices.ContainsFunc(l.workers, func(w *worker) bool { return w.refused("budget_exceeded") == 0 })
	})
}

// check stops the load and the cluster, and compares what the workers were told with the provider's
// bill, the tool's record, the evidence and the nodes' disks. The budget must be exhausted, and all
// processes must be running.
func (l *load) check() totals {
	t := l.t
	t.Helper()
	l.stopping.Store(true)
	l.running.Wait()
	l.checkMessages()
	for _, err := range l.problems {
		t.Error(err)
	}
	l.returnSpares()
	sum := l.checkBill()
	l.checkCalls()
	l.checkSpares()
	refunds := l.checkActions()
	l.checkPack(map[string]int{"unresolved-calls": sum.unresolvedCalls, "steps-ended-early": refunds, "flagged": l.flagged})
	for _, g := range l.gateways {
		g.checkNoSecrets()
		g.stop()
	}
	if l.last != nil {
		l.last()
	}
	report, nodes := l.stopAndCheck(t), len(l.cluster.Nodes)
	equal(t, "claims on all disks", report.Claims, nodes*len(l.actions))
	equal(t, "messages on all disks", report.Messages, nodes*len(l.sent))
	t.Logf("checked %d settled and %d unresolved calls, a bill of %s USD under a budget of %s USD, %d actions, %d messages and %d leaves",
		sum.settledCalls, sum.unresolvedCalls, provider.Dollars(sum.bill), provider.Dollars(loadBudget), len(l.actions), len(l.sent), report.Leaves/nodes)
	return sum
}

func (l *load) checkMessages() {
	t := l.t
	t.Helper()
	err := cluster.Eventually(t.Context(), patience, "the last messages", func(ctx context.Context) error {
		for _, w := range l.workers {
			w.receiveMessages(ctx, 0, nil)
		}
		if len(l.acked) < len(l.sent) {
			return fmt.Errorf("%d of %d have arrived", len(l.acked), len(l.sent))
		}
		return nil
	})
	if diff := cmp.Diff(l.sent, l.received); err != nil || diff != "" || len(l.sent) < len(l.workers) {
		t.Errorf("%d messages: %v (-sent +received):\n%s", len(l.sent), err, diff)
	}
}

func (l *load) checkBill() totals {
	l.t.Helper()
	sum := l.audit()
	// A large call reserves less than a dollar.
	if sum.bill > loadBudget || sum.settled+sum.held < loadBudget-dollar {
		l.t.Errorf("got %+v, want a bill within an exhausted budget of %d", sum, loadBudget)
	}
	tags := map[string]bool{}
	for _, c := range l.provider.Bill().Calls {
		if tags[c.Tag] && !isProbe(c) {
			l.t.Errorf("the provider got call %s twice", c.Tag)
		}
		tags[c.Tag] = true
	}
	return sum
}

// checkCalls verifies the evidence of every call, and that the ledger has every answered one.
func (l *load) checkCalls() {
	t := l.t
	t.Helper()
	known := map[uint64]bool{}
	var group errgroup.Group
	group.SetLimit(verifiers)
	for _, c := range l.calls() {
		known[c.id] = true
		group.Go(func() error {
			if err := l.verifyCall(c); err != nil {
				return fmt.Errorf("evidence of call %d: %w", c.id, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
	for _, w := range l.workers {
		for _, id := range w.answered {
			if !known[id] {
				t.Errorf("%s got an answer to call %d, which the ledger lacks or another answer names", w.name, id)
			}
			delete(known, id)
		}
	}
}

func (l *load) verifyCall(c *call) error {
	fetched, _, err := modelcall.Fetch(l.t.Context(), l.client, l.tenant.id, c.id, modelcall.FetchOptions{})
	if err != nil {
		return err
	}
	file, err := fetched.Encode()
	if err != nil {
		return err
	}
	_, summary, err := modelcall.Verify(bytes.NewReader(file), l.trust, verify.Options{}, modelcall.Bodies{})
	if err != nil || c.settled == nil && summary.Cost == "" {
		return err
	}
	if cost, err := money.ParseUnits(summary.Cost); err != nil || c.settled == nil || uint64(cost) != c.settled.Cost {
		return fmt.Errorf("got the cost %q, want that of the settlement %+v", summary.Cost, c.settled)
	}
	return nil
}

// checkActions checks that each action ran once, under the ledger's fencing token, and that its
// evidence verifies. No fault may have moved a payment to the next approver.
func (l *load) checkActions() (refunds int) {
	t := l.t
	t.Helper()
	counts := map[work]int{}
	var group errgroup.Group
	group.SetLimit(verifiers)
	for _, a := range l.actions {
		counts[a.work]++
		group.Go(func() error {
			if err := l.verifyAction(a); err != nil {
				return fmt.Errorf("%s %d: %w", a.work, a.id, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
	if counts[payment] < len(l.workers) || counts[refund] < len(l.workers) {
		t.Errorf("got the actions %v, want a payment and a refund per worker", counts)
	}
	// A repeated request must not have opened a second one.
	equal(t, "requests in the log", l.population("approvals"), len(l.actions))
	equal(t, "actions at the tool", len(l.executed), len(l.actions))
	return counts[refund]
}

func (l *load) verifyAction(a *action) error {
	ctx := l.t.Context()
	q, err := l.workers[0].ada.GetApproval(ctx, a.id)
	if err != nil {
		return err
	}
	if tokens := l.executed[a.resource]; len(tokens) != 1 || !bytes.Equal(tokens[0][:], q.GetFencingToken()) {
		return fmt.Errorf("it ran with the tokens %x, want once with %x", tokens, q.GetFencingToken())
	}
	file, err := approval.Fetch(ctx, l.client, l.tenant.id, a.id, approval.FetchOptions{})
	if err != nil {
		return err
	}
	_, s, err := approval.Verify(bytes.NewReader(file), l.trust, verify.Options{})
	if err != nil {
		return err
	}
	step := map[work]int{payment: 1, refund: 2}[a.work]
	if s.Action.Resource != a.resource || s.Outcome != kind.StateExecuted.String() || len(s.Votes) != 1 || s.Chains[0].Step != step {
		return fmt.Errorf("got the evidence %+v, want %s executed after one vote at step %d", s, a.resource, step)
	}
	return nil
}

// population returns the number of rows in an audit population.
func (l *load) population(name string) int {
	l.t.Helper()
	l.run(l.t, "audit", "population", name, "--out", name)
	return bytes.Count(readFiles(l.t, l.path(name+"/population.csv")), []byte("\n")) - 1
}

// checkPack verifies an audit pack offline. It must have exactly the given exceptions.
func (l *load) checkPack(want map[string]int) {
	t := l.t
	t.Helper()
	l.run(t, "audit", "pack", "--out", "pack")
	// Without the tenant's environment, the command has no way to reach the cluster.
	cmd := exec.CommandContext(t.Context(), l.bin, "verify", "pack", "--trust", "trust.txt", "-o", "json")
	cmd.Dir, cmd.Env = l.dir, []string{"HOME=" + t.TempDir()}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("verify the pack: %v\n%s", err, out)
	}
	var results []struct {
		Audit struct{ Pack *evidence.AuditPack }
	}
	if err := json.Unmarshal(out, &results); err != nil || len(results) != 1 || results[0].Audit.Pack == nil {
		t.Fatalf("got no pack summary (%v): %s", err, out)
	}
	maps.DeleteFunc(want, func(_ string, n int) bool { return n == 0 })
	got := map[string]int{}
	for _, e := range results[0].Audit.Pack.Exceptions {
		got[e.Name] = int(e.Entries)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("exceptions of the pack (-want +got):\n%s", diff)
		for _, name := range slices.Sorted(maps.Keys(got)) {
			if got[name] != want[name] {
				t.Logf("%s:\n%.3000s", name, readFiles(t, l.path("pack/entries/"+name+".csv")))
			}
		}
	}
}
