package calltoken

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/creto-systems/creto/nhi"
)

func testIssuer(origin string, secrets ...byte) *Issuer {
	return &Issuer{Origin: func() string { return origin }, Now: time.Now, Secrets: func() (seeds [][]byte, _ error) {
		for _, b := range secrets {
			seeds = append(seeds, bytes.Repeat([]byte{b}, 32))
		}
		return seeds, nil
	}}
}

func getKeys(i *Issuer, tenant string) *httptest.ResponseRecorder {
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	mux.Handle(KeysRoute, i)
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, tenantsPath+tenant+"/jwks", nil))
	return w
}

func TestKeysDuringRotation(t *testing.T) {
	const origin = "https://creto.example.org"
	tenant := nhi.ID{1}
	before, during, after := testIssuer(origin, 1), testIssuer(origin, 1, 2), testIssuer(origin, 2)
	for name, c := range map[string]struct {
		signer, publisher *Issuer
		tenant            nhi.ID
		want              bool
	}{
		"keys cached before the new one was added": {during, before, tenant, true},
		"keys cached before the retirement":        {after, during, tenant, true},
		"a retired key":                            {during, after, tenant, false},
		"another tenant's keys":                    {before, before, nhi.ID{2}, false},
	} {
		text, err := c.signer.SignIdentity(tenant, Caller{}, "git", nil)
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256})
		if err != nil {
			t.Fatal(err)
		}
		var keys jose.JSONWebKeySet
		if body := getKeys(c.publisher, c.tenant.String()).Body; json.Unmarshal(body.Bytes(), &keys) != nil || !keys.Keys[0].IsPublic() {
			t.Fatalf("got %s, want public keys", body)
		}
		if err := token.Claims(keys, new(jwt.Claims)); (err == nil) != c.want {
			t.Errorf("%s: got %v, want valid = %t", name, err, c.want)
		}
	}
}

func TestIssuerRefusals(t *testing.T) {
	tenant := nhi.ID{1}.String()
	for want, c := range map[string]struct {
		issuer *Issuer
		tenant string
		code   int
	}{
		"set console.url":   {testIssuer("", 1), tenant, http.StatusNotFound},
		"no active log key": {testIssuer("https://a"), tenant, http.StatusServiceUnavailable},
		"not a tenant ID":   {testIssuer("https://a", 1), "-", http.StatusNotFound},
	} {
		if w := getKeys(c.issuer, c.tenant); w.Code != c.code || !strings.Contains(w.Body.String(), want) {
			t.Errorf("got %d %s, want %d and %q", w.Code, w.Body, c.code, want)
		}
	}
}
