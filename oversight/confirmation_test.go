package oversight

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	ownerRule  = `@id("unlisted") @oversight("owner") forbid (principal, action, resource) when { context has amount };`
	secondRule = `@id("large") @oversight("payments") forbid (principal, action, resource) when { context has amount && context.amount > 1000 };`
)

// newOwnerWorld leaves the actions of alice's agent to her, and large ones to bob.
func newOwnerWorld(t *testing.T, at uint32) *world {
	w := newWorldAt(t, at)
	w.publishTexts(hardText, ownerRule+secondRule, w.chain("payments", 1, "alice", "bob"))
	return w
}

func asTool(b *kind.RequestBody) {
	b.Action.Operation = "tool.Fetch"
	b.Rendered = b.Action.Digest()
}

func (w *world) claimPrompted(id uint64) ledger.EventResult {
	return w.submit(w.asBot(kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest, Prompted: true}))
}

func TestOwnerConfirmsInConsole(t *testing.T) {
	w := newOwnerWorld(t, level.OwnerConfirms)
	id := w.record().Request
	w.wantEligible(id, "alice")
	w.want(w.claim(id), verify.OutcomeNeedsApproval, kind.ReasonNotApproved)
	w.want(w.relay("bob", kind.AssuranceKey, w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.relay("alice", kind.AssuranceSlack, w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonAssurance)
	w.ok(w.relay("alice", kind.AssuranceSession, w.decision(kind.Approve, id)))
	w.mustClaim(id)
	if a := w.get(id); a.Owner != w.id["alice"].ID || a.Prompted {
		t.Errorf("got owner %s and prompted %t, want alice and false", a.Owner, a.Prompted)
	}
	w.wantNotices(id)
}

func TestClientPromptClaimsOnlyOwnersToolCalls(t *testing.T) {
	w := newOwnerWorld(t, level.OwnerConfirms)
	w.want(w.claimPrompted(w.record().Request), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.claimPrompted(w.ok(w.askFor(2000, asTool)).Index), verify.OutcomeUnauthorized, kind.ReasonNotEligible)

	denied := w.record(asTool).Request
	w.ok(w.relay("alice", kind.AssuranceSession, w.decision(kind.Deny, denied)))
	w.want(w.claimPrompted(denied), verify.OutcomeClosed, kind.ReasonOver)

	id := w.record(asTool).Request
	w.ok(w.claimPrompted(id))
	w.want(w.claimPrompted(id), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
	w.pass(time.Hour)
	if a := w.wantState(id, kind.StateClaimed); !a.Prompted || len(a.Votes) != 0 {
		t.Errorf("got prompted %t with %d votes, want true with none", a.Prompted, len(a.Votes))
	}
	// A declined prompt is never reported, and needs no review.
	w.pass(2 * time.Hour)
	if w.wantState(id, kind.StateUnknown); len(w.reviewsDue()) != 0 {
		t.Errorf("got reviews %v, want none", w.reviewsDue())
	}
}

func TestSecondPersonCoversOwnersRules(t *testing.T) {
	w := newOwnerWorld(t, level.OwnerConfirms)
	id := w.ok(w.askFor(2000)).Index
	if a := w.get(id); !a.Owner.IsZero() || !slices.Equal(a.Policies, []string{"large"}) {
		t.Errorf("got owner %s and rules %q, want only the rule large", a.Owner, a.Policies)
	}
	w.want(w.vote(id, "alice", kind.Approve), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
	w.approve(id, "bob")
	w.mustClaim(id)
}

func TestDefinedOwnerChainIsOrdinary(t *testing.T) {
	w := newWorldAt(t, level.OwnerConfirms)
	w.publishTexts(hardText, ownerRule+secondRule, w.chain("payments", 1, "bob"), w.chain("owner", 1, "alice", "carol"))
	w.wantEligible(w.record().Request, "carol")
	w.wantEligible(w.ok(w.askFor(2000)).Index, "bob", "carol")
}

func TestOwnerChainNeedsLevel5(t *testing.T) {
	w := newOwnerWorld(t, level.ToolControl)
	w.want(w.askFor(5), verify.OutcomeNotFound, kind.ReasonChainUndefined)
	w.want(w.claimPrompted(w.ok(w.askFor(2000)).Index), verify.OutcomeInvalid, kind.ReasonInvalid)
	w.want(w.sign("alice", w.always("alice")), verify.OutcomeInvalid, kind.ReasonInvalid)
}

func (w *world) always(owner string) *kind.StandingBody {
	return &kind.StandingBody{Agent: w.id[owner].ID, Operation: "tool.Fetch", Always: true}
}

// askWithFindings requests a tool call with the edge's findings.
func (w *world) askWithFindings(amount int) uint64 {
	b := w.requestBody(w.action(amount))
	asTool(b)
	s := w.asBot(kind.Request, b)
	verdict, _ := w.verdict(s)
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		verdict.Findings = string(canon.MustMarshal(findings{Grants: w.o.matchingAlways(v, &Question{Action: &b.Action, Chain: &registry.Chain{Root: w.id["alice"].ID}})}))
	})
	w.f.Verdict = verdict
	defer func() { w.f.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow} }()
	return w.ok(w.f.Submit(s)[0]).Index
}

func TestAlwaysNeverReplacesSecondPerson(t *testing.T) {
	w := newOwnerWorld(t, level.OwnerConfirms)
	w.want(w.sign("bob", w.always("alice")), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.sign("bob", w.always("bob")))
	w.wantState(w.askWithFindings(5), kind.StatePending)

	grant := w.ok(w.relay("alice", kind.AssuranceSession, w.always("alice"))).Index
	w.want(w.sign("alice", w.always("alice")), verify.OutcomeExists, kind.ReasonDuplicate)
	w.pass(40 * 24 * time.Hour)
	w.link = w.f.Delegate(nil, w.id["alice"], w.id["bot"], nil)
	w.mustClaim(w.askWithFindings(5))
	w.wantState(w.askWithFindings(2000), kind.StatePending)

	unclaimed := w.askWithFindings(6)
	w.ok(w.sign("authority", &kind.RevokeStandingBody{Grant: grant}))
	w.want(w.claim(unclaimed), verify.OutcomeRevoked, kind.ReasonApproverGone)
	w.wantState(w.askWithFindings(7), kind.StatePending)
}

func TestApprovalSurvivesUnrelatedChanges(t *testing.T) {
	const other = `@id("other") @oversight("payments") forbid (principal, action == Action::"deploy", resource);`
	for _, c := range []struct {
		name, soft string
		approver   string
		level      uint32
		stands     bool
	}{
		{"another rule", ownerRule + secondRule + other, "bob", level.PolicyChanges, true},
		{"another rule at level 4", secondRule + other, "bob", level.ToolControl, false},
		{"the owner's rule", `@id("unlisted") @oversight("owner") forbid (principal, action, resource);` + secondRule, "bob", level.PolicyChanges, true},
		{"its rule", `@id("large") @oversight("payments") forbid (principal, action, resource);`, "bob", level.PolicyChanges, false},
		{"its chain", secondRule, "carol", level.PolicyChanges, false},
		{"a new rule that matches", secondRule + `@id("all-of-it") @oversight("payments") forbid (principal, action, resource);`, "bob", level.PolicyChanges, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newOwnerWorld(t, c.level)
			id := w.ok(w.askFor(2000)).Index
			w.approve(id, "bob")
			draft := w.publishBody(hardText, c.soft, w.chain("payments", 1, "alice", c.approver))
			bundle := bundleOf(draft)
			engine, err := authz.Compile(bundle)
			if err != nil {
				t.Fatal(err)
			}
			w.f.WithView(w.f.Tenant, func(v ledger.View) {
				if void, err := w.o.Voids(v, id, &bundle, Evaluator{Engine: engine}); err != nil || void == c.stands {
					t.Errorf("got void %t, %v, want %t", void, err, !c.stands)
				}
			})
			w.ok(w.f.Submit(w.f.Event(w.f.Authority, kind.Publish, draft))[0])
			if got := w.claim(id).Outcome; got.Accepted() != c.stands {
				t.Errorf("got the outcome %v for the claim, want accepted = %t", got, c.stands)
			}
		})
	}
}

func TestPublicationThatLosesRaceIsRefused(t *testing.T) {
	publish := func(w *world, addenda ...nhi.Digest) ledger.EventResult {
		s := w.f.Event(w.f.Authority, kind.Publish, w.publishBody(hardText, ""))
		s.Event.Addenda = addenda
		return w.f.Submit(s)[0]
	}
	replaces := func(epoch uint64) nhi.Digest { return nhi.AddendumDigest(kind.Replaces(epoch)) }
	w := newWorldAt(t, level.PolicyChanges)
	w.ok(publish(w, replaces(0)))
	w.want(publish(w, replaces(0)), verify.OutcomeConflict, kind.ReasonPolicyChanged)
	w.ok(publish(w, replaces(1)))
	w.ok(publish(w, text))

	w = newWorldAt(t, level.ToolControl)
	w.ok(publish(w, replaces(0)))
	w.ok(publish(w, replaces(0)))
}
