package oversight

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// newSharedTotal has one total for the tenant, so that dave can read it after bot is gone.
func newSharedTotal(t *testing.T, active uint32) *totalsWorld {
	return newTotalsWorldAt(t, active, func(total *kind.Total) { total.Scope = kind.ScopeTenant })
}

func (w *totalsWorld) republish(change func(*kind.PublishBody)) {
	b := w.policyBody()
	change(b)
	w.f.Accepted(w.f.Submit(w.f.Event(w.f.Authority, kind.Publish, b))...)
}

func (w *totalsWorld) askChain(c kind.Chain) {
	w.republish(func(b *kind.PublishBody) { b.Chains = w.publishBody("", "", c).Chains })
}

func addRule(b *kind.PublishBody) {
	b.Soft += `@id("new") @oversight("payments") forbid (principal, action == Action::"pay", resource) when { context.amount == 300 };`
}

// askTeam makes the chain ask the agent's team, and returns a function that moves the agent out of it.
func (w *totalsWorld) askTeam() (move func()) {
	parent := teamAccount
	w.o.cfg.Ancestors = func(v ledger.View, _ nhi.ID) []nhi.ID { return []nhi.ID{parent, v.Tenant().ID} }
	w.ok(w.sign("authority", &kind.TeamBody{Account: teamAccount, Supervision: "off", People: w.ids("bob")}))
	w.askChain(kind.Chain{Name: "payments", Steps: []kind.Step{teamStep(1)}})
	return func() { parent = nhi.ID{0xac, 3} }
}

// wantCounted checks what the next action finds in the total, before it adds 1.
func (w *totalsWorld) wantCounted(want int64) {
	w.t.Helper()
	if r := w.evaluate(w.payment("dave", toAcme(1)))(); r.State == ledger.Stale {
		w.t.Fatal("the verdict is stale")
	}
	w.wantSum(want + 1)
}

func TestTotalAfterEachEndOfARequest(t *testing.T) {
	const amount = 300
	for name, c := range map[string]struct {
		after              func(w *totalsWorld, id uint64)
		atLevel6, atLevel7 int64
	}{
		"denied": {func(w *totalsWorld, id uint64) { w.ok(w.vote(id, "bob", kind.Deny)) }, 0, 0},
		"edited": {func(w *totalsWorld, id uint64) {
			edit := w.decision(kind.Edit, id)
			edit.Parameters = []byte(`{"amount":200,"payee":"acme"}`)
			w.ok(w.sign("bob", edit))
		}, 0, 0},
		"cancelled": {func(w *totalsWorld, id uint64) { w.ok(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: id}))) }, 0, 0},
		"withdrawn": {func(w *totalsWorld, id uint64) {
			w.approve(id, "bob")
			w.ok(w.sign("bob", w.decision(kind.Retract, id)))
		}, 0, 0},
		"expired": {func(w *totalsWorld, _ uint64) { w.wait(3 * time.Hour) }, 0, 0},
		"lapsed": {func(w *totalsWorld, id uint64) {
			w.approve(id, "bob")
			w.wait(3 * time.Hour)
		}, 0, 0},
		"expired under a kill switch": {func(w *totalsWorld, _ uint64) {
			w.ok(w.sign("authority", &kind.StopBody{Agent: w.id["bot"].ID}))
			w.wait(3 * time.Hour)
		}, 0, 0},
		"cancelled after a restore": {func(w *totalsWorld, id uint64) {
			w.restore()
			w.ok(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: id})))
		}, 0, 0},

		"voided by a new rule": {func(w *totalsWorld, _ uint64) { w.republish(addRule) }, amount, 0},
		"voided by a changed rule": {func(w *totalsWorld, _ uint64) {
			w.republish(func(b *kind.PublishBody) { b.Soft = strings.Replace(b.Soft, "> 100 ", "> 150 ", 1) })
		}, amount, 0},
		"voided by a hard rule": {func(w *totalsWorld, _ uint64) {
			w.republish(func(b *kind.PublishBody) {
				b.Hard = strings.Replace(b.Hard, "context.totals.paid > 1000", "context.amount == 300", 1)
			})
		}, amount, 0},
		"voided by a changed chain": {func(w *totalsWorld, _ uint64) { w.askChain(w.chain("payments", 1, "carol")) }, amount, 0},
		"voided once approved": {func(w *totalsWorld, id uint64) {
			w.approve(id, "bob")
			w.republish(addRule)
		}, amount, 0},
		"approver gone": {func(w *totalsWorld, id uint64) {
			w.approve(id, "bob")
			w.status("bob", registry.KindSuspend)
		}, amount, 0},
		"agent revoked": {func(w *totalsWorld, _ uint64) { w.status("bot", registry.KindRevoke) }, amount, 0},
		"owner revoked": {func(w *totalsWorld, _ uint64) { w.status("alice", registry.KindRevoke) }, amount, 0},
		"delegation revoked": {func(w *totalsWorld, id uint64) {
			w.ok(w.f.Submit(w.f.Event(w.f.Authority, registry.KindRevokeLink, &registry.RevokeLinkBody{Link: w.get(id).Link}))[0])
		}, amount, 0},

		// These requests can still run.
		"another rule changed": {func(w *totalsWorld, _ uint64) {
			w.republish(func(b *kind.PublishBody) { b.Soft = strings.Replace(b.Soft, "> 500 ", "> 600 ", 1) })
		}, amount, amount},
		"kill switch":     {func(w *totalsWorld, _ uint64) { w.ok(w.sign("authority", &kind.StopBody{Agent: w.id["bot"].ID})) }, amount, amount},
		"agent suspended": {func(w *totalsWorld, _ uint64) { w.status("bot", registry.KindSuspend) }, amount, amount},
		"reopened by a restore": {func(w *totalsWorld, id uint64) {
			w.approve(id, "bob")
			w.restore()
			w.wantState(id, kind.StatePending)
		}, amount, amount},
	} {
		t.Run(name, func(t *testing.T) {
			for active, want := range map[uint32]int64{level.V6: c.atLevel6, level.VoidedTotals: c.atLevel7} {
				w := newSharedTotal(t, active)
				c.after(w, w.held(w.payment("bot", toAcme(amount))))
				w.wantCounted(want)
			}
		})
	}
}

func (w *totalsWorld) restore() {
	state := w.f.Backup()
	w.f.Advance(time.Minute)
	w.f.Restore(state)
	w.wait(time.Minute)
}

func TestTotalAfterATeamMove(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	move := w.askTeam()
	w.held(w.payment("bot", toAcme(200)))
	w.approve(w.held(w.payment("bot", toAcme(300))), "bob")
	move()
	w.wantCounted(0)
}

func TestTotalAfterAnErasure(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	plain := w.held(w.payment("bot", toAcme(300)))
	var counted share
	w.f.WithView(w.f.Tenant, func(v ledger.View) { counted = sharesOf(v, plain)[0] })
	w.ok(w.vote(plain, "bob", kind.Deny))

	// This world's edge cannot read addenda, so the test states its findings.
	total := totalFinding{Counter: counted.Counter, Amount: 300, High: maxTotal, Window: w.total.Window}
	w.f.Verdict.Findings = string(canon.MustMarshal(findings{Totals: canon.MustMarshal([]totalFinding{total})}))
	id := w.openErasable(nhi.Digest{1})
	w.wantSum(300)
	w.ok(w.f.Submit(w.f.Event(w.f.Authority, registry.KindErase, &registry.EraseBody{Index: id}))[0])
	w.wantCounted(0)
}

func TestVoidedAmountIsReturnedOnce(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	w.allowed(w.payment("bot", toAcme(50)))
	id := w.held(w.payment("bot", toAcme(300)))
	w.republish(addRule)
	first, second := w.evaluate(w.payment("bot", toAcme(10))), w.evaluate(w.payment("bot", toAcme(20)))
	w.want(first(), verify.OutcomeNotFound, kind.ReasonNotNeeded)
	w.want(second(), verify.OutcomeNotFound, kind.ReasonNotNeeded)
	w.ok(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: id})))
	w.wantSum(80)
	w.wantSameReplay(t)
	w.wait(26 * time.Hour)
	if rows := w.wantSum(0); rows != 0 {
		t.Errorf("got %d rows after the window, want none", rows)
	}
}

func TestVoidedRequestCountsAgainIfItRuns(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	id := w.held(w.payment("bot", toAcme(300)))
	w.approve(id, "bob")
	early := w.evaluate(w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest}))
	w.status("bob", registry.KindSuspend)
	w.wantCounted(0)
	w.status("bob", registry.KindResume)
	if r := early(); r.State != ledger.Stale {
		t.Fatalf("got %v, %v, want a stale verdict for a claim that relied on its refunded share", r.State, r.Outcome)
	}
	w.ok(w.claimAsBot(id))
	w.wantSum(301)
}

func TestRevivedRequestCannotPassALimit(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	revived := w.held(w.payment("bot", toAcme(300)))
	w.approve(revived, "bob")
	w.republish(addRule)
	w.held(w.payment("bot", toAcme(900)))
	w.republish(func(*kind.PublishBody) {})
	if r := w.claimAsBot(revived); r.Outcome != verify.OutcomeDenied {
		t.Errorf("got %v, want a denial at a total of 1,200", r.Outcome)
	}
	w.wantSum(900)
}

func TestRequestTotals(t *testing.T) {
	w := newSharedTotal(t, level.VoidedTotals)
	want := func(id uint64, values ...int64) {
		t.Helper()
		a := w.get(id)
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			got := RequestTotals(v, a)
			if len(got) != len(values) || len(got) > 0 && (got[0].Name != "paid" || got[0].Decimals != 0 || got[0].Value != values[0]) {
				t.Errorf("got %+v, want paid with the values %v", got, values)
			}
		})
	}
	w.allowed(w.payment("bot", toAcme(50)))
	id := w.held(w.payment("bot", toAcme(300)))
	w.held(w.payment("bot", toAcme(5)))
	want(id, 350)
	w.total.Decimals = 2
	w.republish(func(*kind.PublishBody) {})
	want(id, 350)
	w.ok(w.vote(id, "bob", kind.Deny))
	want(id)
}
