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
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// newTreasury returns a world in which bob, carol and erin approve, and dave or erin can break the glass.
func newTreasury(t *testing.T, active, approve uint32) *world {
	t.Helper()
	w := newWorldAt(t, active)
	c := w.chain("payments", approve, "bob", "carol", "erin")
	c.MaxStanding, c.BreakGlass = int64(time.Hour), w.ids("dave", "erin")
	w.publish(c, w.chain("wires", 1, "erin"))
	return w
}

func (w *world) confirm(id uint64, who ...string) {
	w.t.Helper()
	for _, name := range who {
		w.ok(w.sign(name, w.decision(kind.Approve, id)))
	}
}

func (w *world) standing() *kind.StandingBody {
	return &kind.StandingBody{Agent: w.id["bot"].ID, Operation: "pay", Resource: "invoice:*", Uses: 5, Duration: int64(time.Hour)}
}

func (w *world) lastRestore() (r ledger.Restore) {
	w.f.WithView(w.f.Tenant, func(v ledger.View) { r, _ = ledger.LastRestore(v) })
	return r
}

// wantSameRestore applies the epoch's commands to the backup in one call, and compares the states.
func (w *world) wantSameRestore(t *testing.T, state []byte) {
	t.Helper()
	again := *w.f
	again.Load(state)
	if _, err := again.Log.Apply(w.f.Entries); err != nil {
		t.Fatal(err)
	}
	if got, want := stateHash(t, &again), stateHash(t, w.f); got != want {
		t.Errorf("got state hash %x after the replay, want %x", got, want)
	}
}

func TestRestoreVoidsGrant(t *testing.T) {
	w := newTreasury(t, level.Resilience, 2)
	id := w.ask().Request
	w.approve(id, "bob", "carol")
	state := w.f.Backup()
	claim := w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest})
	first := detail(t, kind.DecodeClaimed, w.ok(w.submit(claim)))
	report := &kind.ReportBody{Request: id, Token: first.Token, Result: kind.ResultExecuted}
	lostReport := w.asBot(kind.Report, report)
	w.ok(w.submit(lostReport))

	w.f.Advance(time.Minute)
	w.f.Restore(state)
	restore := w.lastRestore()
	if got := w.kinds(restore.Index); !slices.Equal(got, []string{ledger.KindTenantRestored}) {
		t.Fatalf("got leaves %v after the backup, want the restore alone", got)
	}
	if got := w.wantState(id, kind.StatePending).RestoredTo(); got != restore.Cutoff || got > claim.Event.ClientTime || got == 0 {
		t.Errorf("got cutoff %d, want %d, before the lost claim", got, restore.Cutoff)
	}
	refusal := detail(t, kind.DecodeRefusal, w.want(w.claim(id), verify.OutcomeNeedsApproval, kind.ReasonRestored))
	if want := "restored to 2026-01-01T00:00:00Z; the action may already have run"; !strings.Contains(refusal.Hint, want) {
		t.Errorf("got hint %q, want %q in it", refusal.Hint, want)
	}
	w.want(w.submit(w.asBot(kind.Report, report)), verify.OutcomeConflict, kind.ReasonRestored)

	w.pass(time.Second)
	w.wantNotices(id, "requested [bob carol erin]", "approved [bob carol erin]", "requested [bob carol erin]")
	w.confirm(id, "bob")
	w.wantState(id, kind.StatePending)
	w.confirm(id, "carol")
	w.want(w.submit(claim), verify.OutcomeConflict, kind.ReasonRestored)
	if second := w.mustClaim(id); second.Token != first.Token {
		t.Errorf("got fencing token %x after the restore, want %x", second.Token, first.Token)
	}
	w.want(w.submit(lostReport), verify.OutcomeConflict, kind.ReasonRestored)
	w.ok(w.submit(w.asBot(kind.Report, report)))
	w.wantSameRestore(t, state)
}

func TestRestoreVoidsVotes(t *testing.T) {
	w := newTreasury(t, level.Resilience, 2)
	id, late := w.ask().Request, w.ask().Request
	w.approve(id, "bob")
	w.approve(late, "bob", "carol")
	w.ok(w.vote(late, "erin", kind.Deny))
	state := w.f.Backup()
	lostVote := w.f.Event(w.id["carol"], kind.Vote, w.ballot(id, kind.Approve))
	callback := w.decision(kind.Approve, id)

	w.f.Advance(59 * time.Minute)
	w.f.Restore(state)
	w.want(w.submit(lostVote), verify.OutcomeConflict, kind.ReasonRestored)
	w.want(w.relay("carol", kind.AssuranceSlack, callback), verify.OutcomeConflict, kind.ReasonRestored)
	w.pass(30 * time.Minute) // past the step's first deadline
	w.confirm(id, "carol")
	w.wantEligible(id, "bob", "erin")
	w.ok(w.sign("erin", w.decision(kind.Deny, late)))
	w.wantState(late, kind.StateDenied)

	// A second restore from the same backup does not accept the votes of the first one.
	between := w.decision(kind.Approve, id)
	w.f.Restore(state)
	w.want(w.sign("bob", between), verify.OutcomeConflict, kind.ReasonRestored)
	w.pass(time.Hour)
	w.wantState(id, kind.StateExpired)
	w.wantState(late, kind.StateExpired)
}

func TestRestoreKeepsClaims(t *testing.T) {
	w := newTreasury(t, level.Resilience, 1)
	id := w.ask().Request
	w.approve(id, "bob")
	report := w.asBot(kind.Report, &kind.ReportBody{Request: id, Token: w.mustClaim(id).Token, Result: kind.ResultExecuted})
	w.f.Restore(w.f.Backup())
	w.ok(w.submit(report))
	if a := w.wantState(id, kind.StateExecuted); a.RestoredTo() != 0 || !a.Votes[0].Counted {
		t.Errorf("got %+v, want the request unchanged by the restore", a)
	}
}

func TestRestoreSuspendsStandingGrants(t *testing.T) {
	w := newTreasury(t, level.Resilience, 1)
	for range MaxStandingGrants {
		w.ok(w.sign("bob", w.standing()))
	}
	before := w.wantState(w.ask().Request, kind.StateApproved).ID
	state := w.f.Backup()
	lost := w.f.Event(w.id["carol"], kind.Standing, w.standing())

	w.f.Advance(time.Minute)
	w.f.Restore(state)
	w.want(w.claim(before), verify.OutcomeNeedsApproval, kind.ReasonRestored)
	w.want(w.submit(lost), verify.OutcomeConflict, kind.ReasonRestored)
	w.wantState(w.ask().Request, kind.StatePending)
	w.ok(w.sign("bob", w.standing()))
	w.mustClaim(w.ask().Request)
	w.wantState(before, kind.StatePending)
}

func TestRestoreVoidsBreakGlass(t *testing.T) {
	w := newTreasury(t, level.Resilience, 2)
	id := w.ask().Request
	w.ok(w.sign("dave", w.decision(kind.BreakGlass, id)))
	state := w.f.Backup()

	w.f.Restore(state)
	w.want(w.claim(id), verify.OutcomeNeedsApproval, kind.ReasonRestored)
	w.want(w.sign("erin", w.decision(kind.BreakGlass, id)), verify.OutcomeConflict, kind.ReasonReviewDue)
	w.ok(w.sign("dave", w.decision(kind.BreakGlass, id)))
	w.mustClaim(id)

	// A quorum that replaces the void break-glass approval must hold on its own.
	w.f.Restore(state)
	w.confirm(id, "bob", "carol")
	w.status("carol", registry.KindSuspend)
	w.want(w.claim(id), verify.OutcomeRevoked, kind.ReasonApproverGone)
	if got := w.reviewsDue(); !slices.Equal(got, []uint64{id}) {
		t.Errorf("got reviews %v, want %d", got, id)
	}
}

func TestRestoreRefusesLostRequestsAndSuggestions(t *testing.T) {
	w := newTreasury(t, level.Resilience, 1)
	edited := w.ask().Request
	edit := w.decision(kind.Edit, edited)
	edit.Parameters = w.action(50).Parameters
	w.ok(w.sign("bob", edit))
	state := w.f.Backup()
	body := w.requestBody(w.action(500))
	body.Key = text
	lost := w.asBot(kind.Request, body)
	id := w.ok(w.submit(lost)).Index
	w.approve(id, "bob")
	first := w.mustClaim(id)

	w.f.Restore(state)
	w.want(w.submit(lost), verify.OutcomeConflict, kind.ReasonRestored)
	w.want(w.askFor(50, func(b *kind.RequestBody) { b.Key, b.Supersedes = text, edited }), verify.OutcomeConflict, kind.ReasonRestored)
	for key, same := range map[nhi.Digest]bool{text: true, {1}: false, {}: false} {
		id := w.ask(func(b *kind.RequestBody) { b.Key = key }).Request
		w.approve(id, "bob")
		if got := w.mustClaim(id).Token == first.Token; got != same {
			t.Errorf("idempotency key %x: got the same fencing token %v, want %v", key[:1], got, same)
		}
	}
}

func TestRecoveryReopensInBatches(t *testing.T) {
	w := newTreasury(t, level.Resilience, 1)
	w.ok(w.sign("bob", &kind.StandingBody{Agent: w.id["bot"].ID, Operation: "pay", Resource: "invoice:*", Uses: reopenBatch + 1, Duration: int64(time.Hour)}))
	for range reopenBatch + 1 {
		w.ask()
	}
	w.f.Recover()
	for _, want := range []int{reopenBatch + 1, 1, 0} {
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			stored := requestsIn(v, stateKey(kind.StateApproved, 0), 1000)
			if shown, _ := ListApprovals(v, ListQuery{State: kind.StateApproved, Limit: 1000}); len(stored) != want || len(shown) > 0 {
				t.Errorf("got %d requests stored and %d shown as approved, want %d and 0", len(stored), len(shown), want)
			}
		})
		w.f.Tick()
	}
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if queue, _ := ListApprovals(v, ListQuery{State: kind.StatePending, Human: w.id["bob"].ID, Limit: 1000}); len(queue) != reopenBatch+1 {
			t.Errorf("got %d requests in the approver's queue, want %d", len(queue), reopenBatch+1)
		}
	})
	w.wantSameReplay(t)
}

func TestRestoreStopsAgents(t *testing.T) {
	w := newTreasury(t, level.Resilience, 1)
	empty := ledgertest.ID("empty tenant")
	authority := w.f.CreateEmptyTenant(empty, "other authority", "other token")
	lostResume := w.f.Event(w.f.Authority, kind.Stop, &kind.StopBody{Resume: true})
	w.f.Restore(w.f.Backup(), func(c *ledger.Continuation) { c.StopAgents = true })
	w.want(w.askFor(500), verify.OutcomeFrozen, kind.ReasonStopped)
	w.want(w.submit(lostResume), verify.OutcomeConflict, kind.ReasonRestored)
	w.want(w.sign("bob", &kind.StopBody{Resume: true}), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.sign("authority", &kind.StopBody{Resume: true}))
	w.ask()
	w.f.RegisterAuthority(empty, authority)
}

func TestRestoreBelowLevel4(t *testing.T) {
	w := newTreasury(t, level.V3, 1)
	approved := w.ask().Request
	w.approve(approved, "bob")
	grant := w.ok(w.sign("bob", w.standing())).Index
	state := w.f.Backup()
	w.f.Advance(time.Minute)
	w.f.Restore(state)
	byStanding := w.ask().Request
	w.ok(w.sign("bob", &kind.RevokeStandingBody{Grant: grant}))
	fresh := w.ask().Request
	w.approve(fresh, "carol")
	w.ok(w.sign("carol", w.standing()))
	voided := map[uint64]bool{approved: true, byStanding: true, fresh: false}
	for id, want := range voided {
		claim := w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.wantState(id, kind.StateApproved).ActionDigest})
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			if err := checkUnrecordedRestore(t.Context(), v, claim.Event, nil); (err != nil) != want {
				t.Errorf("request %d: got %v at the edge, want a refusal: %v", id, err, want)
			}
		})
	}
	if n := w.count(ledger.KindTenantRestored); n != 0 {
		t.Fatalf("got %d restore leaves at level 3, want none", n)
	}

	order := w.f.Sign(w.f.SystemEvent(w.f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.Resilience}))
	w.f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.Resilience, Order: order})
	w.pass(time.Second)
	for id, want := range voided {
		if got := w.get(id).State == kind.StatePending; got != want {
			t.Errorf("request %d: got pending %v after finalizing, want %v", id, got, want)
		}
	}
	w.confirm(approved, "bob")
	w.mustClaim(approved)
	w.mustClaim(w.ask().Request) // by the standing grant from after the restore
	w.wantSameRestore(t, state)
}

func TestTenantAdminCancels(t *testing.T) {
	for _, active := range []uint32{level.Resilience - 1, level.Resilience} {
		w := newTreasury(t, active, 1)
		w.ok(w.submit(w.f.Event(w.f.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.id["dave"].ID, Roles: []roles.Role{roles.TenantAdmin}})))
		id := w.ask().Request
		cancel := func(who string) ledger.EventResult {
			return w.submit(w.f.Event(w.id[who], kind.Cancel, &kind.RefBody{Request: id}))
		}
		hint := detail(t, kind.DecodeRefusal, w.want(cancel("bob"), verify.OutcomeUnauthorized, kind.ReasonNotSigner)).Hint
		if active < level.Resilience {
			w.want(cancel("dave"), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
			if want := "the requester, those it acts for and the authority cancel"; hint != want {
				t.Errorf("got hint %q at level %d, want the released %q", hint, active, want)
			}
			continue
		}
		if want := "an approver can deny it"; !strings.Contains(hint, want) {
			t.Errorf("got hint %q, want %q in it", hint, want)
		}
		w.ok(cancel("dave"))
		w.wantState(id, kind.StateCancelled)
	}
}

func TestNewRequestsWarnForADayAfterARestore(t *testing.T) {
	w := newTreasury(t, level.Resilience, 2)
	w.f.Restore(w.f.Backup())
	cutoff := w.lastRestore().Cutoff
	w.pass(23 * time.Hour)
	if got := w.get(w.ask().Request).RestoreWarning(); got != kind.RepeatNotice(cutoff) {
		t.Errorf("after 23 hours: got %q, want the notice", got)
	}
	w.pass(2 * time.Hour)
	if got := w.get(w.ask().Request).RestoreWarning(); got != "" {
		t.Errorf("after 25 hours: got %q, want no notice", got)
	}
}
