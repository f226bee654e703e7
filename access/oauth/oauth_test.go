package oauth

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/time/rate"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
)

func TestMetadata(t *testing.T) {
	f := newFixture(t)
	f.want(f.get(endpoint(otherTenant, "metadata")), 200, "", `"https://creto.test`+endpoint(otherTenant, "device")+`"`)
	delete(f.server.cfg.Providers, otherTenant)
	f.want(f.get(endpoint(otherTenant, "metadata")), 404, "invalid_request", "console.oidc")

	f.set(func() { f.discovery["issuer"] = f.discovery["issuer"].(string) + "/wrong" })
	f.want(f.get(Prefix+"metadata"), 503, "temporarily_unavailable", "identity provider")
	f.set(func() {
		f.discovery["issuer"] = f.server.cfg.Providers[tenant].Issuer
		delete(f.discovery, "device_authorization_endpoint")
	})
	if r := f.want(f.get(Prefix+"metadata"), 200, "", tenant.String()); strings.Contains(r.body, "device") {
		t.Errorf("got %s, want no device endpoint", r.body)
	}
	f.want(f.post("device", "client_id", ClientID), 400, "unauthorized_client", "use a browser")
	f.server.cfg.Providers = nil
	f.want(f.get(Prefix+"metadata"), 404, "invalid_request", "console.oidc")
}

func TestMetadataOfSeveralTenants(t *testing.T) {
	f := newFixture(t)
	if r := f.want(f.get(Prefix+"metadata"), 200, "", tenant.String()); strings.Contains(r.body, otherTenant.String()) {
		t.Errorf("got %s, want only the default tenant", r.body)
	}
}

func TestBadRequests(t *testing.T) {
	f := newFixture(t)
	token := endpoint(tenant, "token")
	f.want(f.get(Prefix+"other"), 404, "invalid_request", "no such endpoint")
	f.want(f.get(token), 405, "invalid_request", "POST")
	f.want(f.get(Prefix+"tenants/acme/metadata"), 400, "invalid_request", "not a tenant ID")
	f.want(f.do(httptest.NewRequest("POST", token, strings.NewReader("{}"))), 400, "invalid_request", "urlencoded")
	f.want(f.postBody(token, "a="+strings.Repeat("a", maxBody)), 400, "invalid_request", "64 KiB")
	f.want(f.postBody(token, "grant_type=a&grant_type=b"), 400, "invalid_request", "repeated")
	f.want(f.postBody(token+"?grant_type=refresh_token", ""), 400, "invalid_request", "grant_type is missing")
	f.want(f.post("token", "grant_type", "password"), 400, "unsupported_grant_type", "password")
	f.want(f.post("device", "client_id", "other"), 400, "invalid_client", ClientID)
	f.want(f.authorize("client_id", "other"), 400, "invalid_client", ClientID)
	f.want(f.authorize("state", strings.Repeat("s", maxState+1)), 400, "invalid_request", "state")
	for _, uri := range []string{
		"", "https://other.test/", "http://localhost:4000/", "http://127.0.0.1/", "http://127.0.0.1:70000/", "https://127.0.0.1:4000/",
		"http://127.0.0.1:4000@other.test/", "http://127.0.0.1.other.test:4000/", `http://127.0.0.1:4000\@other.test/`, loopback + "?a=b", loopback + "\n",
	} {
		f.want(f.authorize("redirect_uri", uri), 400, "invalid_request", "redirect_uri")
	}

	state := f.authorize().location.Query().Get("state")
	callback := "/callback/" + tenant.String() + "?state=" + state
	for _, tt := range []struct {
		got  *response
		want string
	}{
		{f.authorize("response_type", "token"), "unsupported_response_type"},
		{f.authorize("code_challenge_method", "plain"), "invalid_request"},
		{f.authorize("code_challenge", ""), "invalid_request"},
		{f.get(callback), "invalid_request"},
		{f.get(callback + "&error=access_denied"), "access_denied"},
		{f.get(callback + "&error=server_error"), "temporarily_unavailable"},
	} {
		if q := tt.got.location.Query(); !strings.HasPrefix(tt.got.location.String(), loopback+"?") || q.Get("error") != tt.want || q.Get("state") != "mine" {
			t.Errorf("got a redirect to %q, want %s at the client", tt.got.location, tt.want)
		}
	}
	f.want(f.get("/callback/"+otherTenant.String()+"?code=c&state="+state), 400, "", "Sign-in failed")
	f.want(f.get("/callback/"+tenant.String()+"?code=c&state=of-the-console"), 404, "", "")
}

func TestAuthorizationRequestByProvider(t *testing.T) {
	for name, tt := range map[string]struct {
		discovery                 object
		scope, prompt, accessType string
	}{
		"standard": {nil, "openid profile email offline_access", "consent", ""},
		"Entra ID": {object{"cloud_instance_name": "microsoftonline.com"}, "openid profile email offline_access", "", ""},
		"Google":   {object{"scopes_supported": []string{"openid", "email", "profile"}}, "openid profile email", "consent", "offline"},
	} {
		f := newFixture(t)
		for key, value := range tt.discovery {
			f.set(func() { f.discovery[key] = value })
		}
		if q := f.authorize().location.Query(); q.Get("scope") != tt.scope || q.Get("prompt") != tt.prompt || q.Get("access_type") != tt.accessType {
			t.Errorf("%s: got %v, want %+v", name, q, tt)
		}
		q := must(url.Parse(must(f.server.cfg.Providers[tenant].AuthURL(t.Context(), "s", openid.Attempt{})))).Query()
		if q.Get("scope") != "openid" || q.Has("prompt") || q.Has("access_type") {
			t.Errorf("%s: got %v for the console, want no offline access", name, q)
		}
	}
}

func TestSealedValuesAreBound(t *testing.T) {
	f := newFixture(t)
	code := f.code()
	f.want(f.redeem(code, "code_verifier", verifier+"x"), 400, "invalid_grant", "code_verifier")
	f.want(f.redeem(code, "redirect_uri", loopback+"x"), 400, "invalid_grant", "redirect_uri")
	state := f.authorize().location.Query().Get("state")
	f.want(f.redeem(string(purposeCode)+strings.TrimPrefix(state, string(purposeState))), 400, "invalid_grant", "not valid")
	token := f.want(f.redeem(code), 200, "", `"expires_in":3600`).RefreshToken
	f.want(f.renew(token[:len(token)-4]), 400, "invalid_grant", "not valid")
	f.want(f.postBody(endpoint(otherTenant, "token"), "grant_type=refresh_token&refresh_token="+token), 400, "invalid_grant", "not valid")

	p, r := f.server.cfg.Providers[tenant], &request{tenant: tenant}
	f.want(f.renew(must(newSealer[credential](f.server, r, p, purposeRefresh).seal(credential{Agent: agent}, -time.Second))), 400, "invalid_grant", "expired")
	f.want(f.poll(must(newSealer[string](f.server, r, p, purposeDevice).seal("code", -time.Second))), 400, "expired_token", "expired")

	replaced := p.Config
	replaced.Issuer += "/other"
	f.server.cfg.Providers[tenant] = openid.New(replaced)
	f.want(f.renew(token), 400, "invalid_grant", "has changed")
	f.server.cfg.Providers[tenant] = p
	f.want(f.renew(token), 200, "", "")
	f.server.cfg.Secret = func() []byte { return bytes.Repeat([]byte{1}, 32) }
	f.want(f.renew(token), 400, "invalid_grant", "has changed")
}

func TestClaims(t *testing.T) {
	unusual := []string{"/platform/ml", "0f8fad5b-d9cb-469f-a165-70867728950e", "Engineering Team", strings.Repeat("x", 300)}
	overage := object{"sub": "ada", "_claim_names": object{"groups": "s"}, "_claim_sources": object{"s": object{"endpoint": "unused"}}}
	for name, tt := range map[string]struct {
		claims, userInfo object
		name             string
		email, userName  string
		groups           []string
		code, text       string // of an error
	}{
		"ID token":             {claims: object{"sub": "ada", "groups": unusual, "name": "Ada", "email": "a@x"}, name: "a@x", email: "a@x", groups: unusual},
		"one group":            {claims: object{"sub": "ada", "groups": "eng"}, groups: []string{"eng"}},
		"empty list":           {claims: object{"sub": "ada", "groups": []string{}}, userInfo: object{"sub": "ada", "groups": "eng"}},
		"no groups":            {claims: object{"sub": "ada"}, userInfo: object{"sub": "ada", "name": "Ada"}, name: "Ada"},
		"UserInfo":             {claims: object{"sub": "ada"}, userInfo: object{"sub": "ada", "groups": []string{"b", "a", "b"}, "preferred_username": "al", "email": "a@x"}, name: "al", email: "a@x", userName: "al", groups: []string{"a", "b"}},
		"UserInfo of another":  {claims: object{"sub": "ada"}, userInfo: object{"sub": "bob", "groups": "eng"}, code: "invalid_grant", text: "subject"},
		"name of another":      {claims: object{"sub": "ada", "groups": "eng"}, userInfo: object{"sub": "bob", "name": "Bob"}, groups: []string{"eng"}},
		"UserInfo fails":       {claims: object{"sub": "ada"}, code: "temporarily_unavailable"},
		"overage":              {claims: overage, userInfo: object{"sub": "ada"}, code: "access_denied", text: "too many"},
		"hasgroups":            {claims: object{"sub": "ada", "hasgroups": true}, code: "access_denied", text: "too many"},
		"groups of wrong type": {claims: object{"sub": "ada", "groups": []any{"a", 1}}, code: "temporarily_unavailable"},
		"wrong nonce":          {claims: object{"sub": "ada", "groups": "eng", "nonce": "other"}, code: "temporarily_unavailable"},
		"no ID token":          {userInfo: object{"sub": "ada", "groups": "eng"}, code: "temporarily_unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.set(func() { f.claims, f.userInfo = tt.claims, tt.userInfo })
			status := map[string]int{"": 200, "invalid_grant": 400, "access_denied": 400, "temporarily_unavailable": 503}[tt.code]
			f.want(f.redeem(f.code()), status, tt.code, tt.text)
			var want []accessapi.Person
			if tt.code == "" {
				want = append(want, accessapi.Person{Issuer: f.server.cfg.Providers[tenant].Issuer, Subject: "ada", Name: tt.name, Email: tt.email, UserName: tt.userName, Groups: tt.groups})
			}
			if diff := cmp.Diff(want, f.signIns); diff != "" {
				t.Errorf("sign-ins (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRefresh(t *testing.T) {
	f := newFixture(t)
	long := "SECRET-" + strings.Repeat("e", 8<<10)
	f.set(func() { f.refresh = long })
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken

	// A response with neither an ID token nor a new refresh token.
	f.set(func() { f.claims, f.refresh, f.userInfo = nil, "", object{"sub": "ada", "groups": "sales"} })
	token = f.want(f.renew(token), 200, "", "").RefreshToken
	if got := f.signIns[1]; !slices.Equal(got.Groups, []string{"sales"}) || got.Agent != agent {
		t.Errorf("got %+v, want the group sales and the agent of the sign-in", got)
	}

	for _, tt := range []struct {
		status     int
		code       string
		want       int
		wantedCode string
	}{
		{400, "invalid_grant", 400, "invalid_grant"},
		{400, "interaction_required", 400, "invalid_grant"},
		{401, "invalid_client", 503, "temporarily_unavailable"},
		{429, "", 503, "temporarily_unavailable"},
		{500, "invalid_grant", 503, "temporarily_unavailable"},
	} {
		f.set(func() { f.reject = rejectPosts(tt.status, tt.code) })
		if r := f.want(f.renew(token), tt.want, tt.wantedCode, ""); r.RefreshToken != "" || f.lastPost("refresh_token") != long {
			t.Errorf("%+v: the refresh token changed", tt)
		}
	}

	// Each failure comes after the provider has rotated its token.
	f.set(func() { f.reject, f.refresh, f.userInfo = nil, "SECRET-2", nil })
	token = f.want(f.renew(token), 503, "temporarily_unavailable", "identity provider").RefreshToken
	for _, tt := range []struct {
		err        error
		status     int
		code, text string
	}{
		{errors.New("no leader"), 503, "temporarily_unavailable", "cluster"},
		{&accessapi.Refusal{Message: "suspended"}, 400, "access_denied", "suspended"},
		{nil, 200, "", ""},
	} {
		var previous string
		f.set(func() { previous, f.refresh, f.userInfo = f.refresh, f.refresh+"0", object{"sub": "ada"} })
		f.ledgerErr = tt.err
		token = f.want(f.renew(token), tt.status, tt.code, tt.text).RefreshToken
		if got := f.lastPost("refresh_token"); got != previous {
			t.Errorf("the provider got %q, want %q", got, previous)
		}
	}

	f.set(func() { f.userInfo = object{"sub": "bob", "groups": "eng"} })
	f.want(f.renew(token), 400, "invalid_grant", "subject")
	f.set(func() { f.claims = object{"sub": "bob", "groups": "eng"} })
	f.want(f.renew(token), 400, "invalid_grant", "subject")
}

func TestUnusableRefreshToken(t *testing.T) {
	f := newFixture(t)
	f.set(func() { f.refresh = "" })
	if r := f.want(f.redeem(f.code()), 200, "", ""); r.RefreshToken != "" || !strings.Contains(r.Creto.Warning, "offline_access") {
		t.Errorf("got %s, want a warning and no refresh token", r.body)
	}
	f.set(func() { f.refresh = strings.Repeat("e", maxSealed) })
	f.want(f.redeem(f.code()), 400, "invalid_grant", "too long")
}

func TestDeviceFlow(t *testing.T) {
	f := newFixture(t)
	code := f.want(f.post("device", "client_id", ClientID), 200, "", `"verification_uri":"https://idp.test/device","expires_in":900,"interval":5`).DeviceCode
	for answer, want := range map[string]string{
		"authorization_pending": "authorization_pending", "slow_down": "slow_down", "expired_token": "expired_token",
		"access_denied": "access_denied", "authorization_declined": "access_denied", "invalid_grant": "invalid_grant",
	} {
		f.set(func() { f.reject = rejectPosts(400, answer) })
		f.want(f.poll(code), 400, want, "")
	}
	f.set(func() { f.reject = rejectPosts(400, "unauthorized_client") })
	f.want(f.post("device", "client_id", ClientID), 400, "unauthorized_client", "device authorization grant")

	// Entra ID rejects the client secret for a device grant and its refreshes.
	f.set(func() {
		f.reject = func(r *http.Request) (int, string) {
			if _, _, basic := r.BasicAuth(); basic || r.PostForm.Has("client_secret") {
				return 401, "invalid_client"
			}
			return 0, ""
		}
	})
	f.want(f.renew(f.want(f.poll(code), 200, "", "").RefreshToken), 200, "", "")
	if !f.signIns[0].Device || !f.signIns[1].Device {
		t.Errorf("got %+v, want two device sign-ins", f.signIns)
	}
	f.want(f.redeem(f.code()), 503, "temporarily_unavailable", "secret")
}

func TestRevoke(t *testing.T) {
	f := newFixture(t)
	r := f.want(f.redeem(f.code()), 200, "", "")
	for _, token := range []string{r.AccessToken, r.RefreshToken, r.RefreshToken + "x"} {
		f.want(f.post("revoke", "token", token), 200, "", "")
	}
	if got := f.lastPost("token"); got != "SECRET-1" || !slices.Equal(f.ended, []string{r.AccessToken}) {
		t.Errorf("got %q at the provider and %q at the ledger, want one token each", got, f.ended)
	}
	f.ledgerErr = errors.New("no leader")
	f.set(func() { f.reject = rejectPosts(502, "") })
	f.want(f.post("revoke", "token", r.AccessToken), 503, "temporarily_unavailable", "")
	f.want(f.post("revoke", "token", r.RefreshToken), 503, "temporarily_unavailable", "")
}

func TestExchangeNeedsNoProvider(t *testing.T) {
	f := newFixture(t)
	f.server.cfg.Origin, f.server.cfg.Providers = "", nil
	exchange := func(pairs ...string) *response {
		return f.post("token", append([]string{"grant_type", exchangeGrantType, "subject_token", "good", "subject_token_type", tokenTypeJWT}, pairs...)...)
	}
	f.want(exchange(), 400, "unsupported_grant_type", "")
	f.server.cfg.Exchange = func(_ context.Context, tenant nhi.ID, jwt string) (*accessapi.Grant, error) {
		errs := map[string]error{"bad": &accessapi.Refusal{Message: "wrong audience"}, "later": errors.New("no leader")}
		return &accessapi.Grant{Token: "token", Lifetime: time.Minute, Tenant: tenant, Agent: agent}, errs[jwt]
	}
	want := tokenResponse{
		AccessToken: "token", TokenType: "Bearer", ExpiresIn: 60, IssuedTokenType: tokenTypeAccess,
		Creto: profile{Tenant: tenant.String(), Agent: agent.String(), Cluster: Cluster{Addrs: []string{"node:7400"}}},
	}
	if diff := cmp.Diff(want, f.want(exchange("subject_token_type", tokenTypeID), 200, "", "").tokenResponse); diff != "" {
		t.Errorf("response (-want +got):\n%s", diff)
	}
	f.want(exchange("subject_token", "bad"), 400, "invalid_request", "wrong audience")
	f.want(exchange("subject_token", "later"), 503, "temporarily_unavailable", "")
	f.want(exchange("subject_token_type", tokenTypeAccess), 400, "invalid_request", "subject_token_type")
	f.want(exchange("requested_token_type", tokenTypeID), 400, "invalid_request", "requested_token_type")
	f.want(exchange("actor_token", "other"), 400, "invalid_request", "actor_token")
}

func TestRateLimits(t *testing.T) {
	f := newFixture(t)
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	r, started := f.post("device", "client_id", ClientID), 0
	for ; r.status == 200 && started < 1000; started++ {
		r = f.post("device", "client_id", ClientID)
	}
	f.want(r, 503, "temporarily_unavailable", "too many")
	f.set(func() {
		if len(f.posts) != 1+started {
			t.Errorf("the provider got %d requests, want %d", len(f.posts), 1+started)
		}
	})

	for i := range f.server.people.limiters {
		f.server.people.limiters[i] = rate.NewLimiter(0, 1)
	}
	f.want(f.renew(token), 200, "", "")
	f.want(f.renew(token), 503, "temporarily_unavailable", "too many")
}

func FuzzLoopbackURI(f *testing.F) {
	f.Add(loopback)
	f.Add("http://[::1]:65535")
	f.Add("http://localhost/callback")
	f.Fuzz(func(t *testing.T, uri string) {
		if !isRedirectURI(loopbackURI, uri) && !isRedirectURI(mcpRedirectURI, uri) {
			return
		}
		u := must(url.Parse(uri))
		if u.Hostname() != "localhost" && !must(netip.ParseAddr(u.Hostname())).IsLoopback() || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			t.Errorf("%q is accepted", uri)
		}
	})
}

func FuzzTokenRequest(f *testing.F) {
	f.Add("grant_type=refresh_token&refresh_token=creto-refresh-AAAA")
	f.Add("grant_type=authorization_code&code=creto-code-&code_verifier=v&redirect_uri=r")
	f.Add("grant_type=" + openid.DeviceGrantType + "&device_code=%ff")
	fixture := newFixture(f)
	f.Fuzz(func(t *testing.T, body string) {
		if r := fixture.postBody(endpoint(tenant, "token"), body); r.status != 400 || r.Error == "" {
			t.Errorf("got %d %s, want an OAuth error", r.status, r.body)
		}
	})
}
