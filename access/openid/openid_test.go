package openid

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
)

type object = map[string]any

const (
	testIssuer = "https://idp.test"
	testSecret = "s3cr3t+of/the=client"
)

// fakeProvider answers a client's requests in its own process.
type fakeProvider struct {
	*Provider
	key       ed25519.PrivateKey
	discovery object
	answer    func(*http.Request) (int, object) // to a POST
	posts     []url.Values
}

func newFakeProvider(issuer string) *fakeProvider {
	f := &fakeProvider{
		Provider:  New(Config{Issuer: issuer, ClientID: "creto", GroupsClaim: "groups", ClientSecret: func() (string, error) { return testSecret, nil }}),
		discovery: object{"issuer": issuer, "jwks_uri": issuer + "/keys", "id_token_signing_alg_values_supported": []string{"EdDSA"}},
	}
	for _, name := range []string{"token", "device_authorization", "revocation"} {
		f.discovery[name+"_endpoint"] = issuer + "/" + name
	}
	_, f.key, _ = ed25519.GenerateKey(nil)
	f.client.Transport = f
	return f
}

func (f *fakeProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.URL.Path == "/keys" {
		(&oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: f.key.Public(), KeyID: "k", Algorithm: "EdDSA"}}}).ServeHTTP(w, r)
		return w.Result(), nil
	}
	status, body := http.StatusOK, f.discovery
	if r.Method == http.MethodPost && r.ParseForm() == nil {
		f.posts = append(f.posts, r.PostForm)
		status, body = f.answer(r)
	}
	w.WriteHeader(status)
	err := json.NewEncoder(w).Encode(body)
	return w.Result(), err
}

// sign returns a token about ada, with more claims in JSON.
func (f *fakeProvider) sign(t *testing.T, more string) string {
	claims := jwt.MapClaims{"iss": f.Issuer, "aud": "creto", "azp": "creto", "sub": "ada", "exp": time.Now().Add(time.Hour).Unix()}
	if err := json.Unmarshal([]byte("{"+more+"}"), &claims); err != nil {
		t.Fatal(err)
	}
	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(f.key)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestGroups(t *testing.T) {
	const roles = `"realm_access": {"roles": ["a"]}`
	for _, tt := range []struct{ claim, id, access, want string }{
		{"hd", `"hd": "example.org"`, "", "[example.org]"},
		{"groups", `"groups": ["/other/a", "/a"]`, "", "[/a /other/a]"},
		{"groups", `"groups": [{"id": 1, "name": "b"}, "a"]`, "", "[a b]"},
		{"groups", `"groups": [{"id": 1}]`, "", "error"},
		{"groups", `"groups": 7`, "", "error"},
		{"urn:roles", `"urn:roles": {"a": {"1": "acme.test"}, "b": true, "c": {}, "d": false}`, "", "[a b]"},
		{"realm_access", roles, "", "error"},
		{"realm_access.roles", roles, "", "[a]"},
		{"realm_access.roles", roles + `, "realm_access.roles": "exact"`, "", "[exact]"},
		{"realm_access.roles.a", roles, "", "[]"},
		{"https://acme.test/claims.groups", `"https://acme.test/claims": {"groups": "a"}`, "", "[a]"},
		{"resource_access.acme.test.roles", "", `"aud": "account", "resource_access": {"acme.test": {"roles": ["a"]}, "b": {"roles": ["b"]}}`, "[a]"},
		{"realm_access.roles", `"realm_access": {"roles": []}`, roles, "[]"},
		{"realm_access.roles", "", roles + `, "sub": "bob"`, "error"},
		{"realm_access.roles", "", roles + `, "azp": "other"`, "error"},
		{"realm_access.roles", "", roles + `, "iss": "https://other.test"`, "error"},
		{"groups", "", `"groups": ["a"]`, "[]"},
	} {
		f := newFakeProvider(testIssuer)
		f.GroupsClaim = tt.claim
		f.answer = func(*http.Request) (int, object) {
			return 200, object{"id_token": f.sign(t, tt.id), "access_token": f.sign(t, tt.access)}
		}
		got := "error"
		if who, _, err := f.Redeem(t.Context(), "code", Attempt{}); err == nil && who.GroupsErr == nil {
			got = fmt.Sprint(who.Groups)
		}
		if got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestDevicePKCE(t *testing.T) {
	for _, methods := range [][]string{nil, {"plain"}, {"plain", "S256"}} {
		f := newFakeProvider(testIssuer)
		f.discovery["code_challenge_methods_supported"] = methods
		f.answer = func(*http.Request) (int, object) {
			return 200, object{"device_code": "d", "user_code": "u", "verification_uri": testIssuer, "id_token": f.sign(t, "")}
		}
		d, err := f.StartDevice(t.Context())
		if err == nil {
			_, _, err = f.PollDevice(t.Context(), d.DeviceCode)
		}
		if err != nil {
			t.Fatal(err)
		}
		start, poll := f.posts[0], f.posts[1]
		ok := !start.Has("code_challenge") && !poll.Has("code_verifier")
		if slices.Contains(methods, "S256") {
			ok = start.Get("code_challenge_method") == "S256" && start.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(poll.Get("code_verifier"))
		}
		if !ok || poll.Get("device_code") != "d" {
			t.Errorf("%q: got the requests %v, want PKCE only with S256", methods, f.posts)
		}
	}
}

func TestRetryAndDenial(t *testing.T) {
	for _, tt := range []struct {
		status            int
		code, description string
		requests          int
		denied            bool
	}{
		{400, "invalid_grant", "User disabled", 1, true},
		{401, "invalid_grant", "", 1, true},
		{403, "access_denied", "", 1, true},
		{400, "not_allowed", "Offline tokens not allowed for the user or client", 1, false},
		{400, "invalid_request", "Missing parameter: code_challenge_method", 1, false},
		{400, "unauthorized_client", "The grant type is not allowed", 1, false},
		{403, "", "", 1, false},
		{429, "access_denied", "", 1, false},
		{503, "invalid_grant", "", 1, false},
		{400, "invalid_client", "", 2, false},
		{401, "access_denied", "", 2, false},
		{403, "access_denied", "Unauthorized", 2, false},
		{400, "unauthorized_client", "Invalid client secret", 2, false},
		{400, "invalid_request", "client_id is missing", 2, false},
	} {
		f := newFakeProvider(testIssuer)
		f.answer = func(*http.Request) (int, object) {
			return tt.status, object{"error": tt.code, "error_description": tt.description}
		}
		_, _, err := f.Refresh(t.Context(), Session{Subject: "ada", RefreshToken: "refresh-token"})
		if e, ok := errors.AsType[*Error](err); !ok || e.Denied() != tt.denied || e.Description != tt.description || len(f.posts) != tt.requests {
			t.Errorf("%+v: got %v after %d requests", tt, err, len(f.posts))
		}
	}
}

// Only Entra ID expects a device grant without the secret. Elsewhere, its refusal means a wrong secret.
func TestDenialWithoutSecret(t *testing.T) {
	for cloud, want := range map[string]bool{"": false, "microsoftonline.com": true} {
		f := newFakeProvider(testIssuer)
		f.discovery["cloud_instance_name"] = cloud
		f.answer = func(r *http.Request) (int, object) {
			if _, _, basic := r.BasicAuth(); basic || r.PostForm.Has("client_secret") {
				return 401, object{"error": "invalid_client"}
			}
			return 400, object{"error": "invalid_grant"}
		}
		_, _, err := f.Refresh(t.Context(), Session{Subject: "ada", RefreshToken: "refresh-token", Device: true})
		if e, ok := errors.AsType[*Error](err); !ok || e.Denied() != want {
			t.Errorf("%q: got %v, want a denial: %t", cloud, err, want)
		}
	}
}

func TestErrorHasNoSecrets(t *testing.T) {
	const code = "c0de-of-the-provider-1234"
	for _, echo := range []func(*http.Request) string{
		func(r *http.Request) string { return r.Header.Get("Authorization") },
		func(r *http.Request) string { return r.PostForm.Get("code") },
		func(*http.Request) string { return code[:15] + "..." },
		func(*http.Request) string { return testSecret },
		func(*http.Request) string { return url.QueryEscape(testSecret) },
		func(*http.Request) string { return "eyJ" + strings.Repeat("a", 60) },
	} {
		f := newFakeProvider(testIssuer)
		var secret string
		f.answer = func(r *http.Request) (int, object) {
			secret = strings.TrimPrefix(echo(r), "Basic ")
			return 400, object{"error": secret, "error_description": "Got\n" + secret + strings.Repeat(" and more", 1000)}
		}
		_, _, err := f.Redeem(t.Context(), code, Attempt{})
		if got := fmt.Sprint(err); strings.Contains(got, secret[:8]) || !strings.Contains(got, `"Got\n[redacted]`) || len(got) > 350 {
			t.Errorf("got %s, want a short error without %s", got, secret)
		}
	}
}

func TestRevoke(t *testing.T) {
	for issuer, want := range map[string]int{testIssuer: 1, "https://accounts.google.com": 0} {
		f := newFakeProvider(issuer)
		f.answer = func(*http.Request) (int, object) { return 200, nil }
		if err := f.Revoke(t.Context(), Session{RefreshToken: "refresh-token"}); err != nil || len(f.posts) != want {
			t.Errorf("%s: got %d requests and %v, want %d", issuer, len(f.posts), err, want)
		}
	}
}

func FuzzGroups(f *testing.F) {
	f.Add(`{"a": {"b.c": ["x", {"name": "y"}]}}`, "a.b.c")
	f.Add(`{"": {"": {"x": true}}}`, "..")
	f.Fuzz(func(t *testing.T, text, path string) {
		var claims object
		_ = json.Unmarshal([]byte(text), &claims)
		if groups, ok := parseGroups(findClaim(claims, path)); !slices.IsSorted(groups) || !ok && groups != nil {
			t.Errorf("got %q and %t, want sorted groups or none", groups, ok)
		}
	})
}

func TestWatch(t *testing.T) {
	for name, c := range map[string]struct {
		status           int
		code             string
		failed, rejected bool
	}{
		"the code is refused":   {http.StatusBadRequest, "invalid_grant", false, false},
		"a rate limit":          {http.StatusTooManyRequests, "slow_down", false, false},
		"an outage":             {http.StatusBadGateway, "", true, false},
		"the secret is refused": {http.StatusUnauthorized, "invalid_client", true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeProvider(testIssuer)
			f.answer = func(*http.Request) (int, object) { return c.status, object{"error": c.code} }
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
			defer cancel()
			_ = f.Watch(ctx, time.Minute)
			if got, known := f.Health(); !known || (got.Err != nil) != c.failed || got.ClientRejected != c.rejected {
				t.Errorf("%s: got %+v", name, got)
			}
			if c.status == http.StatusBadRequest && len(f.posts) != 1 {
				t.Errorf("a working client was checked %d times in half an hour, want once", len(f.posts))
			}
		})
	}
}

func TestSignInShowsAnExpiredSecret(t *testing.T) {
	f := newFakeProvider(testIssuer)
	f.answer = func(*http.Request) (int, object) { return http.StatusUnauthorized, object{"error": "invalid_client"} }
	if _, _, err := f.Redeem(t.Context(), "code", Attempt{}); err == nil {
		t.Fatal("the sign-in succeeded")
	}
	if got, known := f.Health(); !known || !got.ClientRejected {
		t.Errorf("got %+v, want a rejected client", got)
	}
}

func TestRefusedPeopleAreCountedButNoOutage(t *testing.T) {
	f := newFakeProvider(testIssuer)
	f.answer = func(*http.Request) (int, object) { return http.StatusBadRequest, object{"error": "invalid_grant"} }
	for _, subject := range []string{"a", "b", "a", "c"} {
		if _, _, err := f.Refresh(t.Context(), Session{Subject: subject, RefreshToken: "token"}); err == nil {
			t.Fatal("the refresh succeeded")
		}
	}
	if got, _ := f.Health(); got.Refused != 3 || got.Err != nil {
		t.Errorf("got %+v, want three refused people and no outage", got)
	}
	f.LearnGrant(Grant{At: time.Now()})
	if got, _ := f.Health(); got.Refused != 0 {
		t.Errorf("got %d refused people after another node's success, want none", got.Refused)
	}
}

func TestOnlyPeopleWithAnAccountShowAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeProvider(testIssuer)
		status := http.StatusServiceUnavailable
		f.answer = func(r *http.Request) (int, object) {
			if r.PostForm.Get("code") == "creto-health-check" || status == http.StatusBadRequest {
				return http.StatusBadRequest, object{"error": "invalid_grant"}
			}
			return status, object{"id_token": f.sign(t, `"groups": "eng"`)}
		}
		want := func(after string, outage bool) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour+time.Second)
			defer cancel()
			_ = f.Watch(ctx, time.Minute)
			if got, _ := f.Health(); (got.Err != nil) != outage {
				t.Fatalf("after %s: got %+v, want an outage: %t", after, got, outage)
			}
		}
		session := Session{Subject: "ada", RefreshToken: "refresh-token"}

		_, _, _ = f.Redeem(t.Context(), "anybody's code", Attempt{})
		_, _, _ = f.PollDevice(t.Context(), "anybody's code")
		_ = f.CallbackError(t.Context(), url.Values{"error": {"server_error"}}, Attempt{})
		want("anonymous requests", false)
		_, _, _ = f.Refresh(t.Context(), session)
		want("a failed refresh", true)
		status = http.StatusBadRequest
		_, _, _ = f.Refresh(t.Context(), session)
		want("a refusal", true)
		f.LearnGrant(Grant{At: time.Now().Add(-24 * time.Hour)})
		want("another node's earlier success", true)
		f.LearnGrant(Grant{At: time.Now()})
		want("another node's later success", false)
		f.LearnGrant(Grant{At: time.Now().Add(24 * time.Hour), Failure: "503"})
		want("a failure on a node whose clock is ahead", true)
		status = http.StatusOK
		_, _, _ = f.Redeem(t.Context(), "code", Attempt{})
		want("a sign-in", false)
	})
}
