package oversight

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// asCall makes a request one execution of a tool call in the conversation "chat".
func asCall(id string) func(*kind.RequestBody) {
	return func(b *kind.RequestBody) {
		b.Key, b.Execution = kind.CallDigest("key of "+id), kind.CallDigest("execution of "+id)
		b.Call, b.Conversation = kind.CallDigest(id), kind.CallDigest("chat")
	}
}

func (w *world) record(change ...func(*kind.RequestBody)) *kind.Opened {
	w.t.Helper()
	return detail(w.t, kind.DecodeOpened, w.ok(w.askFor(5, change...)))
}

func (w *world) wantCall(id string, request, last uint64) {
	w.t.Helper()
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if got, ok := FindByCall(v, w.id["bot"].ID, kind.CallDigest(id)); got != request || ok != (request != 0) {
			w.t.Errorf("call %s: got request %d, want %d", id, got, request)
		}
		if got, ok := LastInConversation(v, w.id["bot"].ID, kind.CallDigest("chat")); got != last || ok != (last != 0) {
			w.t.Errorf("got last claim %d, want %d", got, last)
		}
		if got, ok := FindByCall(v, w.id["other"].ID, kind.CallDigest(id)); ok {
			w.t.Errorf("call %s: another agent got request %d", id, got)
		}
	})
}

func (w *world) countRows() (n int) {
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		for _, table := range Tables() {
			v.Scan(table, nil, nil, false, func(_, _ []byte) bool { n++; return true })
		}
	})
	return n
}

func TestAllowedActionRunsOnce(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	opened := w.record(asCall("1"))
	id := opened.Request
	a := w.wantState(id, kind.StateClaimed)
	if !a.Allowed || a.Claim != id || a.Token != opened.Claimed.Token || a.RequestDigest != opened.RequestDigest || !slices.Equal(a.Policies, []string{"all"}) {
		t.Errorf("got %+v, want an action that the policy all allowed and %+v claimed", a, opened)
	}
	w.wantCall("1", id, id)

	replay := w.want(w.askFor(5, asCall("1"), func(b *kind.RequestBody) { b.Execution[0]++ }), verify.OutcomeExists, kind.ReasonDuplicate)
	if got := detail(t, kind.DecodeRefusal, replay).Index; got != id {
		t.Errorf("the replay names request %d, want %d", got, id)
	}
	w.want(w.claim(id), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
	w.want(w.submit(w.asBot(kind.Cancel, &kind.RefBody{Request: id})), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
	w.want(w.vote(id, "bob", kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.sign("dave", w.decision(kind.BreakGlass, id)), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)

	w.want(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: id, Result: kind.ResultExecuted})), verify.OutcomeConflict, kind.ReasonBadToken)
	w.ok(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: id, Token: a.Token, Result: kind.ResultExecuted})))
	unreported := w.record(asCall("2")).Request
	w.pass(StartWindow + ReportWindow + time.Second)
	w.wantState(id, kind.StateExecuted)
	if w.wantState(unreported, kind.StateUnknown).ReviewDue || len(w.reviewsDue()) != 0 {
		t.Error("an unreported allowed action needs a review")
	}
	w.wantNotices(id)
	w.wantNotices(unreported)

	w.ok(w.sign("bob", &kind.StopBody{Agent: w.id["bot"].ID}))
	w.want(w.askFor(5, asCall("3")), verify.OutcomeFrozen, kind.ReasonStopped)
	w.wantCall("3", 0, unreported)
	w.wantSameReplay(t)
}

func TestAllowedActionReserves(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	reserve := func(b *kind.RequestBody) { b.Reserve = []kind.Reservation{{Meter: "tokens", Amount: 600}} }
	opened := w.record(asCall("1"), reserve)
	if got := opened.Claimed.Leases; !slices.Equal(got, []uint64{opened.Request}) {
		t.Errorf("got leases %v, want one", got)
	}
	w.want(w.askFor(5, asCall("2"), reserve), verify.OutcomeQuotaExhausted, "")
	w.wantCall("2", 0, opened.Request)
}

func TestListAllowedActions(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	first, asked, last := w.record(asCall("1")).Request, w.ask().Request, w.record(asCall("2")).Request
	bot := w.id["bot"].ID
	for _, c := range []struct {
		query ListQuery
		want  []uint64
	}{
		{ListQuery{}, []uint64{asked}},
		{ListQuery{Agent: bot}, []uint64{asked}},
		{ListQuery{State: kind.StateClaimed}, nil},
		{ListQuery{IncludeAllowed: true, Agent: bot}, []uint64{last, asked, first}},
		{ListQuery{IncludeAllowed: true, Before: last}, []uint64{asked, first}},
		{ListQuery{IncludeAllowed: true, State: kind.StateClaimed}, []uint64{last, first}},
		{ListQuery{IncludeAllowed: true, Agent: w.id["other"].ID}, nil},
		{ListQuery{IncludeAllowed: true, Involving: w.id["bob"].ID}, []uint64{asked}},
		{ListQuery{OnlyAllowed: true, Involving: w.id["alice"].ID}, []uint64{last, first}},
	} {
		var got []uint64
		c.query.Limit = 10
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			list, _ := ListApprovals(v, c.query)
			for _, a := range list {
				got = append(got, a.ID)
			}
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.query, got, c.want)
		}
	}
}

func TestClaimIsBoundToConversation(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	claim := func(id uint64, call, conversation string) ledger.EventResult {
		return w.submit(w.asBot(kind.Claim, &kind.ClaimBody{
			Request: id, ActionDigest: w.get(id).ActionDigest, Call: kind.CallDigest(call), Conversation: kind.CallDigest(conversation),
		}))
	}
	id := w.ask(asCall("first")).Request
	w.approve(id, "bob")
	w.want(claim(id, "repeat", "another chat"), verify.OutcomeConflict, kind.ReasonConversation)
	w.wantCall("repeat", 0, 0)
	index := w.ok(claim(id, "repeat", "chat")).Index
	w.wantCall("repeat", id, index)
	w.wantCall("first", 0, index)

	id = w.ask(asCall("second")).Request
	w.approve(id, "bob")
	w.wantCall("second", id, w.ok(claim(id, "", "")).Index)
}

func TestPruningDeletesAllowedActions(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	days := []ledger.ClassDays{{Class: ledger.RetainApprovals, Days: 2}}
	w.f.Accepted(w.f.Submit(w.f.SystemEvent(w.f.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{Floors: days, LogDays: 1, BackupDays: 1}))...)
	w.f.Accepted(w.f.Submit(w.f.Event(w.f.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: days}))...)
	pruneAfter := func(d time.Duration) {
		w.f.Advance(d)
		w.f.Certify()
		w.f.Tick()
		w.f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.f.Tenant, Class: ledger.RetainApprovals})
	}
	before := w.countRows()
	old := w.record(asCall("plain")).Request
	w.ok(w.askErasable(ledger.VerdictAllow, nhi.Digest{1}, asCall("erasable")))
	pruneAfter(30 * time.Hour)
	w.wantCall("plain", old, old+1)

	recent := w.record(asCall("recent")).Request
	pruneAfter(30 * time.Hour)
	w.wantCall("plain", 0, recent)
	w.wantCall("recent", recent, recent)
	if pruneAfter(30 * time.Hour); w.countRows() != before {
		t.Errorf("got %d rows after pruning, want %d", w.countRows(), before)
	}
}

func TestEndedActionKeepsACompactRow(t *testing.T) {
	w := newTreasury(t, level.CompactRows, 1)
	reported, unreported := w.record(asCall("1")), w.ok(w.askErasable(ledger.VerdictAllow, nhi.Digest{1}, asCall("2"))).Index
	want := *w.get(reported.Request)
	report := w.ok(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: want.ID, Token: want.Token, Result: kind.ResultFailed, Digest: nhi.Digest{7}})))
	want.State, want.Since, want.Report, want.Result, want.ResultDigest = kind.StateFailed, report.Time, report.Index, kind.ResultFailed, nhi.Digest{7}
	w.publish(w.chain("payments", 1, "bob"))
	w.pass(StartWindow + ReportWindow + time.Second)

	if diff := cmp.Diff(&want, w.get(want.ID), cmp.AllowUnexported(want), cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("the request (-want +got):\n%s", diff)
	}
	late := w.ok(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: unreported, Token: w.get(unreported).Token, Result: kind.ResultExecuted})))
	if got := w.wantState(unreported, kind.StateUnknown).Report; got != late.Index {
		t.Errorf("got report %d, want %d", got, late.Index)
	}
	w.want(w.askFor(5, asCall("1")), verify.OutcomeExists, kind.ReasonDuplicate)
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if loadCompact(v, want.ID) == nil || loadCompact(v, unreported) == nil {
			t.Error("an ended action has a full row")
		}
		if list, _ := ListApprovals(v, ListQuery{OnlyAllowed: true, Agent: want.Agent, Involving: w.id["alice"].ID, Limit: 10}); len(list) != 2 {
			t.Errorf("got %d allowed actions, want 2", len(list))
		}
		if got := forgetEvicted(v, want.ID, unreported); len(got) != 1 || keyIndex(got[0].Key) != want.ID {
			t.Errorf("got %v, want only request %d forgotten", got, want.ID)
		}
	})
	w.wantSameReplay(t)
}

func TestPruningDeletesOwnersToolCalls(t *testing.T) {
	for at, deleted := range map[uint32]bool{level.V6: false, level.OwnerCallPrune: true} {
		w := newOwnerWorld(t, at)
		days := []ledger.ClassDays{{Class: ledger.RetainApprovals, Days: 2}}
		w.f.Accepted(w.f.Submit(w.f.SystemEvent(w.f.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{Floors: days, LogDays: 1, BackupDays: 1}))...)
		w.f.Accepted(w.f.Submit(w.f.Event(w.f.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: days}))...)
		prune := func() {
			w.pass(100 * time.Hour)
			w.f.Certify()
			w.f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.f.Tenant, Class: ledger.RetainApprovals})
		}
		refund := w.record(asCall("refund")).Request
		prune()
		before := w.countRows()
		w.ok(w.claimPrompted(w.record(asTool, asCall("prompted")).Request))
		confirmed := w.record(asTool, asCall("confirmed")).Request
		w.ok(w.relay("alice", kind.AssuranceSession, w.decision(kind.Approve, confirmed)))
		w.mustClaim(confirmed)
		prune()
		prune()
		const acts = 1 // the index by which alice's erasure finds her decision
		if got := w.countRows(); got == before+acts != deleted {
			t.Errorf("level %d: got %d rows after pruning and %d before the calls", at, got, before)
		}
		w.wantState(refund, kind.StateExpired)
	}
}
