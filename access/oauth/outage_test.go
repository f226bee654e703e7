package oauth

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
)

func (f *fixture) Extend(context.Context, nhi.ID, accessapi.Person) (*accessapi.Grant, error) {
	return &accessapi.Grant{Token: "SECRET-extended", Lifetime: time.Hour, Tenant: tenant, Agent: agent}, f.ledgerErr
}

// aged returns a refresh token as it would be some time later.
func (f *fixture) aged(token string, by time.Duration) string {
	s := newSealer[credential](f.server, &request{tenant: tenant}, f.server.cfg.Providers[tenant], purposeRefresh)
	e := must(s.openEnvelope(token))
	return must(s.sealUntil(e.Value, time.Unix(e.Expires, 0).Add(-by)))
}

func TestLoginOutlastsAnOutageByEightHours(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	f.set(func() { f.reject = rejectPosts(503, "") })
	f.want(f.renew(token), 503, "temporarily_unavailable", "identity provider") // the setting is off

	f.server.cfg.Providers[tenant].OutageGrace = openid.MaxOutageGrace
	for range 7 { // the last token ends before the eighth hour does
		token = f.want(f.renew(f.aged(token, 59*time.Minute)), 200, "", "").RefreshToken
	}
	f.want(f.renew(f.aged(token, 10*time.Minute)), 503, "temporarily_unavailable", "identity provider")

	for status, code := range map[int]string{400: "server_error", 401: "invalid_client", 429: ""} {
		f.set(func() { f.reject = rejectPosts(status, code) })
		f.want(f.renew(token), 503, "temporarily_unavailable", "")
	}
	f.set(func() { f.reject = rejectPosts(400, "invalid_grant") })
	f.want(f.renew(token), 400, "invalid_grant", "identity provider")
	f.set(func() { f.reject = rejectPosts(503, "") })
	f.want(f.renew(token), 400, "invalid_grant", "logged out")
}

func TestOwnRateLimitIsNoOutage(t *testing.T) {
	if openid.IsOutage(openid.ErrBusy) || openid.IsOutage(context.Canceled) {
		t.Error("a caller can cause an outage")
	}
}

func TestPersonWithoutGroupsIsNotExtendedWhileUserInfoIsDown(t *testing.T) {
	for _, cloud := range []string{"", "microsoftonline.com"} {
		f := newFixture(t)
		f.logins = map[nhi.Digest]bool{}
		f.server.cfg.Providers[tenant].OutageGrace = openid.MaxOutageGrace
		f.set(func() { f.discovery["cloud_instance_name"] = cloud })
		token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
		f.set(func() { f.claims, f.userInfo = object{"sub": "ada"}, nil })
		if cloud == "" { // the groups may be in UserInfo
			f.want(f.renew(token), 503, "temporarily_unavailable", "identity provider")
			continue
		}
		f.ledgerErr = &accessapi.Refusal{Message: "no rule"}
		f.want(f.renew(token), 400, "access_denied", "no rule")
		if got := f.signIns; len(got) != 2 || len(got[1].Groups) != 0 {
			t.Errorf("got the sign-ins %+v, want a second one without groups", got)
		}
	}
}

func TestLoginOutlastsAnOutageOfTheOnlySourceOfGroups(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	p := f.server.cfg.Providers[tenant]
	p.OutageGrace = openid.MaxOutageGrace
	f.set(func() { f.claims, f.userInfo = object{"sub": "ada"}, object{"sub": "ada", "groups": "eng"} })
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	f.set(func() { f.userInfo = nil })
	f.want(f.renew(token), 200, "", "extended")
	if health, _ := p.Health(); health.Err == nil {
		t.Error("the provider counts as healthy")
	}
}

// restartNode forgets what the process has seen of the provider.
func (f *fixture) restartNode() {
	config := f.server.cfg.Providers[tenant].Config
	config.OutageGrace = openid.MaxOutageGrace
	f.server.cfg.Providers[tenant] = openid.New(config)
}

func TestLoginKnowsWhereItsGroupsAreAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		claims object
		status int
		code   string
	}{
		"only in UserInfo":            {object{"sub": "ada"}, 200, ""},
		"in the token, until leaving": {object{"sub": "ada", "groups": "eng"}, 503, "temporarily_unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.logins = map[nhi.Digest]bool{}
			f.set(func() { f.claims, f.userInfo = c.claims, object{"sub": "ada", "groups": "eng"} })
			token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
			f.set(func() { f.claims, f.userInfo = object{"sub": "ada"}, nil })
			for range 2 {
				f.restartNode()
				token = cmp.Or(f.want(f.renew(token), c.status, c.code, "").RefreshToken, token)
			}
		})
	}
}

// The node has seen only this person's tokens, which no longer have groups.
func TestRefusedLeaverIsNotExtendedOnceUserInfoIsDown(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	f.restartNode()
	f.set(func() { f.claims, f.userInfo, f.refresh = object{"sub": "ada"}, object{"sub": "ada"}, "SECRET-2" })
	f.ledgerErr = &accessapi.Refusal{Message: "no rule"}
	token = f.want(f.renew(token), 400, "access_denied", "no rule").RefreshToken
	f.ledgerErr = nil
	f.set(func() { f.userInfo = nil })
	f.want(f.renew(token), 503, "temporarily_unavailable", "identity provider")
}
