package oversight

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestOversight27InvalidAssertions(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	enrolled := w.enroll("bob")
	w.enroll("carol")
	id := w.ask().Request
	for _, c := range []struct {
		want   kind.Reason
		before func(*webauthntest.Passkey)
		after  func(*kind.DecideBody)
	}{
		{want: kind.Reason(webauthn.ErrUnverified), before: func(p *webauthntest.Passkey) { p.Flags = 0x01 }},
		{want: kind.Reason(webauthn.ErrOrigin), before: func(p *webauthntest.Passkey) { p.Origin = "https://other.example" }},
		{want: kind.Reason(webauthn.ErrSignature), after: func(b *kind.DecideBody) { b.By.Assertion.Signature[0] ^= 1 }},
		{want: kind.Reason(webauthn.ErrChallenge), after: func(b *kind.DecideBody) { b.Choice = kind.Approve }},
		{want: kind.ReasonPasskeyUnknown, after: func(b *kind.DecideBody) { b.By.Human = w.id["carol"].ID }},
		{want: kind.ReasonPasskeyReplayed, after: func(*kind.DecideBody) { w.f.Advance(2 * time.Minute) }},
	} {
		passkey, b := webauthntest.New("bob", consoleOrigin), w.decision(kind.Deny, id)
		if c.before != nil {
			c.before(passkey)
		}
		if w.assert("bob", passkey, b); c.after != nil {
			c.after(b)
		}
		w.want(w.send(w.f.Node, b), verify.OutcomeUnauthorized, c.want)
	}

	question := &kind.CommentBody{Request: id, Text: text}
	w.ok(w.relay("bob", kind.AssurancePasskey, question))
	w.want(w.send(w.f.Node, question), verify.OutcomeUnauthorized, kind.ReasonPasskeyReplayed)
	w.ok(w.relay("bob", kind.AssurancePasskey, w.decision(kind.Approve, id)))
	if got := w.wantState(id, kind.StateApproved).Votes[0]; got.Passkey != enrolled || got.Human != w.id["bob"].ID {
		t.Errorf("got vote %+v, want bob's with the passkey of event %d", got, enrolled)
	}

	revoke := &kind.RevokePasskeyBody{Human: w.id["bob"].ID, Passkey: enrolled}
	w.want(w.sign("carol", revoke), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(w.sign("authority", revoke))
	w.want(w.relay("bob", kind.AssurancePasskey, w.decision(kind.Approve, w.ask().Request)), verify.OutcomeUnauthorized, kind.ReasonPasskeyUnknown)
	w.mustClaim(id)
	w.wantSameReplay(t)
}

func TestEnrollment(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	enroll := func(who, passkey string, invitation []byte) *kind.EnrollBody {
		return &kind.EnrollBody{Human: w.id[who].ID, Invitation: invitation, Passkey: webauthntest.New(passkey, consoleOrigin).Credential}
	}
	refused := func(r ledger.EventResult) { w.want(r, verify.OutcomeUnauthorized, kind.ReasonInvitation) }
	w.want(w.sign("carol", &kind.InviteBody{Human: w.id["bob"].ID, Secret: text, Duration: int64(time.Hour)}), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	refused(w.send(w.f.Node, enroll("bob", "bob", nil)))
	expired := w.invite("bob")
	w.f.Advance(time.Hour)
	refused(w.send(w.f.Node, enroll("bob", "bob", expired)))

	secret := w.invite("bob")
	refused(w.send(w.f.Node, enroll("carol", "carol", secret)))
	w.ok(w.send(w.f.Node, enroll("bob", "bob", secret)))
	refused(w.send(w.f.Node, enroll("bob", "second", secret)))
	refused(w.relay("bob", kind.AssuranceSession, enroll("bob", "second", nil)))
	refused(w.relay("bob", kind.AssurancePasskey, enroll("carol", "second", nil)))
	w.ok(w.relay("bob", kind.AssurancePasskey, enroll("bob", "second", nil)))
	if got := len(w.entry("bob").Passkeys); got != 2 {
		t.Errorf("got %d passkeys, want 2", got)
	}
	w.want(w.send(w.f.Node, enroll("carol", "bob", w.invite("carol"))), verify.OutcomeConflict, kind.ReasonTaken)
}

func TestSessions(t *testing.T) {
	w := newOffice(t, 1, bobAndCarol)
	signIn := func(token byte, method string) ledger.EventResult {
		return w.send(w.f.Node, &kind.SessionBody{Human: w.id["bob"].ID, Token: nhi.Digest{token}, Duration: int64(time.Hour), Method: method})
	}
	want := func(token byte, valid bool) {
		t.Helper()
		w.f.WithView(w.f.Tenant, func(v ledger.View) {
			if _, ok := people.GetSession(v, nhi.Digest{token}, w.f.Now); ok != valid {
				t.Errorf("session %d: got valid %t, want %t", token, ok, valid)
			}
		})
	}
	w.want(signIn(1, kind.SignInDev), verify.OutcomeUnauthorized, kind.ReasonNotSigner)
	w.ok(signIn(2, kind.SignInPasskey))
	w.ok(signIn(3, kind.SignInPasskey))
	w.ok(w.send(w.f.Node, &kind.SignOutBody{Token: nhi.Digest{3}}))
	want(1, false)
	want(2, true)
	want(3, false)
	w.f.Advance(time.Hour)
	want(2, false)
}
