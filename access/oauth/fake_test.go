package oauth

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
)

const (
	loopback = "http://127.0.0.1:4000/done"
	verifier = "0123456789012345678901234567890123456789012"
)

var tenant, otherTenant, agent = nhi.ID{1}, nhi.ID{2}, nhi.ID{3}

type object = map[string]any

// fixture is the endpoints with a fake provider and ledger. The fake can answer as particular
// providers do. TestLogin in test/cluster uses a real provider and a real ledger.
type fixture struct {
	t      testing.TB
	server *Server
	log    bytes.Buffer

	signIns      []accessapi.Person
	signInLogins []nhi.Digest
	ended        []string
	logins       map[nhi.Digest]bool // the ended ones, and whether they were refused; nil if the test ignores them
	ledgerErr    error
	cookies      []*http.Cookie // that the browser has

	mu        sync.Mutex // held by the provider while it answers, and by set
	discovery object
	claims    object // of the ID token; nil for no ID token
	userInfo  object // nil for an error
	refresh   string
	reject    func(*http.Request) (status int, code string)
	posts     []url.Values
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, claims: object{"sub": "ada", "groups": []string{"eng"}}, userInfo: object{"sub": "ada"}, refresh: "SECRET-1"}
	public, private, _ := ed25519.GenerateKey(nil)
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: public, KeyID: "k", Algorithm: "EdDSA"}}}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if r.URL.Path == "/keys" {
			keys.ServeHTTP(w, r)
			return
		}
		status, body := f.answer(r, private)
		writeJSON(w, status, body)
	}))
	t.Cleanup(provider.Close)
	f.discovery = object{"issuer": provider.URL, "id_token_signing_alg_values_supported": []string{"EdDSA"}, "jwks_uri": provider.URL + "/keys"}
	for _, name := range []string{"authorization", "token", "userinfo", "device_authorization", "revocation"} {
		f.discovery[name+"_endpoint"] = provider.URL + "/" + name
	}
	config := openid.Config{Issuer: provider.URL, ClientID: "creto", GroupsClaim: "groups", ClientSecret: func() (string, error) { return "SECRET", nil }}
	f.server = New(Config{
		Origin: "https://creto.test", Providers: map[nhi.ID]*openid.Provider{tenant: openid.New(config), otherTenant: openid.New(config)},
		DefaultTenant: tenant,
		Secret:        func() []byte { return make([]byte, 32) }, Ledger: f, Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
		Cluster: func() (Cluster, error) { return Cluster{Addrs: []string{"node:7400"}}, nil },
	})
	t.Cleanup(func() {
		if strings.Contains(f.log.String(), "SECRET") {
			t.Errorf("the log has a secret:\n%s", &f.log)
		}
	})
	return f
}

// set reads or changes the provider's fields.
func (f *fixture) set(fn func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn()
}

func (f *fixture) answer(r *http.Request, key ed25519.PrivateKey) (int, object) {
	if r.Method == http.MethodPost && r.ParseForm() == nil {
		f.posts = append(f.posts, r.PostForm)
	}
	if f.reject != nil {
		if status, code := f.reject(r); status != 0 {
			return status, object{"error": code, "error_description": "SECRET"}
		}
	}
	switch r.URL.Path {
	case "/userinfo":
		if f.userInfo == nil {
			return 500, object{"token": "SECRET-access"}
		}
		return 200, f.userInfo
	case "/device_authorization":
		return 200, object{"device_code": "SECRET-device", "user_code": "ABCD", "verification_url": "https://idp.test/device", "expires_in": "900"}
	case "/token":
		body := object{"access_token": "SECRET-access", "refresh_token": f.refresh}
		if f.claims != nil { // the fake's authorization code is the nonce
			claims := jwt.MapClaims{"iss": f.discovery["issuer"], "aud": "creto", "exp": time.Now().Add(time.Hour).Unix(), "nonce": r.PostForm.Get("code")}
			maps.Copy(claims, f.claims)
			body["id_token"] = must(jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(key))
		}
		return 200, body
	}
	return 200, f.discovery
}

func (f *fixture) SignIn(_ context.Context, tenant nhi.ID, p accessapi.Person) (*accessapi.Grant, error) {
	f.signInLogins = append(f.signInLogins, p.Login)
	if p.Server == "" {
		p.Login = nhi.Digest{} // it depends on the provider's token
	}
	f.signIns = append(f.signIns, p)
	return &accessapi.Grant{Token: "SECRET-creto", Lifetime: time.Hour, Tenant: tenant, Agent: agent}, f.ledgerErr
}

func (f *fixture) EndToken(_ context.Context, token string) error {
	f.ended = append(f.ended, token)
	return f.ledgerErr
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// response has the fields of every endpoint's JSON.
type response struct {
	tokenResponse
	status      int
	location    *url.URL
	Error       string `json:"error"`
	Description string `json:"error_description"`
	DeviceCode  string `json:"device_code"`
	body        string
}

func (f *fixture) do(req *http.Request) *response {
	w, mux := httptest.NewRecorder(), http.NewServeMux()
	mux.Handle(Prefix, f.server)
	mux.Handle(MetadataPrefix+Prefix, f.server)
	mux.Handle("GET /callback/{tenant}", f.server.Callback(http.NotFoundHandler()))
	for _, cookie := range f.cookies {
		req.AddCookie(cookie)
	}
	mux.ServeHTTP(w, req)
	f.cookies = append(f.cookies, w.Result().Cookies()...)
	r := &response{status: w.Code, body: w.Body.String(), location: must(url.Parse(w.Header().Get("Location")))}
	if w.Header().Get("Content-Type") == "application/json" {
		must(0, json.Unmarshal(w.Body.Bytes(), r))
	}
	return r
}

func (f *fixture) get(target string) *response {
	return f.do(httptest.NewRequest(http.MethodGet, target, nil))
}

func endpoint(tenant nhi.ID, name string) string {
	return Prefix + "tenants/" + tenant.String() + "/" + name
}

func (f *fixture) postBody(target, body string) *response {
	req := httptest.NewRequest(http.MethodPost, target, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return f.do(req)
}

// post sends pairs of names and values to an endpoint of tenant.
func (f *fixture) post(name string, pairs ...string) *response {
	return f.postBody(endpoint(tenant, name), withPairs(url.Values{}, pairs).Encode())
}

func withPairs(form url.Values, pairs []string) url.Values {
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return form
}

// authorize sends a valid authorization request, changed by pairs.
func (f *fixture) authorize(pairs ...string) *response {
	return f.get(endpoint(tenant, "authorize?") + withPairs(url.Values{
		"response_type": {"code"}, "client_id": {ClientID}, "redirect_uri": {loopback}, "state": {"mine"},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(verifier)}, "code_challenge_method": {"S256"},
	}, pairs).Encode())
}

func (f *fixture) code() string {
	q := f.authorize().location.Query()
	return f.get("/callback/" + tenant.String() + "?state=" + q.Get("state") + "&code=" + q.Get("nonce")).location.Query().Get("code")
}

func (f *fixture) redeem(code string, pairs ...string) *response {
	return f.post("token", append([]string{"grant_type", "authorization_code", "code", code, "code_verifier", verifier, "redirect_uri", loopback}, pairs...)...)
}

func (f *fixture) renew(token string) *response {
	return f.post("token", "grant_type", "refresh_token", "refresh_token", token)
}

func (f *fixture) poll(code string) *response {
	return f.post("token", "grant_type", openid.DeviceGrantType, "device_code", code)
}

// want checks a response's status and error code, and that its body contains text.
func (f *fixture) want(r *response, status int, code, text string) *response {
	f.t.Helper()
	if r.status != status || r.Error != code || !strings.Contains(r.body, text) || code != "" && strings.Contains(r.body, "SECRET") {
		f.t.Fatalf("got %d %s, want %d %q with %q", r.status, r.body, status, code, text)
	}
	return r
}

// lastPost returns a field of the last form that the provider received.
func (f *fixture) lastPost(field string) (value string) {
	f.set(func() { value = f.posts[len(f.posts)-1].Get(field) })
	return value
}

func rejectPosts(status int, code string) func(*http.Request) (int, string) {
	return func(r *http.Request) (int, string) {
		if r.Method != http.MethodPost {
			return 0, ""
		}
		return status, code
	}
}
