package oversight

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

var bobAndCarol = []string{"bob", "carol"}

func TestOversight02ApproveAndDenyRace(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	for first, want := range map[kind.Choice]kind.State{kind.Approve: kind.StateApproved, kind.Deny: kind.StateDenied} {
		id := w.ask().Request
		w.f.Accepted(w.f.Submit(
			w.f.Event(w.id["bob"], kind.Vote, w.ballot(id, first)),
			w.f.Event(w.id["carol"], kind.Vote, w.ballot(id, kind.Approve+kind.Deny-first)))...)
		if a := w.wantState(id, want); len(a.Votes) != 2 || !a.Votes[0].Counted || a.Votes[1].Counted {
			t.Errorf("got votes %+v, want both recorded and only the first counted", a.Votes)
		}
	}
	w.wantSameReplay(t)
}

func TestOversight03OneVotePerPersonAcrossChannels(t *testing.T) {
	w := newOffice(t, 2, bobAndCarol, accepting(kind.AssuranceSlack))
	id := w.ask().Request
	w.ok(w.relay("bob", kind.AssuranceSlack, w.decision(kind.Approve, id)))
	w.want(w.relay("bob", kind.AssuranceSession, w.decision(kind.Approve, id)), verify.OutcomeExists, kind.ReasonAlreadyVoted)
	w.want(w.vote(id, "bob", kind.Deny), verify.OutcomeConflict, kind.ReasonAlreadyVoted)
	if a := w.wantState(id, kind.StatePending); a.Chains[0].Approvals != 1 || a.Votes[0].Assurance != kind.AssuranceSlack {
		t.Errorf("got %+v, want one approval from Slack", a.Votes)
	}
}

func TestOversight04VoteAfterDeadlineBeforeTimer(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	opened := w.ask()
	w.f.Now = opened.Deadline
	got := detail(t, kind.DecodeDecided, w.ok(w.sign("bob", w.decision(kind.Approve, opened.Request)))).Results[0]
	if got != (kind.BallotResult{State: kind.StateExpired}) || len(w.get(opened.Request).Votes) != 1 {
		t.Errorf("got %+v, want an expired request that keeps the vote", got)
	}
}

func TestOversight05VoteJustBeforeDeadline(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	opened := w.ask()
	w.f.Now = opened.Deadline - int64(time.Millisecond)
	w.ok(w.sign("bob", w.decision(kind.Approve, opened.Request)))
	w.pass(time.Second)
	w.wantState(opened.Request, kind.StateApproved)
}

func TestOversight11SelfApproval(t *testing.T) {
	w := newOffice(t, 1, []string{"bob"}, accepting(kind.AssuranceSlack), func(w *world, c *kind.Chain) {
		c.Steps[0].Groups, c.BreakGlass = []string{"finance"}, w.ids("alice")
	})
	w.setGroups("alice", "finance")
	w.ok(w.sign("bob", &kind.AwayBody{Human: w.id["bob"].ID, Until: w.f.Now + int64(time.Hour), Substitute: w.id["alice"].ID}))
	w.setGroups("carol", "finance")
	id := w.ask().Request
	w.wantEligible(id, "carol")
	w.want(w.relay("alice", kind.AssuranceSlack, w.decision(kind.Approve, id)), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
	w.want(w.sign("alice", w.decision(kind.BreakGlass, id)), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
	w.want(w.sign("bot", w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
}

func TestOversight19ClaimForAnotherAction(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	id := w.ask().Request
	w.approve(id, "bob")
	for _, change := range []func(*kind.Action){
		func(a *kind.Action) { a.Parameters = []byte(`{"amount":501}`) },
		func(a *kind.Action) { a.Resource = "invoice:18" },
		func(a *kind.Action) { a.Operation = "refund" },
		func(a *kind.Action) { a.Agent = w.id["worker"].ID },
	} {
		other := w.action(500)
		change(&other)
		w.want(w.submit(w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: other.Digest()})), verify.OutcomeConflict, kind.ReasonDigest)
	}
	w.mustClaim(id)
}

func TestOversight20ChainTightenedBeforeClaim(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol, accepting(kind.AssuranceSlack))
	id := w.ask().Request
	w.ok(w.relay("bob", kind.AssuranceSlack, w.decision(kind.Approve, id)))
	w.publish(w.chain("payments", 1, bobAndCarol...), w.chain("wires", 1, "erin"))
	w.want(w.claim(id), verify.OutcomeNeedsApproval, "")
}

func TestOversight24EditRunsPolicyAgain(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	edit := func(parameters string) (id uint64, r ledger.EventResult) {
		id = w.ask().Request
		b := w.decision(kind.Edit, id)
		b.Parameters = []byte(parameters)
		return id, w.sign("bob", b)
	}
	follow := func(id uint64) func(*kind.RequestBody) {
		return func(b *kind.RequestBody) { b.Supersedes, b.Key = id, nhi.Digest{byte(id)} }
	}
	for _, bad := range []string{`{"amount":500}`, `{"purpose":"x"}`} {
		_, r := edit(bad)
		w.want(r, verify.OutcomeInvalid, kind.ReasonInvalid)
	}

	id, r := edit(`{"amount":300}`)
	w.ok(r)
	if a := w.wantState(id, kind.StateDenied); a.Outcome() != "edited" || string(a.Suggested) != `{"amount":300}` || string(a.Action.Parameters) != `{"amount":500}` {
		t.Fatalf("got %s with %s for %s, want the suggestion beside the original", a.Outcome(), a.Suggested, a.Action.Parameters)
	}
	w.want(w.claim(id), verify.OutcomeClosed, kind.ReasonOver)
	w.want(w.askFor(301, follow(id)), verify.OutcomeConflict, kind.ReasonDigest)
	next := w.ok(w.askFor(300, follow(id))).Index
	if a := w.wantState(next, kind.StatePending); a.Supersedes != id || w.get(id).SupersededBy != next || len(a.Votes) != 0 {
		t.Errorf("got %+v, want a linked request that needs its own approval", a)
	}
	w.want(w.askFor(300, follow(id)), verify.OutcomeExists, kind.ReasonDuplicate)

	// Below the threshold, the suggestion is allowed, but only once.
	id, _ = edit(`{"amount":50}`)
	if opened := detail(t, kind.DecodeOpened, w.ok(w.askFor(50, follow(id)))); opened.Request != 0 {
		t.Errorf("got request %d, want none", opened.Request)
	}
	w.want(w.askFor(50, follow(id)), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
}

func TestOversight25AnswerRequiresNewApprovals(t *testing.T) {
	w := newOffice(t, 2, []string{"bob", "carol", "dave"}, func(_ *world, c *kind.Chain) { c.Steps[0].Deny = 2 })
	opened := w.ask()
	id, comment := opened.Request, &kind.CommentBody{Request: opened.Request, Text: text}
	w.approve(id, "bob")
	w.ok(w.vote(id, "dave", kind.Deny))
	w.want(w.sign("erin", comment), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.ok(w.sign("carol", comment))
	w.wantEligible(id, "carol")
	stale := w.decision(kind.Approve, id)

	w.ok(w.sign("bot", comment))
	w.wantEligible(id, "bob", "carol")
	if a := w.get(id); a.Chains[0].Approvals != 0 || a.Chains[0].Denials != 1 || a.Deadline != opened.Deadline {
		t.Fatalf("got %+v, want no approvals, the denial and the same deadline", a.Chains[0])
	}
	w.want(w.sign("carol", stale), verify.OutcomeConflict, kind.ReasonRevised)
	w.want(w.vote(id, "carol", kind.Approve), verify.OutcomeConflict, kind.ReasonRevised)
	w.ok(w.sign("carol", w.decision(kind.Approve, id)))
	w.wantState(id, kind.StatePending)
	w.ok(w.sign("bob", w.decision(kind.Approve, id)))
	w.want(w.sign("bot", comment), verify.OutcomeClosed, kind.ReasonOver)
	w.mustClaim(id)
	all := "[bob carol dave]"
	w.wantNotices(id, "requested "+all, "question []", "answered "+all, "approved "+all, "claimed "+all)
}

func TestOversight26BulkDecision(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	w.enroll("bob")
	var ids []uint64
	for range kind.MaxBallots {
		ids = append(ids, w.ask().Request)
	}
	bulk := w.decision(kind.Approve, ids...)
	w.ok(w.sign("bot", &kind.CommentBody{Request: ids[7], Text: text}))
	bulk.Atomic = true
	w.want(w.relay("bob", kind.AssurancePasskey, bulk), verify.OutcomeConflict, kind.ReasonRevised)
	w.wantState(ids[0], kind.StatePending)

	bulk.Atomic = false
	for i, got := range detail(t, kind.DecodeDecided, w.ok(w.relay("bob", kind.AssurancePasskey, bulk))).Results {
		want := kind.BallotResult{Counted: true, State: kind.StateApproved}
		if i == 7 {
			want = kind.BallotResult{Refused: kind.ReasonRevised}
		}
		if got != want {
			t.Errorf("ballot %d: got %+v, want %+v", i, got, want)
		}
	}
	if n := w.count(kind.Granted); n != len(ids)-1 {
		t.Errorf("got %d grants, want %d", n, len(ids)-1)
	}
}

func TestOversight31CancelBeforeClaim(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	id := w.ask().Request
	w.f.Accepted(w.f.Submit(w.f.Event(w.id["bob"], kind.Vote, w.ballot(id, kind.Approve)), w.asBot(kind.Cancel, &kind.RefBody{Request: id}))...)
	w.wantState(id, kind.StateCancelled)
	w.want(w.claim(id), verify.OutcomeClosed, kind.ReasonOver)
}

func TestOversight32RemindEscalateExpire(t *testing.T) {
	w := newOffice(t, 2, bobAndCarol, func(w *world, c *kind.Chain) {
		c.Steps[0].Remind = int64(25 * time.Minute)
		c.Steps = append(c.Steps, kind.Step{Eligible: w.ids("dave"), Approve: 2, Deny: 1, Timeout: int64(time.Hour)})
	})
	id := w.ask().Request
	w.pass(26 * time.Minute)
	w.approve(id, "bob")
	for range 4 {
		w.pass(26 * time.Minute)
	}
	if a := w.wantState(id, kind.StateExpired); a.Outcome() != "expired" || w.count(kind.Expired) != 1 || w.count(kind.Denied) != 0 {
		t.Errorf("got the outcome %s, want an expiry by the system", a.Outcome())
	}
	w.wantNotices(id, "requested [bob carol]", "reminded [bob carol]", "reminded [carol]", "escalated [carol dave]", "expired [bob carol dave]")
}

func TestOversight36PendingRequestSurvivesUpgrade(t *testing.T) {
	w := newWorldAt(t, level.V2)
	payments, wires := w.chain("payments", 2, bobAndCarol...), w.chain("wires", 1, "erin")
	w.publish(payments, wires)
	id := w.ask().Request
	w.approve(id, "bob")

	// Below level 3, new kinds and fields get the results of a binary that does not know them.
	if r := w.sign("carol", w.decision(kind.Approve, id)); r.State != ledger.Invalid {
		t.Errorf("approval.decide at level 2: got %v, want an unknown kind", r.State)
	}
	payments.Steps[0].Remind = int64(time.Minute)
	for _, r := range []ledger.EventResult{
		w.askFor(500, func(b *kind.RequestBody) { b.Key = text }),
		w.f.Submit(w.f.Event(w.f.Authority, kind.Publish, w.publishBody(hardText, softText, payments, wires)))[0],
	} {
		if got := detail(t, kind.DecodeRefusal, r).Hint; got != "the body is not canonical: unknown field" {
			t.Errorf("%s at level 2: got %q, want an unknown field", r.Kind, got)
		}
	}

	order := w.f.Sign(w.f.SystemEvent(w.f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.V3}))
	w.f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.V3, Order: order})
	w.enroll("carol")
	w.want(w.relay("carol", kind.AssuranceSession, w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonAssurance)
	w.want(w.sign("carol", w.decision(kind.Retract+1, id)), verify.OutcomeInvalid, kind.ReasonInvalid)
	w.ok(w.relay("carol", kind.AssurancePasskey, w.decision(kind.Approve, id)))
	w.mustClaim(id)
	w.wantNotices(id, "approved [bob carol]", "claimed [bob carol]")
}

func TestMinimumAssurance(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	w.enroll("bob")
	for least := kind.AssuranceWebhook; least <= kind.AssuranceKey; least++ {
		c := w.chain("payments", 1, bobAndCarol...)
		c.MinAssurance = least
		w.publish(c, w.chain("wires", 1, "erin"))
		id := w.ask().Request
		for how := kind.AssuranceWebhook; how < least; how++ {
			w.want(w.relay("bob", how, w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonAssurance)
		}
		w.ok(w.relay("bob", least, w.decision(kind.Approve, id)))
		if got := w.wantState(id, kind.StateApproved).Votes[0].Assurance; got != least {
			t.Errorf("got assurance %s, want %s", got, least)
		}
	}
	// Neither a node nor a colleague can claim a person's own key.
	forged := w.decision(kind.Approve, w.ask().Request)
	forged.By = kind.Actor{Human: w.id["bob"].ID, Assurance: kind.AssuranceKey}
	w.want(w.send(w.f.Node, forged), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.want(w.sign("carol", forged), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.status("carol", registry.KindSuspend)
	w.want(w.relay("carol", kind.AssuranceSession, forged), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
}

func TestUndeliverableNoticeEscalates(t *testing.T) {
	w := newOffice(t, 1, []string{"bob"}, func(w *world, c *kind.Chain) {
		c.Steps = append(c.Steps, kind.Step{Eligible: w.ids("carol"), Approve: 1, Deny: 1, Timeout: int64(time.Hour)})
	})
	id := w.ask().Request
	leaves := func(step int) (kinds []string) {
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			for _, l := range w.o.Undeliverable(v, w.f.Now, id, 0, step).Leaves {
				kinds = append(kinds, l.Kind)
			}
		})
		return kinds
	}
	if got := leaves(0); !slices.Equal(got, []string{kind.Escalated}) {
		t.Errorf("first step: got %v, want an escalation", got)
	}
	w.pass(61 * time.Minute)
	if got := append(leaves(0), leaves(1)...); len(got) > 0 {
		t.Errorf("past and last step: got %v, want no change", got)
	}
}
