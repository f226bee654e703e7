package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// confirmRig is a console on a real ledger, with a tenant admin and forms that commit its plan.
type confirmRig struct {
	*ledgertest.Fixture
	approvalapi.Reads
	t       *testing.T
	console *Console
	admin   nhi.ID
	passkey *webauthntest.Passkey
	token   string
	plan    []change.Event
	built   int
	// lost is how many more events are committed until the answer to one is lost. 0 loses none.
	lost int
}

func newConfirmRig(t *testing.T, active uint32) *confirmRig {
	const origin = "https://a.test"
	f := ledgertest.NewWith(t, ledgertest.Options{Level: active, Test: true, Kinds: oversight.New(oversight.Config{}).Kinds()})
	g := &confirmRig{Fixture: f, t: t, admin: f.Register("ada", registry.Human).ID, passkey: webauthntest.New("ada", origin)}
	g.setRole(roles.TenantAdmin)
	if active >= level.Access {
		f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}))...)
	}
	f.Accepted(f.Submit(f.Event(f.Node, kind.Enroll, &kind.EnrollBody{Human: g.admin, Passkey: g.passkey.Credential}))...)
	g.signIn()
	var err error
	g.console, err = New(Config{
		URL: origin, Secret: func() []byte { return make([]byte, 32) }, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Approvals: approvalapi.New(approvalapi.Config{
			Reads: g, SubmitEvent: g.submit,
			SubmitAsNode: func(ctx context.Context, _ nhi.ID, name string, body []byte, _ []nhi.Addendum) (edge.Result, error) {
				return g.submit(ctx, f.Event(f.Node, name, body).Event, nil)
			},
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	g.console.private("POST /test/{form}", signedIn, func(r *request) error {
		p, err := g.console.confirm(r, func(p *proposal) error {
			g.built++
			p.Events, p.Result["secret"] = g.plan, "shown once"
			return nil
		})
		if err == nil {
			_, err = fmt.Fprint(r.w, p.Result["secret"])
		}
		return err
	})
	for _, name := range []string{"one", "two", "three"} {
		body := f.Encode(&registry.RegisterBody{ID: ledgertest.ID(name), Type: registry.Agent})
		g.plan = append(g.plan, change.Event{Kind: registry.KindRegister, Body: body})
	}
	return g
}

func (g *confirmRig) setRole(role roles.Role) {
	g.Accepted(g.Submit(g.Event(g.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: g.admin, Roles: []roles.Role{role}}))...)
}

func (g *confirmRig) signIn() {
	body := &kind.SessionBody{Human: g.admin, Duration: int64(time.Hour), Method: kind.SignInPasskey}
	g.token, body.Token = authn.NewSessionToken(g.Tenant)
	g.Accepted(g.Submit(g.Event(g.Node, kind.Session, body))...)
}

func (g *confirmRig) Snapshot(ctx context.Context, id nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	return fixtureReads{f: g.Fixture}.Snapshot(ctx, id, c, func(s *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
		return fn(s, t, &cretov1.ReadInfo{TimeNs: g.Now})
	})
}

func (g *confirmRig) submit(_ context.Context, ev *nhi.Event, _ []nhi.Addendum) (edge.Result, error) {
	r := g.Submit(ledgertest.Signed{By: g.Node, Event: ev})[0]
	if g.lost--; g.lost == 0 {
		return edge.Result{}, status.Error(codes.Unavailable, "the leader changed")
	}
	return edge.Result{EventResult: r}, nil
}

func (g *confirmRig) size() (n uint64) {
	g.WithView(g.Tenant, func(v ledger.View) { n = v.NextIndex() })
	return n
}

// post sends a form and checks the response's status and that its body contains a text.
func (g *confirmRig) post(form, passkey string, status int, text string) []byte {
	g.t.Helper()
	req := httptest.NewRequest("POST", "https://a.test"+TenantPath(g.Tenant, "/test/"+form), strings.NewReader(url.Values{passkeyField: {passkey}}.Encode()))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("HX-Request", "true")
	req.AddCookie(&http.Cookie{Name: g.console.cookieName(sessionCookie), Value: g.token})
	w := httptest.NewRecorder()
	g.console.ServeHTTP(w, req)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		g.t.Fatalf("got %d %.300s, want %d with %q", w.Code, w.Body, status, text)
	}
	return w.Body.Bytes()
}

// answer posts the form "a" for the first time, and returns the passkey field of the second post.
func (g *confirmRig) answer(by *webauthntest.Passkey) string {
	g.t.Helper()
	var prompt passkeyPrompt
	if err := json.Unmarshal(g.post("a", passkeyPrepare, http.StatusOK, "challenge"), &prompt); err != nil {
		g.t.Fatal(err)
	}
	answer, _ := json.Marshal(passkeyAnswer{prompt.State, cmp.Or(by, g.passkey).Sign(prompt.Challenge)})
	return string(answer)
}

func TestConfirmCommitsThePlanOnce(t *testing.T) {
	for lost := range 5 { // no answer is lost, the confirmation's, or that of one of the three events
		g := newConfirmRig(t, level.Confirmations)
		start, answer := g.size(), g.answer(nil)
		if got := g.size(); got != start {
			t.Fatalf("the first post recorded %d events", got-start)
		}
		if g.lost = lost; lost > 0 {
			g.post("a", answer, http.StatusServiceUnavailable, "The cluster did not answer")
		}
		g.post("a", answer, http.StatusOK, "shown once")
		g.post("a", answer, http.StatusOK, "shown once")
		if got := g.size() - start; got != 4 || g.built != 1 {
			t.Fatalf("answer %d lost: got %d events and %d builds, want 4 and 1", lost, got, g.built)
		}
		for i := start + 1; i < start+4; i++ {
			if leaf := g.Stored(i).Leaf; leaf.Agent != g.admin || leaf.Token != nhi.ConfirmationToken(start) || !leaf.Outcome.Code.Accepted() {
				t.Errorf("got leaf %+v, want one of the admin that names event %d", leaf, start)
			}
		}
	}
}

func TestConfirmBindsThePlan(t *testing.T) {
	g := newConfirmRig(t, level.Confirmations)
	g.post("a", "", http.StatusBadRequest, "must be confirmed with your passkey")
	g.post("a", g.answer(webauthntest.New("other", g.passkey.Origin)), http.StatusConflict, "not enrolled")
	answer := g.answer(nil)
	g.post("b", answer, http.StatusBadRequest, errPlanExpired.Message)
	g.post("a", strings.Replace(answer, `"plan":"`, `"plan":"AAAA`, 1), http.StatusBadRequest, errPlanExpired.Message)
	g.signIn()
	g.post("a", answer, http.StatusBadRequest, errPlanExpired.Message)
	answer = g.answer(nil)
	g.Advance(10 * time.Minute)
	g.post("a", answer, http.StatusBadRequest, errPlanExpired.Message)
}

func TestConfirmExplainsRefusals(t *testing.T) {
	g := newConfirmRig(t, level.Confirmations)
	answer := g.answer(nil)
	g.setRole(roles.Member)
	g.post("a", answer, http.StatusForbidden, "Could not register the identity. "+needsTenantAdmin+" Nothing was changed.")
	g.setRole(roles.Auditor)
	g.post("a", passkeyPrepare, http.StatusForbidden, errForbidden.Message)

	g.setRole(roles.TenantAdmin)
	g.plan[1] = g.plan[0]
	g.post("a", g.answer(nil), http.StatusConflict, "It already exists. Completed 1 of 3 steps: register the identity.")
	g.plan = nil
	g.post("a", passkeyPrepare, http.StatusBadRequest, "There is nothing to change.")
	g.Accepted(g.Submit(g.Event(g.Authority, ledger.KindTenantDelegate, new(ledger.TenantDelegateBody)))...)
	g.post("a", passkeyPrepare, http.StatusForbidden, "--delegated-admin")
}

func TestConfirmHoldsTheLargestEvents(t *testing.T) {
	g := newConfirmRig(t, level.Confirmations)
	large := change.Event{Kind: kind.Publish, Body: g.Encode(map[int]string{1: strings.Repeat("x", nhi.MaxPayloadBytes-1024)})}
	g.plan = []change.Event{large}
	g.answer(nil)
	g.plan = []change.Event{large, large, large, large, large, large}
	g.post("a", passkeyPrepare, http.StatusRequestEntityTooLarge, "too large to confirm at once")
}
