package oversight

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// submitAs submits an event with a verdict, since this world's edge has no arguments to evaluate.
func (w *world) submitAs(outcome ledger.VerdictOutcome, s ledgertest.Signed, addenda ...nhi.Digest) ledger.EventResult {
	s.Event.Addenda, w.f.Verdict.Outcome = addenda, outcome
	if outcome == ledger.VerdictNeedsOversight {
		w.f.Verdict.Chains, w.f.Verdict.Policies = []string{"payments"}, []string{"pay"}
	}
	defer func() { w.f.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow} }()
	return w.f.Submit(s)[0]
}

func (w *world) erasable(arguments nhi.Digest) kind.Action {
	a := w.action(0)
	a.Parameters, a.Arguments = []byte("{}"), arguments
	return a
}

func (w *world) askErasable(outcome ledger.VerdictOutcome, arguments nhi.Digest, change ...func(*kind.RequestBody)) ledger.EventResult {
	b := w.requestBody(w.erasable(arguments))
	for _, c := range change {
		c(b)
	}
	return w.submitAs(outcome, w.asBot(kind.Request, b), arguments)
}

func (w *world) openErasable(arguments nhi.Digest, change ...func(*kind.RequestBody)) uint64 {
	w.t.Helper()
	return w.ok(w.askErasable(ledger.VerdictNeedsOversight, arguments, change...)).Index
}

func (w *world) claimErasable(id uint64) ledger.EventResult {
	return w.submitAs(ledger.VerdictAllow, w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest}))
}

func (w *world) suggest(id uint64, arguments nhi.Digest) ledger.EventResult {
	b := w.decision(kind.Edit, id)
	b.Arguments = arguments
	return w.submitAs(ledger.VerdictAllow, w.f.Event(w.id["bob"], kind.Decide, b), text, arguments)
}

func inSlot(slot uint32) func(*kind.RequestBody) {
	return func(b *kind.RequestBody) { b.Key, b.Execution = kind.SlotKey(nhi.Digest{7}, slot), nhi.Digest{8} }
}

func TestSlots(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	first := w.openErasable(nhi.Digest{1}, inSlot(0))
	w.want(w.askErasable(ledger.VerdictAllow, nhi.Digest{2}, inSlot(0)), verify.OutcomeExists, kind.ReasonDuplicate)
	key := kind.SlotKey(nhi.Digest{7}, 99) // of a plain request, the last bytes are not a slot
	w.ask(func(b *kind.RequestBody) { b.Key = key })
	w.want(w.askErasable(ledger.VerdictAllow, nhi.Digest{2}, inSlot(1)), verify.OutcomeExists, kind.ReasonDuplicate)
	third := w.ok(w.askErasable(ledger.VerdictAllow, nhi.Digest{2}, inSlot(2))).Index
	w.openErasable(nhi.Digest{3}, inSlot(0), func(b *kind.RequestBody) { b.Action.Operation = "refund" })
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if got, next := Series(v, key, new(w.action(1))); !slices.Equal(got, []uint64{first, third}) || next != 3 {
			t.Errorf("got requests %v and slot %d, want [%d %d] and 3", got, next, first, third)
		}
	})
	w.want(w.submitAs(ledger.VerdictAllow, w.asBot(kind.Request, w.requestBody(w.erasable(nhi.Digest{4})))), verify.OutcomeInvalid, kind.ReasonInvalid)
	w.wantSameReplay(t)
}

func TestFencingTokenIgnoresSalt(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	token := func(arguments nhi.Digest, slot uint32) kind.FencingToken {
		return detail(t, kind.DecodeOpened, w.ok(w.askErasable(ledger.VerdictAllow, arguments, inSlot(slot)))).Claimed.Token
	}
	state := w.f.Backup()
	lost := token(nhi.Digest{1}, 0)
	w.f.Advance(time.Minute)
	w.f.Restore(state)
	w.pass(time.Second)
	if again, other := token(nhi.Digest{2}, 0), token(nhi.Digest{3}, 1); again != lost || other == lost {
		t.Errorf("got %x for the repeat and %x for the next slot, want only the first to be %x", again, other, lost)
	}
}

func TestEditOfErasableAction(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	id, suggested := w.openErasable(nhi.Digest{1}), nhi.Digest{2}
	plain := w.decision(kind.Edit, id)
	plain.Parameters = []byte(`{"amount":1}`)
	w.want(w.sign("bob", plain), verify.OutcomeInvalid, kind.ReasonInvalid)
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if checkEditForm(t.Context(), v, w.f.Event(w.id["bob"], kind.Decide, plain).Event, nil) == nil {
			t.Error("the edge would log plain parameters for an erasable action")
		}
	})
	w.want(w.suggest(w.ask().Request, suggested), verify.OutcomeInvalid, kind.ReasonInvalid)
	w.want(w.suggest(id, nhi.Digest{1}), verify.OutcomeInvalid, kind.ReasonInvalid)
	vote := w.ok(w.suggest(id, suggested)).Index
	if a := w.get(id); a.Outcome() != "edited" || a.SuggestedArguments != suggested || a.Denial != vote {
		t.Fatalf("got %+v, want the edit", a)
	}

	supersede := func(b *kind.RequestBody) { b.Supersedes = id }
	w.want(w.askErasable(ledger.VerdictAllow, nhi.Digest{3}, supersede, inSlot(0)), verify.OutcomeConflict, kind.ReasonDigest)
	next := w.ok(w.askErasable(ledger.VerdictAllow, suggested, supersede, inSlot(0))).Index
	if got := w.get(id).SupersededBy; got != next || !w.get(next).Allowed {
		t.Errorf("got successor %d, want the allowed action %d", got, next)
	}
	w.want(w.askErasable(ledger.VerdictAllow, suggested, supersede, inSlot(1)), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
}

func TestErasedArgumentsAuthorizeNothing(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	pending, approved := w.openErasable(nhi.Digest{1}), w.openErasable(nhi.Digest{2})
	w.approve(approved, "bob")
	for _, id := range []uint64{pending, approved} {
		w.f.Accepted(w.f.Submit(w.f.Event(w.f.Authority, registry.KindErase, &registry.EraseBody{Index: id}))...)
	}
	for _, r := range []ledger.EventResult{
		w.claimErasable(approved), w.vote(pending, "bob", kind.Approve), w.sign("carol", w.decision(kind.Approve, pending)),
		w.sign("dave", w.decision(kind.BreakGlass, pending)), w.suggest(pending, nhi.Digest{3}),
	} {
		w.want(r, verify.OutcomeClosed, kind.ReasonErased)
	}
	w.ok(w.vote(pending, "bob", kind.Deny))
	if !w.wantState(pending, kind.StateDenied).ArgumentsErased {
		t.Error("the request does not show the erasure")
	}
	w.wantSameReplay(t)
}

func TestRestoreReopensErasableAction(t *testing.T) {
	w := newTreasury(t, level.ToolControl, 1)
	id, allowed := w.openErasable(nhi.Digest{1}), w.record(asCall("1"))
	w.approve(id, "bob")
	state := w.f.Backup()
	w.f.Advance(time.Minute)
	w.f.Restore(state)
	w.pass(time.Second)
	w.want(w.claimErasable(id), verify.OutcomeNeedsApproval, kind.ReasonRestored)
	w.confirm(id, "bob")
	w.ok(w.claimErasable(id))
	w.want(w.askFor(5, asCall("1")), verify.OutcomeExists, kind.ReasonDuplicate)
	w.ok(w.submit(w.asBot(kind.Report, &kind.ReportBody{Request: allowed.Request, Token: allowed.Claimed.Token, Result: kind.ResultFailed})))
	w.wantSameRestore(t, state)
}

func TestLevel3RefusesToolControlFields(t *testing.T) {
	w := newTreasury(t, level.V3, 1)
	id, some := w.ask(func(b *kind.RequestBody) { b.Key = text }).Request, nhi.Digest{1}
	action, digest := w.action(500), w.get(id).ActionDigest
	invalid := w.erasable(some) // a level 3 binary never gets to the check of its parameters
	invalid.Parameters = action.Parameters
	edit := w.decision(kind.Edit, id)
	edit.Arguments = some
	for i, s := range []ledgertest.Signed{
		w.asBot(kind.Request, w.requestBody(w.erasable(some))),
		w.asBot(kind.Request, canon.MustMarshal(w.requestBody(invalid))),
		w.asBot(kind.Request, &kind.RequestBody{Action: action, Rendered: some, Execution: some}),
		w.asBot(kind.Request, &kind.RequestBody{Action: action, Rendered: some, Call: some}),
		w.asBot(kind.Request, &kind.RequestBody{Action: action, Rendered: some, Conversation: some}),
		w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: digest, Call: some}),
		w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: digest, Conversation: some}),
		w.f.Event(w.id["bob"], kind.Decide, edit),
	} {
		r := w.want(w.submitAs(ledger.VerdictAllow, s, text, some), verify.OutcomeInvalid, kind.ReasonInvalid)
		if got, want := detail(t, kind.DecodeRefusal, r).Hint, "the body is not canonical: unknown field"; got != want {
			t.Errorf("event %d: got hint %q, want %q", i, got, want)
		}
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			if err := checkLevel(t.Context(), v, s.Event, nil); err == nil || !strings.Contains(err.Error(), "feature level 4") {
				t.Errorf("event %d: got %v at the edge, want the level", i, err)
			}
		})
	}
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if _, next := Series(v, text, &action); next != 0 {
			t.Error("a request took a slot at level 3")
		}
	})
}
