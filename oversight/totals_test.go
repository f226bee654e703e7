package oversight

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// totalsWorld has a total of payments by payee: above 100 needs approval, and above 1,000 is denied.
type totalsWorld struct {
	*world
	total kind.Total
}

func newTotalsWorld(t *testing.T, change func(*kind.Total)) *totalsWorld {
	return newTotalsWorldAt(t, level.ToolControl, change)
}

func newTotalsWorldAt(t *testing.T, active uint32, change func(*kind.Total)) *totalsWorld {
	w := &totalsWorld{newWorldAt(t, active), kind.Total{
		Name: "paid", Operations: []string{"pay"}, Amount: "amount", GroupBy: []string{"payee"}, Scope: kind.ScopePerson, Window: int64(24 * time.Hour),
	}}
	if change != nil {
		change(&w.total)
	}
	w.f.Accepted(w.f.Submit(w.policy())...)
	return w
}

func (w *totalsWorld) policyBody() *kind.PublishBody {
	const pay = ` forbid (principal, action == Action::"pay", resource) when `
	b := w.publishBody(hardText+`@id("most")`+pay+`{ context.totals.paid > 1000 };`,
		`@id("sum") @oversight("payments")`+pay+`{ context.totals.paid > 100 };
		@id("large-sum") @oversight("payments")`+pay+`{ context.totals.paid > 500 };`, w.chain("payments", 1, "bob", "erin"))
	var err error
	if b.Totals, err = kind.EncodeTotals([]kind.Total{w.total}); err != nil {
		w.t.Fatal(err)
	}
	return b
}

func (w *totalsWorld) policy() ledgertest.Signed {
	return w.f.Event(w.f.Authority, kind.Publish, w.policyBody())
}

type testSecret struct{ noPlaintext }

func (testSecret) KeyedDigest(b []byte) (nhi.Digest, error) {
	return sha256.Sum256(append([]byte("secret"), b...)), nil
}

// evaluate makes the edge's verdict now, and returns a function that submits the event with it.
func (w *world) evaluate(s ledgertest.Signed) func() ledger.EventResult {
	w.t.Helper()
	var verdict ledger.Verdict
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		chain, _ := registry.ResolveChain(ledger.RegistryView(v), s.Event.Link, v.NextIndex()) // nil without a link
		engine, err := authz.Compile(CurrentPolicy(v).Bundle)
		if err != nil {
			w.t.Fatal(err)
		}
		d, findings, err := w.o.Evaluate(v, s.Event, chain, Evaluator{Engine: engine, Plaintext: testSecret{}})
		if err != nil {
			w.t.Fatal(err)
		}
		verdict = ledger.Verdict{Chains: d.Chains, Policies: d.Policies, Findings: findings, Outcome: map[authz.Outcome]ledger.VerdictOutcome{
			authz.Deny: ledger.VerdictDeny, authz.Allow: ledger.VerdictAllow, authz.NeedsOversight: ledger.VerdictNeedsOversight,
		}[d.Outcome]}
	})
	return func() ledger.EventResult {
		w.f.Verdict = verdict
		defer func() { w.f.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow} }()
		return w.f.Submit(s)[0]
	}
}

// payment is a request without an idempotency key, as released clients sign it.
func (w *totalsWorld) payment(agent string, parameters map[string]any, change ...func(*kind.RequestBody)) ledgertest.Signed {
	a, err := kind.NewAction(w.id[agent].ID, "pay", "invoice", "", parameters)
	if err != nil {
		w.t.Fatal(err)
	}
	b := w.requestBody(*a)
	for _, c := range change {
		c(b)
	}
	if link := map[string]*ledgertest.Link{"bot": w.link, "worker": w.worker}[agent]; link != nil {
		return w.f.Under(link, w.id[agent], kind.Request, account, b)
	}
	return w.f.Event(w.id[agent], kind.Request, b)
}

func toAcme(amount any) map[string]any { return map[string]any{"amount": amount, "payee": "acme"} }

func (w *totalsWorld) allowed(s ledgertest.Signed) {
	w.t.Helper()
	w.want(w.evaluate(s)(), verify.OutcomeNotFound, kind.ReasonNotNeeded)
}

func (w *totalsWorld) held(s ledgertest.Signed) uint64 {
	w.t.Helper()
	id := detail(w.t, kind.DecodeOpened, w.want(w.evaluate(s)(), verify.OutcomeAccepted, "")).Request
	w.wantState(id, kind.StatePending)
	return id
}

func (w *totalsWorld) claimAsBot(id uint64) ledger.EventResult {
	return w.evaluate(w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest}))()
}

// wantSum checks the sum of all counters, and returns the number of rows besides the declarations.
func (w *totalsWorld) wantSum(want int64) (rows int) {
	w.t.Helper()
	var got int64
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		v.Scan(TableTotal, nil, []byte{1}, false, func(key, _ []byte) bool {
			if rows++; len(key) == len(counterKey(nhi.Digest{})) {
				got += loadCounter(v, nhi.Digest(key[1:])).value()
			}
			return true
		})
	})
	if got != want {
		w.t.Fatalf("got a total of %d, want %d", got, want)
	}
	return rows
}

func (w *totalsWorld) wait(d time.Duration) {
	w.f.Advance(d)
	w.f.Certify()
	w.f.Tick()
}

func TestTotalMakesAVerdictStaleOnlyAtAThreshold(t *testing.T) {
	w := newTotalsWorld(t, nil)
	last := w.payment("bot", toAcme(1))
	first, second, third := w.evaluate(w.payment("bot", toAcme(60))), w.evaluate(w.payment("worker", toAcme(40))), w.evaluate(last)
	w.want(first(), verify.OutcomeNotFound, kind.ReasonNotNeeded)
	w.want(second(), verify.OutcomeNotFound, kind.ReasonNotNeeded)
	if r := third(); r.State != ledger.Stale {
		t.Fatalf("got %v, %v, want a stale verdict", r.State, r.Outcome)
	}
	w.wantSum(100)
	w.held(last)
	w.allowed(w.payment("bot", map[string]any{"amount": 100, "payee": "globex"}))
}

func TestTotalCountsEveryAllowedAnswerOnce(t *testing.T) {
	w := newTotalsWorld(t, nil)
	keyless := w.payment("bot", toAcme(1))
	w.allowed(keyless)
	w.evaluate(keyless)() // a retry of the same event
	w.wantSum(1)
	for range 2 { // the client can act on both answers
		w.want(w.evaluate(w.payment("bot", toAcme(10), func(b *kind.RequestBody) { b.Key[0] = 1 }))(), verify.OutcomeAccepted, "")
	}
	w.wantSum(21)
	recorded := func(b *kind.RequestBody) { b.Key[0], b.Execution[0] = 2, 2 }
	w.want(w.evaluate(w.payment("bot", toAcme(30), recorded))(), verify.OutcomeAccepted, "")
	w.want(w.evaluate(w.payment("bot", toAcme(30), recorded))(), verify.OutcomeExists, kind.ReasonDuplicate)
	w.wait(time.Hour) // the action is never reported
	w.wantSum(51)
}

func TestTotalDeniesWhatItCannotCount(t *testing.T) {
	w := newTotalsWorld(t, nil)
	for _, parameters := range []map[string]any{
		toAcme(-1), toAcme("0.5"), toAcme("ten"), toAcme(true), toAcme([]int{1}), {"payee": "acme"}, {"amount": 1},
		{"amount": 1001, "payee": "acme", "totals": map[string]int{"paid": 0}},
	} {
		if r := w.evaluate(w.payment("bot", parameters))(); r.Outcome != verify.OutcomeDenied {
			t.Errorf("%v: got %v, want a denial", parameters, r.Outcome)
		}
	}
	w.wantSum(0)
}

func TestTotalScopes(t *testing.T) {
	for _, c := range []struct {
		scope         kind.TotalScope
		first, second string
		shared        bool
	}{
		{kind.ScopeAgent, "bot", "bot", true}, {kind.ScopeAgent, "bot", "worker", false},
		{kind.ScopePerson, "worker", "alice", true}, {kind.ScopePerson, "bot", "carol", false}, {kind.ScopePerson, "bot", "other", false},
		{kind.ScopeAccount, "bot", "worker", true}, {kind.ScopeAccount, "bot", "other", false},
		{kind.ScopeTenant, "bot", "carol", true},
	} {
		w := newTotalsWorld(t, func(total *kind.Total) { total.Scope = c.scope })
		w.allowed(w.payment(c.first, toAcme(60)))
		if shared := w.evaluate(w.payment(c.second, toAcme(60)))().Outcome == verify.OutcomeAccepted; shared != c.shared {
			t.Errorf("scope %s, %s and %s: got shared %t, want %t", c.scope, c.first, c.second, shared, c.shared)
		}
	}
}

func TestTotalReturnsOnlyUnclaimedAmounts(t *testing.T) {
	w := newTotalsWorld(t, nil)
	w.allowed(w.payment("bot", toAcme(100)))
	ask := func(amount int) uint64 { return w.held(w.payment("bot", toAcme(amount))) }
	failed, cancelled, lapsed, denied, alsoDenied := ask(1), ask(2), ask(4), ask(8), ask(16)
	ask(512) // expires; it also takes the total past large-sum, which must not void the first approval
	w.wantSum(643)
	w.approve(failed, "bob")
	w.approve(lapsed, "bob")
	claimed := detail(t, kind.DecodeClaimed, w.want(w.claimAsBot(failed), verify.OutcomeAccepted, ""))
	w.f.Accepted(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: failed, Token: claimed.Token, Result: kind.ResultFailed})))
	w.f.Accepted(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: cancelled})))
	w.wantSum(641)

	both := &kind.DecideBody{Choice: kind.Deny}
	for _, id := range []uint64{denied, alsoDenied} {
		both.Ballots = append(both.Ballots, kind.Ballot{Request: id, ActionDigest: w.get(id).ActionDigest, RequestDigest: w.get(id).RequestDigest})
	}
	w.f.Accepted(w.f.Submit(w.f.Event(w.id["bob"], kind.Decide, both))...)
	w.wantSum(617)
	w.wait(3 * time.Hour)
	w.wantState(lapsed, kind.StateLapsed)
	w.wantSum(101)
	w.wait(20 * time.Hour)
	w.wantSum(101)
	w.wait(2*time.Hour + time.Minute)
	if rows := w.wantSum(0); rows != 0 {
		t.Errorf("got %d rows after the window, want none", rows)
	}
}

func TestTotalCountsAClaimInTheNextPeriod(t *testing.T) {
	w := newTotalsWorld(t, func(total *kind.Total) { total.Window, total.Period = 0, kind.PeriodDay })
	end := w.f.Now + int64(time.Minute)
	w.o.cfg.PeriodEnd = func(ledger.View, kind.Period, int64) int64 { return end }
	claimed, cancelled := w.held(w.payment("bot", toAcme(200))), w.held(w.payment("bot", toAcme(50)))
	w.approve(claimed, "bob")
	w.wait(2 * time.Minute)
	end += int64(24 * time.Hour)
	w.wantSum(0)
	w.want(w.claimAsBot(claimed), verify.OutcomeAccepted, "")
	w.f.Accepted(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: cancelled})))
	if rows := w.wantSum(200); rows != 1 {
		t.Errorf("got %d rows, want only the counter", rows)
	}
}

func TestPublishingTotals(t *testing.T) {
	w := newTotalsWorld(t, nil)
	w.allowed(w.payment("bot", toAcme(100)))
	w.total.Operations = append(w.total.Operations, "transfer")
	w.f.Accepted(w.f.Submit(w.policy())...)
	w.held(w.payment("bot", toAcme(1)))

	wantHeld := func(w *totalsWorld, b *kind.PublishBody, want string) {
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			if err := holdPublish(t.Context(), v, w.f.Event(w.f.Authority, kind.Publish, b).Event, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
	dropped := w.policyBody()
	dropped.Totals = nil
	wantHeld(w, dropped, "no longer declares totals")
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if p := CurrentPolicy(v); p.Digest != p.Bundle.Digest() || p.Digest == bundleOf(dropped).Digest() {
			t.Error("the policy's digest does not cover its totals")
		}
		if want := `action in [Action::"pay", Action::"transfer"]`; !strings.Contains(ForbidCounted(v), want) {
			t.Errorf("enforcers get %q, want %q", ForbidCounted(v), want)
		}
	})
	w.publish(w.chain("payments", 1, "bob"))
	w.allowed(w.payment("bot", map[string]any{"amount": 1}))

	old := &totalsWorld{newWorldAt(t, level.ToolControl-1), w.total}
	wantHeld(old, old.policyBody(), "require feature level 4")
	old.want(old.f.Submit(old.policy())[0], verify.OutcomeInvalid, kind.ReasonInvalid)
}
