package oversight

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestVoid(t *testing.T) {
	w := newWorldAt(t, level.Voids)
	w.publish(w.chain("payments", 1, "bob"))
	void := func(id uint64) ledger.EventResult {
		return w.submit(w.f.Event(w.f.Node, kind.Void, &kind.RefBody{Request: id}))
	}
	pending, approved, claimed := w.ask().Request, w.ask().Request, w.ask().Request
	w.approve(approved, "bob")
	w.approve(claimed, "bob")
	w.mustClaim(claimed)
	w.want(void(claimed), verify.OutcomeClosed, kind.ReasonAlreadyClaimed)
	for id, state := range map[uint64]kind.State{pending: kind.StateExpired, approved: kind.StateLapsed} {
		w.want(w.submit(w.f.Event(w.f.Authority, kind.Void, &kind.RefBody{Request: id})), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
		w.want(void(id), verify.OutcomeAccepted, "")
		if a := w.wantState(id, state); !a.Voided || a.Outcome() != "cancelled" {
			t.Errorf("got the outcome %s, voided: %t; want a cancelled and voided request", a.Outcome(), a.Voided)
		}
		w.want(w.claim(id), verify.OutcomeClosed, kind.ReasonOver)
		w.want(void(id), verify.OutcomeClosed, kind.ReasonOver)
	}
}

func TestVoidNeedsLevel8(t *testing.T) {
	w := newWorldAt(t, level.V7)
	w.publish(w.chain("payments", 1, "bob"))
	if r := w.submit(w.f.Event(w.f.Node, kind.Void, &kind.RefBody{Request: w.ask().Request})); !errors.Is(r.Err, ledger.ErrUnknownKind) {
		t.Errorf("got %+v, want an unknown kind", r)
	}
}
