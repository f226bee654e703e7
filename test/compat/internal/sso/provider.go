// Package sso provides a mock OpenID Connect provider and a browser with a passkey. The fixtures
// from level 4 were written with them, and their tests use them to sign in as the same people.
package sso

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	// The ledger identifies people by issuer and subject, so the issuer cannot contain a random port.
	// Nothing connects to this one: the HTTP transport of this process answers the requests.
	issuer   = "http://localhost:1/provider"
	origin   = "https://creto.test" // a Browser sends its requests to the node
	clientID = "creto"
)

var (
	base64URL  = base64.RawURLEncoding.EncodeToString
	signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	register   = sync.OnceFunc(func() { http.DefaultTransport.(*http.Transport).RegisterProtocol("http", transport{}) })
)

// Console returns the settings with which a node in this process uses the provider.
func Console(tenant nhi.ID) datadir.ConsoleConfig {
	register()
	return datadir.ConsoleConfig{URL: origin, OIDC: []datadir.OIDCConfig{{Tenant: tenant, Issuer: issuer, ClientID: clientID}}}
}

// transport answers the requests for the constant issuer.
type transport struct{}

func (transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(r.URL.String(), issuer+"/") {
		return nil, http.ErrSkipAltProtocol
	}
	w := httptest.NewRecorder()
	Provider(issuer).ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

// groups has the people who are not in the group engineering.
var groups = map[string]string{"lee": "leads", "sam": "design", "tom": "design", "una": "audit"}

// Provider is the provider with that issuer. It accepts the code "USER NONCE". A user NAME/GROUP has
// moved to that group.
type Provider string

// Sign returns a JWT that is valid for an hour of the wall clock.
func (p Provider) Sign(audience string, claims jwt.MapClaims) (string, error) {
	all := jwt.MapClaims{"iss": string(p), "aud": audience, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	return jwt.NewWithClaims(jwt.SigningMethodEdDSA, all).SignedString(signingKey)
}

func (p Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	issuer := string(p)
	var body map[string]any
	switch path.Base(r.URL.Path) {
	case "openid-configuration":
		body = map[string]any{
			"issuer": issuer, "authorization_endpoint": issuer + "/authorize", "token_endpoint": issuer + "/token",
			"jwks_uri": issuer + "/keys", "id_token_signing_alg_values_supported": []string{"EdDSA"},
		}
	case "keys":
		body = map[string]any{"keys": []any{map[string]string{"kty": "OKP", "crv": "Ed25519", "x": base64URL(signingKey[ed25519.SeedSize:])}}}
	case "token":
		user, nonce, _ := strings.Cut(r.PostFormValue("code"), " ")
		user, group, _ := strings.Cut(user, "/")
		group = cmp.Or(group, groups[user], "engineering")
		token, err := p.Sign(clientID, jwt.MapClaims{"nonce": nonce, "sub": user, "name": user, "groups": []string{group}})
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		body = map[string]any{"id_token": token, "access_token": user, "refresh_token": user}
	default:
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has gone
}
