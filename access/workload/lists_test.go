package workload

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
)

// wantMatch checks the name of the binding, or the error, for a JWT with the subject s.
func (w *world) wantMatch(event, ref, want string) {
	w.T.Helper()
	claims := map[string]string{"sub": "s", "event": event, "ref": ref}
	w.WithView(w.Tenant, func(v ledger.View) {
		b, err := Match(v, Identity{issuer, []string{"creto"}, func(name string) string { return claims[name] }})
		got := fmt.Sprint(err)
		if err == nil {
			got = "binding " + b.Body.Name
		}
		if !strings.Contains(got, want) {
			w.T.Errorf("%v: got %q, want %q", claims, got, want)
		}
	})
}

func TestAClaimWithSeveralValues(t *testing.T) {
	w := newWorld(t, ClaimListsLevel)
	account := ledgertest.ID("jobs")
	w.Accepted(w.do(w.Authority, meter.Account, meter.AccountBody{ID: account, Type: "agent"}))
	bind := func(name string, claims ...Claim) ledger.EventResult {
		body := w.binding(name, "s", claims...)
		body.Account = account
		e := w.Event(w.Authority, KindBind, body)
		e.Event.Account = account
		return w.Submit(e)[0]
	}
	comment := Claim{"event", "comment"}
	issues := Claim{"event", "issues"}
	main := Claim{"ref", "main"}

	w.Accepted(bind("job", comment, issues, Claim{"ref", "dev"}, main))
	for _, event := range []string{"comment", "issues"} {
		w.wantMatch(event, "dev", "binding job")
		w.wantMatch(event, "main", "binding job")
		w.wantMatch(event, "other", `claim "ref" is "other"`)
	}
	w.wantMatch("push", "main", `claim "event" is "push"`)
	w.wantRefused(refusedSameSelector, bind("other", issues, Claim{"event", "push"}, main))

	w.Accepted(bind("job", issues, main))
	w.wantMatch("issues", "main", "binding job")
	w.wantMatch("comment", "main", `claim "event" is "comment"`)

	w.Accepted(bind("job", comment, issues, main))
	w.Accepted(w.do(w.Authority, KindUnbind, &UnbindBody{Name: "job"}))
	if n := w.rows(); n != 0 {
		t.Errorf("got %d rows without bindings, want 0", n)
	}
}

func TestAListNeedsItsLevel(t *testing.T) {
	w := newWorld(t, ClaimListsLevel-1)
	r := w.do(w.Authority, KindBind, w.binding("job", "s", Claim{"a", "1"}, Claim{"a", "2"}))
	w.Want(verify.OutcomeInvalid, r)
	if len(r.Detail) != 0 {
		t.Errorf("got the detail %q, which older nodes do not write", r.Detail)
	}
}

func TestInvalidLists(t *testing.T) {
	s := Selector{Issuer: issuer, Audience: "creto", Claims: []Claim{{"a", "2"}, {"a", "1"}}}
	wantError := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	wantError(s.Review(), "out of order")
	wantError(s.CheckNoList(), "list them in the set-up file")
	s.Claims = nil
	for _, name := range []string{"a", "b"} {
		for value := range 6 {
			s.Claims = append(s.Claims, Claim{name, fmt.Sprint(value)})
		}
	}
	wantError(s.Review(), "more than 32 combinations")
}
