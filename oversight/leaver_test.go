package oversight

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// refuseSigner records that the identity provider refused an event's signer.
type refuseSigner struct{ ledger.Handler }

func (refuseSigner) Name() string { return "refuse" }

func (refuseSigner) Tables() []ledger.Table { return people.Tables() }

func (refuseSigner) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: []ledger.Write{people.RecordRefusal(v, ev.Agent)}}
}

func TestRefusedByProvider(t *testing.T) {
	w := newWorldAt(t, level.Leavers, ledger.Kind{Name: "test.refuse", Handler: refuseSigner{}, InApply: true})
	chain := w.chain("payments", 1, "bob")
	chain.MinAssurance, chain.MaxStanding = kind.AssuranceSession, int64(8*time.Hour)
	w.publish(chain, w.chain("wires", 1, "erin"))
	bob := w.id["bob"].ID
	w.ok(w.send(w.f.Node, &kind.EnrollBody{Human: bob, Invitation: w.invite("bob"), Subject: nhi.Digest{2}}))
	signIn := func(token byte) {
		w.ok(w.send(w.f.Node, &kind.SessionBody{Human: bob, Token: nhi.Digest{token}, Duration: int64(12 * time.Hour), Method: kind.SignInOIDC}))
	}
	wantSession := func(token byte, want bool) {
		t.Helper()
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			if _, got := people.GetSession(v, nhi.Digest{token}, w.f.Now); got != want {
				t.Errorf("session %d: got valid %t, want %t", token, got, want)
			}
		})
	}
	grant := func() ledger.EventResult {
		return w.relay("bob", kind.AssuranceSession, &kind.StandingBody{
			Agent: w.id["bot"].ID, Operation: "pay", Resource: "invoice:*", Uses: 9, Duration: int64(8 * time.Hour),
		})
	}

	signIn(1)
	voted := w.ask().Request
	w.ok(w.relay("bob", kind.AssuranceSession, w.decision(kind.Approve, voted)))
	w.ok(grant())
	wantSession(1, true)
	granted := w.wantState(w.ask().Request, kind.StateApproved).ID

	w.ok(w.f.Submit(w.f.Event(w.id["bob"], "test.refuse", struct{}{}))[0])
	wantSession(1, false)
	for _, id := range []uint64{voted, granted} {
		w.want(w.claim(id), verify.OutcomeRevoked, kind.ReasonApproverGone)
	}
	waiting := w.wantState(w.ask().Request, kind.StatePending).ID
	w.wantNotices(waiting, "requested [bob]")
	w.want(grant(), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.vote(waiting, "bob", kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.want(w.relay("bob", kind.AssuranceSession, w.decision(kind.Approve, waiting)), verify.OutcomeUnauthorized, kind.ReasonNotEligible)

	w.join("bob", "erin")
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if mayDecide(v, w.id["erin"].ID) {
			t.Error("a joined identity can still decide")
		}
	})

	signIn(2)
	wantSession(1, false)
	wantSession(2, true)
	w.mustClaim(voted)
	w.approve(waiting, "bob")
	w.wantState(w.ask().Request, kind.StateApproved)
}
