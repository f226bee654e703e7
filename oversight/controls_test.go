package oversight

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestOversight23UnreportedClaimNeedsReview(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	id := w.ask().Request
	review := &kind.ReviewBody{Request: id, Note: text}
	w.approve(id, "bob")
	w.mustClaim(id)
	w.want(w.sign("alice", review), verify.OutcomeNotFound, kind.ReasonNotFound)
	w.pass(StartWindow + ReportWindow)
	w.wantState(id, kind.StateUnknown)
	w.want(w.claim(id), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
	if got := w.reviewsDue(); !slices.Equal(got, []uint64{id}) {
		t.Fatalf("got reviews %v, want %d", got, id)
	}
	w.want(w.sign("bot", review), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.ok(w.sign("alice", review))
	if got := w.reviewsDue(); len(got) > 0 {
		t.Errorf("got reviews %v, want none", got)
	}
}

func TestOversight30BreakGlass(t *testing.T) {
	w := newOffice(t, 2, bobAndCarol, accepting(kind.AssuranceSlack), func(w *world, c *kind.Chain) {
		c.BreakGlass, c.Hold = w.ids("dave"), int64(time.Hour)
	})
	w.enroll("dave")
	first, second, denied := w.ask().Request, w.ask().Request, w.ask().Request
	w.ok(w.vote(denied, "bob", kind.Deny))
	breakGlass := func(id uint64) *kind.DecideBody { return w.decision(kind.BreakGlass, id) }
	w.want(w.sign("bob", breakGlass(first)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.relay("dave", kind.AssuranceSession, breakGlass(first)), verify.OutcomeUnauthorized, kind.ReasonAssurance)
	w.want(w.sign("dave", breakGlass(denied)), verify.OutcomeClosed, kind.ReasonOver)
	silent := breakGlass(first)
	silent.Reason = nhi.Digest{}
	w.want(w.sign("dave", silent), verify.OutcomeInvalid, kind.ReasonInvalid)

	w.ok(w.relay("dave", kind.AssurancePasskey, breakGlass(first)))
	w.wantNotices(first, "requested [bob carol]", "approved [bob carol]", "break_glass [bob carol]")
	w.mustClaim(first)
	w.want(w.sign("dave", breakGlass(second)), verify.OutcomeConflict, kind.ReasonReviewDue)

	review := &kind.ReviewBody{Request: first, Note: text}
	w.want(w.sign("dave", review), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
	w.want(w.sign("alice", review), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
	w.want(w.sign("erin", review), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.ok(w.sign("bob", review))
	w.ok(w.sign("dave", breakGlass(second)))
	w.ok(w.sign("dave", w.decision(kind.Retract, second)))
	w.want(w.claim(second), verify.OutcomeClosed, kind.ReasonOver)
	w.wantSameReplay(t)
}

func TestOversight37KillSwitch(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	var ids []uint64
	for range 2 {
		batch := make([]uint64, kind.MaxBallots)
		for i := range batch {
			batch[i] = w.ask().Request
		}
		w.ok(w.sign("bob", w.decision(kind.Approve, batch...)))
		ids = append(ids, batch...)
	}
	brief := w.ask(func(b *kind.RequestBody) { b.TTL = int64(time.Minute) }).Request
	w.approve(brief, "bob")

	bot := w.id["bot"].ID
	w.want(w.sign("bob", &kind.StopBody{}), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.sign("bob", &kind.StopBody{Agent: bot}))
	for _, id := range ids {
		w.want(w.claim(id), verify.OutcomeFrozen, kind.ReasonStopped)
	}
	w.want(w.askFor(1, func(b *kind.RequestBody) { b.Key = text }), verify.OutcomeFrozen, kind.ReasonStopped)
	delegated := w.action(500)
	delegated.Agent = w.id["worker"].ID
	w.want(w.submit(w.f.Under(w.worker, w.id["worker"], kind.Request, account, w.requestBody(delegated))), verify.OutcomeFrozen, kind.ReasonStopped)

	resume := &kind.StopBody{Agent: bot, Resume: true}
	w.want(w.sign("carol", &kind.StopBody{Agent: bot}), verify.OutcomeExists, kind.ReasonStopped)
	w.want(w.sign("carol", resume), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.want(w.sign("bot", resume), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.pass(2 * time.Minute)
	w.ok(w.sign("bob", resume))
	w.want(w.claim(brief), verify.OutcomeExpired, kind.ReasonOver)
	w.mustClaim(ids[0])

	w.ok(w.sign("authority", &kind.StopBody{}))
	w.want(w.claim(ids[1]), verify.OutcomeFrozen, kind.ReasonStopped)
}

func TestOversight38StandingGrant(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol, func(_ *world, c *kind.Chain) { c.MaxStanding = int64(time.Hour) })
	terms := func(uses uint32, d time.Duration) *kind.StandingBody {
		return &kind.StandingBody{Agent: w.id["bot"].ID, Operation: "pay", Resource: "invoice:*", AtMost: []byte(`{"amount":500}`), Uses: uses, Duration: int64(d)}
	}
	w.want(w.sign("bob", terms(20, 2*time.Hour)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.sign("erin", terms(20, time.Hour)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.relay("bob", kind.AssuranceSession, terms(20, time.Hour)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	grant := w.ok(w.sign("bob", terms(20, time.Hour))).Index

	w.wantState(w.ok(w.askFor(501)).Index, kind.StatePending)
	var ids []uint64
	for range 20 {
		a := w.wantState(w.ask().Request, kind.StateApproved)
		if vote := a.Votes[0]; !vote.Standing || vote.Index != grant {
			t.Fatalf("got vote %+v, want one from grant %d", vote, grant)
		}
		ids = append(ids, a.ID)
	}
	w.wantNotices(ids[0], "approved [bob carol]")
	w.wantState(w.ask().Request, kind.StatePending)

	w.mustClaim(ids[0])
	w.want(w.sign("carol", &kind.RevokeStandingBody{Grant: grant}), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.sign("bob", &kind.RevokeStandingBody{Grant: grant}))
	w.want(w.claim(ids[1]), verify.OutcomeRevoked, kind.ReasonApproverGone)

	// A grant fills only its author's seat, and ends on time.
	w.ok(w.sign("bob", terms(5, time.Hour)))
	both := w.ask(func(b *kind.RequestBody) { *b = *w.requestBody(w.action(500, "wire")) }).Request
	w.wantEligible(both, "carol", "erin")
	w.f.Advance(time.Hour)
	w.wantState(w.ask().Request, kind.StatePending)
	w.wantSameReplay(t)
}
