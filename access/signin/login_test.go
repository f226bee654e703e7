package signin

import (
	"testing"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestProvidersRefusalEndsTokens(t *testing.T) {
	w := newWorldAt(t, level.Leavers)
	_, browser := w.issue(nil)
	_, device := w.issue(func(b *kind.TokenBody) { b.Device = true })
	want := func(live, refused bool, chains ...*registry.Chain) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			for _, c := range chains {
				if _, err := registry.ResolveChain(ledger.RegistryView(v), c.ID(), v.NextIndex()); (err == nil) != live {
					t.Errorf("got %v for a delegation, want live %t", err, live)
				}
			}
			if got := people.RefusedByProvider(v, ada); got != refused {
				t.Errorf("got refused %t, want %t", got, refused)
			}
		})
	}
	w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: nhi.Digest{1}}))
	want(true, false, browser, device)

	refusal := &kind.EndLoginBody{Human: ada, Login: nhi.Digest{2}, Refused: true}
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, kind.EndLogin, refusal))...)
	w.Accepted(w.byNode(refusal))
	want(false, true, browser, device)

	// The provider still accepts another machine's login.
	_, next := w.issue(func(b *kind.TokenBody) { b.Refresh = true })
	w.Accepted(w.byNode(refusal))
	want(true, false, next)
}

func TestEndedLoginOutlastsItsCredentials(t *testing.T) {
	w := newWorldAt(t, level.Leavers)
	w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: nhi.Digest{1}}))
	for _, want := range []bool{true, false} {
		w.Advance(LoginLifetime)
		w.Tick()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got := LoginEnded(v, nhi.Digest{1}); got != want {
				t.Errorf("got ended %t, want %t", got, want)
			}
		})
	}
}

func TestLevel4EndsNoLogin(t *testing.T) {
	if r := newWorld(t).byNode(&kind.EndLoginBody{Human: ada, Login: nhi.Digest{1}}); r.State != ledger.Invalid {
		t.Errorf("got %s, want an unknown kind", r.State)
	}
}
