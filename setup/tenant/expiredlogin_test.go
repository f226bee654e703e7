package tenant

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/test/lane"
)

// The provider answers a bare invalid_grant, for an expired login and for a leaver alike.
func TestWhatARefusedRefreshEnds(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 900USD/month}")
	r.apply("create the tenant")
	base := "/oauth/tenants/" + r.cfg.Recovery.Tenant.String()
	refresh := func(p *person, login loginAnswer, status int) (answer loginAnswer) {
		t.Helper()
		form := url.Values{"grant_type": {"refresh_token"}, "client_id": {oauth.ClientID}, "refresh_token": {login.Refresh}}
		text, _ := p.visit(status, base+"/token", form)
		orPanic(0, json.Unmarshal([]byte(text), &answer))
		return answer
	}
	refuse := func(p *person, login loginAnswer) {
		t.Helper()
		r.idp.QueueError(&mockoidc.ServerError{Code: http.StatusBadRequest, Error: "invalid_grant"})
		refresh(p, login, http.StatusBadRequest)
	}
	// A run lasts as long as the delegation of the token that started it.
	hasDelegation := func(p *person, login loginAnswer) bool {
		t.Helper()
		text, _ := p.visit(http.StatusOK, base+"/status", url.Values{"client_id": {oauth.ClientID}, "token": {login.Token}})
		return strings.Contains(text, "false")
	}
	hasSession := func(p *person) bool {
		address := r.url + "/console/t/" + r.cfg.Recovery.Tenant.String() + "/account"
		client := http.Client{Jar: p.client.Jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		resp := orPanic(client.Get(address))
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}
	wantAccess := func(p *person, login loginAnswer, want bool) {
		t.Helper()
		delegation, session := hasDelegation(p, login), hasSession(p)
		if delegation != want || session != want {
			t.Errorf("%s: got delegation %t and console session %t, want both %t", p.user.PreferredUsername, delegation, session, want)
		}
	}
	// refuseOne signs a person in to the console and on two machines. It returns the login that is not refused.
	refuseOne := func(name string) (*person, loginAnswer) {
		t.Helper()
		p := r.person(name, "eng")
		p.signIn()
		running := p.login(http.StatusOK)
		refused := p.login(http.StatusOK)
		refuse(p, refused)
		refresh(p, refused, http.StatusBadRequest)
		wantAccess(p, running, true)
		return p, running
	}

	ben, bensRun := refuseOne("ben")
	refresh(ben, bensRun, http.StatusOK)

	cleo, cleosRun := refuseOne("cleo")
	cleo.signIn()

	active, activeRun := refuseOne("active-leaver")
	refuse(active, activeRun)
	wantAccess(active, activeRun, false)

	single := r.person("single-leaver", "eng")
	single.signIn()
	only := refresh(single, single.login(http.StatusOK), http.StatusOK)
	refuse(single, only)
	wantAccess(single, only, false)

	// An outage's grace period confirms nobody.
	blocked, blockedRun := refuseOne("blocked-leaver")
	outage := &mockoidc.ServerError{Code: http.StatusServiceUnavailable, Error: "temporarily_unavailable"}
	r.idp.QueueError(outage)
	refresh(ben, bensRun, http.StatusOK)
	r.idp.QueueError(outage)
	if got := refresh(blocked, blockedRun, http.StatusServiceUnavailable).Problem; !strings.Contains(got, "has refused another of your logins") {
		t.Errorf("got %q, want the cause", got)
	}

	silent, silentRun := refuseOne("silent-leaver")
	r.advance(time.Hour)
	r.await("the revocation", func() bool { return !hasDelegation(silent, silentRun) })
	wantAccess(silent, silentRun, false)
	wantAccess(blocked, blockedRun, false)
	wantAccess(ben, bensRun, true)
	wantAccess(cleo, cleosRun, true)
}
