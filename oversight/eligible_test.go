package oversight

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

func askingGroup(name string) func(*world, *kind.Chain) {
	return func(_ *world, c *kind.Chain) { c.Steps[0].Groups = []string{name} }
}

func TestOversight09RemovedApproverNoLongerCounts(t *testing.T) {
	for name, remove := range map[string]func(*world){
		"suspended":      func(w *world) { w.status("bob", registry.KindSuspend) },
		"left the group": func(w *world) { w.setGroups("bob", "sales") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t, 2, nil, askingGroup("finance"))
			for _, who := range []string{"bob", "carol", "dave"} {
				w.setGroups(who, "finance")
			}
			pending, approved := w.ask().Request, w.ask().Request
			w.approve(pending, "bob")
			w.approve(approved, "bob", "carol")
			remove(w)
			w.approve(pending, "carol")
			if a := w.wantState(pending, kind.StatePending); a.Chains[0].Approvals != 1 {
				t.Errorf("got %d approvals, want 1", a.Chains[0].Approvals)
			}
			w.want(w.claim(approved), verify.OutcomeRevoked, kind.ReasonApproverGone)
			w.approve(pending, "dave")
			w.mustClaim(pending)
		})
	}
}

func TestOversight12OnePersonInTwoGroups(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	payments, wires := w.chain("payments", 1), w.chain("wires", 1)
	payments.Steps[0].Groups, wires.Steps[0].Groups = []string{"finance"}, []string{"security"}
	w.publish(payments, wires)
	w.setGroups("bob", "finance", "security")
	w.setGroups("carol", "finance")
	id := w.ask(func(b *kind.RequestBody) { *b = *w.requestBody(w.action(500, "wire")) }).Request
	w.wantNotices(id, "requested [bob carol]", "requested []")
	w.approve(id, "bob")
	w.wantState(id, kind.StatePending)
	w.approve(id, "carol")
	w.wantState(id, kind.StateApproved)
}

func TestOversight33NobodyEligible(t *testing.T) {
	w := newOffice(t, 1, nil, askingGroup("finance"), func(w *world, c *kind.Chain) {
		c.Steps = append(c.Steps, kind.Step{Eligible: w.ids("dave"), Approve: 1, Deny: 1, Timeout: int64(time.Hour)})
	})
	w.wantEligible(w.ask().Request, "dave")
	w.ok(w.sign("dave", &kind.AwayBody{Human: w.id["dave"].ID, Until: w.f.Now + int64(time.Hour)}))
	w.want(w.askFor(500), verify.OutcomeNotFound, kind.ReasonNoApprovers)
}

func TestSubstitutes(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	away := func(who, substitute string) *kind.AwayBody {
		return &kind.AwayBody{Human: w.id[who].ID, Until: w.f.Now + int64(time.Hour), Substitute: w.id[substitute].ID}
	}
	w.want(w.sign("dave", away("bob", "dave")), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.want(w.sign("bob", away("bob", "bot")), verify.OutcomeNotFound, kind.ReasonUnknownHuman)

	// A session cannot hand over a seat that needs a passkey.
	w.ok(w.relay("bob", kind.AssuranceSession, away("bob", "dave")))
	w.wantEligible(w.ask().Request, "bob", "carol")

	index := w.ok(w.sign("bob", away("bob", "dave"))).Index
	id := w.ask().Request
	w.wantEligible(id, "carol", "dave")
	if got, want := w.get(id).Bases, (Basis{Human: w.id["dave"].ID, For: w.id["bob"].ID, AwayIndex: index}); len(got) != 1 || got[0] != want {
		t.Errorf("got bases %+v, want %+v", got, want)
	}

	// One substitute for two people has one seat, and cannot pass it on.
	w.ok(w.sign("authority", away("carol", "dave")))
	w.wantEligible(w.ask().Request, "dave")
	w.ok(w.sign("dave", away("dave", "erin")))
	w.want(w.askFor(500), verify.OutcomeNotFound, kind.ReasonNoApprovers)

	w.status("bob", registry.KindSuspend)
	w.want(w.vote(id, "dave", kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.pass(2 * time.Hour)
	w.wantEligible(w.ask().Request, "carol")
}

func TestGroupsFromClaims(t *testing.T) {
	w := newOffice(t, 1, []string{"erin"}, askingGroup("finance"))
	signIn := func(groups ...string) *kind.SessionBody {
		return &kind.SessionBody{Human: w.id["bob"].ID, Token: nhi.Digest{1}, Duration: int64(time.Hour), Method: kind.SignInOIDC, Groups: groups}
	}
	w.want(w.send(w.f.Node, signIn("finance")), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.ok(w.send(w.f.Node, &kind.EnrollBody{Human: w.id["bob"].ID, Invitation: w.invite("bob"), Subject: nhi.Digest{2}}))
	w.want(w.sign("bob", signIn("finance")), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.send(w.f.Node, signIn("finance")))
	id := w.ask().Request
	w.wantEligible(id, "bob", "erin")
	w.ok(w.send(w.f.Node, signIn()))
	w.wantEligible(id, "erin")
}
