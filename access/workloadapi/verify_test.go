package workloadapi

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/nhi"
)

const testIssuer = "https://issuer.example"

var tenant = nhi.ID{1}

type claims = map[string]any

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newKey(id string) jose.JSONWebKey {
	return jose.JSONWebKey{KeyID: id, Key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}
}

func keySet(keys ...jose.JSONWebKey) []byte {
	return must(json.Marshal(jose.JSONWebKeySet{Keys: append([]jose.JSONWebKey{}, keys...)}))
}

func signText(algorithm jose.SignatureAlgorithm, key jose.JSONWebKey, payload []byte) string {
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, nil))
	return must(must(signer.Sign(payload)).CompactSerialize())
}

// payload returns valid claims with changes. A nil value deletes a claim.
func payload(changes claims) []byte {
	c := claims{"iss": testIssuer, "aud": "creto", "sub": "job", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	return must(json.Marshal(c))
}

func sign(key jose.JSONWebKey, changes claims) string {
	return signText(jose.ES256, key, payload(changes))
}

func trusting(fetch func() ([]byte, error)) verifier {
	return verifier{{tenant, testIssuer}: newKeyCache(func(context.Context) ([]byte, error) { return fetch() })}
}

// outcome describes the result of a verification.
func outcome(ctx context.Context, v verifier, jwt string) string {
	_, err := v.verify(ctx, tenant, jwt)
	if _, refused := errors.AsType[*accessapi.Refusal](err); refused {
		return "refused: " + err.Error()
	} else if err != nil {
		return "temporary: " + err.Error()
	}
	return "accepted"
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, encryption := newKey("ec"), newKey("enc")
		encryption.Use = "enc"
		strong := jose.JSONWebKey{KeyID: "rsa", Algorithm: "RS256", Key: must(rsa.GenerateKey(rand.Reader, 2048))}
		weak := jose.JSONWebKey{KeyID: "weak", Key: must(rsa.GenerateKey(rand.Reader, 1024))}
		secret := jose.JSONWebKey{KeyID: "hmac", Key: make([]byte, 32)}
		v := trusting(func() ([]byte, error) {
			return keySet(key.Public(), strong.Public(), weak.Public(), encryption.Public(), secret), nil
		})
		in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		encode := base64.RawURLEncoding.EncodeToString
		parts := strings.Split(sign(key, nil), ".")

		for _, tt := range []struct{ name, jwt, want string }{
			{"ECDSA", sign(key, nil), "accepted"},
			{"RSA", signText(jose.RS256, strong, payload(nil)), "accepted"},
			{"no key ID", sign(jose.JSONWebKey{Key: key.Key}, nil), "accepted"},
			{"issuer's clock ahead", sign(key, claims{"nbf": in(30 * time.Second)}), "accepted"},
			{"other issuer", sign(key, claims{"iss": testIssuer + "/"}), "refused: the JWT's issuer"},
			{"issuer in upper case", sign(key, claims{"iss": nil, "ISS": testIssuer}), "refused: the JWT's issuer"},
			{"HMAC", signText(jose.HS256, secret, payload(nil)), `refused: the JWT's algorithm "HS256"`},
			{"unsigned", encode([]byte(`{"alg":"none"}`)) + "." + parts[1] + ".", `refused: the JWT's algorithm "none"`},
			{"not the key's algorithm", signText(jose.PS256, strong, payload(nil)), "refused: the JWT's signature"},
			{"other key", sign(newKey("ec"), nil), "refused: the JWT's signature"},
			{"changed claims", parts[0] + "." + encode(payload(claims{"sub": "root"})) + "." + parts[2], "refused: the JWT's signature"},
			{"unknown key", sign(newKey("new"), nil), `refused: the JWT's key ID "new"`},
			{"short key", signText(jose.RS256, weak, payload(nil)), "refused: the JWT's key ID"},
			{"encryption key", sign(encryption, nil), "refused: the JWT's key ID"},
			{"no expiry", sign(key, claims{"exp": nil}), "refused: the JWT has no expiry"},
			{"expired", sign(key, claims{"exp": in(0)}), "refused: the JWT expired at 2000-01-01T00:00:00Z"},
			{"not yet valid", sign(key, claims{"nbf": in(10 * time.Minute)}), "refused: the JWT is not valid before"},
			{"issued in the future", sign(key, claims{"iat": in(10 * time.Minute)}), "refused: the JWT is not valid before"},
			{"no audience", sign(key, claims{"aud": nil}), "refused: the JWT has 0 audiences"},
			{"expiry as text", sign(key, claims{"exp": "never"}), "refused: the JWT's claims are malformed"},
			{"repeated claim", signText(jose.ES256, key, append([]byte(`{"sub":"root",`), payload(nil)[1:]...)), "refused: the JWT's claims are malformed"},
			{"API token", "creto-api-abc", "refused: the subject token is not a signed JWT"},
			{"too large", strings.Repeat("a", maxJWT+1), "refused: the JWT is larger"},
		} {
			if got := outcome(t.Context(), v, tt.jwt); !strings.HasPrefix(got, tt.want) {
				t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			}
		}
		if _, err := v.verify(t.Context(), nhi.ID{2}, sign(key, nil)); err == nil {
			t.Error("another tenant accepted the issuer")
		}
	})
}

func TestClaims(t *testing.T) {
	key := newKey("k")
	id := must(trusting(func() ([]byte, error) { return keySet(key.Public()), nil }).verify(t.Context(), tenant, sign(key, claims{
		"aud": []string{"a", "b"}, "kubernetes.io": claims{"serviceaccount": claims{"uid": "u"}}, "https://example.com/team": claims{"id": 9007199254740993},
		"repository_id": "74", "protected": true, "roles": []string{"admin"},
	})))
	for name, want := range map[string]string{
		"sub": "job", "/kubernetes.io/serviceaccount/uid": "u", "/https:~1~1example.com~1team/id": "9007199254740993", "repository_id": "74",
		"protected": "true", "roles": "", "kubernetes.io": "", "/sub/x": "", "missing": "",
	} {
		if got := id.Claim(name); got != want {
			t.Errorf("claim %s: got %q, want %q", name, got, want)
		}
	}
	if got := fmt.Sprint(id.Audiences); got != "[a b]" {
		t.Errorf("got audiences %s, want [a b]", got)
	}
}

func TestKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newKey("a"), newKey("b")
		var published []byte
		var fetches int
		v := trusting(func() ([]byte, error) {
			if fetches++; published == nil {
				return nil, errors.New("connection refused")
			}
			return published, nil
		})
		for i, step := range []struct {
			after     time.Duration
			published []byte
			key       jose.JSONWebKey
			want      string
			fetches   int
		}{
			{0, nil, a, "temporary", 1},
			{0, keySet(a.Public()), a, "accepted", 2},
			{time.Minute, keySet(a.Public()), a, "accepted", 2},
			{0, keySet(a.Public()), b, "refused", 3},
			{0, keySet(a.Public(), b.Public()), b, "accepted", 4},
			{refreshAfter, keySet(b.Public()), a, "refused", 5},
			{refreshAfter, nil, b, "accepted", 6},
			{0, nil, b, "accepted", 6},
			{0, nil, a, "temporary", 7},
			{maxKeyAge, []byte("<html>"), b, "temporary", 8},
			{0, keySet(), b, "refused", 9},
		} {
			time.Sleep(step.after)
			published = step.published
			if got := outcome(t.Context(), v, sign(step.key, nil)); !strings.HasPrefix(got, step.want) || fetches != step.fetches {
				t.Fatalf("step %d: got %q after %d fetches, want %s after %d", i, got, fetches, step.want, step.fetches)
			}
		}

		fetches = 0
		start, unknown := time.Now(), sign(a, nil)
		var requests sync.WaitGroup
		for range 200 {
			time.Sleep(50 * time.Millisecond)
			requests.Go(func() { outcome(t.Context(), v, unknown) })
		}
		requests.Wait()
		if took := time.Since(start); fetches > int(took/minFetchInterval) || took > 10*time.Second+2*minFetchInterval {
			t.Errorf("got %d fetches in %s for 10s of unknown key IDs, want one every %s", fetches, took, minFetchInterval)
		}
	})
}

func TestKeySources(t *testing.T) {
	keys := string(keySet(new(newKey("k")).Public()))
	mux := http.NewServeMux()
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	other := httptest.NewTLSServer(mux)
	defer other.Close()
	discover := func(path, issuer, jwks string) {
		mux.HandleFunc(path+"/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, issuer, jwks)
		})
	}
	discover("/slash", server.URL+"/slash/", other.URL+"/public")
	discover("/cluster", server.URL+"/cluster", server.URL+"/private")
	discover("/alias", server.URL+"/cluster", server.URL+"/public")
	discover("/plain", server.URL+"/plain", strings.Replace(other.URL, "https", "http", 1))
	mux.Handle("/moved", http.RedirectHandler("/public", http.StatusFound))
	mux.HandleFunc("/public", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, keys) })
	mux.HandleFunc("/private", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer reader" {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, keys)
	})
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca, bearer := write(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))), write("reader\n")

	for _, tt := range []struct {
		issuer Issuer
		want   string
	}{
		{Issuer{JWKSFile: write(keys)}, keys},
		{Issuer{Issuer: server.URL + "/slash/", CAFile: ca}, keys},
		{Issuer{Issuer: server.URL + "/cluster", CAFile: ca, BearerTokenFile: bearer}, keys},
		{Issuer{JWKSURL: server.URL + "/private", CAFile: ca, BearerTokenFile: bearer}, keys},
		{Issuer{JWKSURL: server.URL + "/private", CAFile: ca}, "set bearer_token_file"},
		{Issuer{JWKSURL: server.URL + "/public"}, "certificate"},
		{Issuer{JWKSURL: server.URL + "/public", CAFile: bearer}, "no PEM certificate"},
		{Issuer{JWKSURL: server.URL + "/moved", CAFile: ca}, "HTTP 302"},
		{Issuer{Issuer: server.URL + "/alias", CAFile: ca}, "is for issuer"},
		{Issuer{Issuer: server.URL + "/plain", CAFile: ca}, "not an https URL"},
		{Issuer{Issuer: server.URL + "/slash/", CAFile: ca, BearerTokenFile: bearer}, "does not get the bearer token"},
	} {
		if got, err := tt.issuer.fetchKeys(t.Context()); !strings.Contains(fmt.Sprint(string(got), err), tt.want) {
			t.Errorf("%+v: got %q, %v, want %q", tt.issuer, got, err, tt.want)
		}
	}
}

// FuzzClaims signs its input, so that it reaches the code after the signature check.
func FuzzClaims(f *testing.F) {
	key := newKey("k")
	v := trusting(func() ([]byte, error) { return keySet(key.Public()), nil })
	f.Add(payload(claims{"a": claims{"b": 1}}), "/a/b")
	f.Fuzz(func(t *testing.T, payload []byte, name string) {
		id, err := v.verify(t.Context(), tenant, signText(jose.ES256, key, payload))
		if err != nil {
			return
		}
		if id.Claim(name); id.Claim("iss") != testIssuer {
			t.Errorf("got issuer %q, want %q", id.Claim("iss"), testIssuer)
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(keySet(newKey("private"), new(newKey("public")).Public()))
	f.Fuzz(func(t *testing.T, document []byte) {
		keys, _ := parseKeys(document)
		for _, key := range keys {
			if !key.IsPublic() {
				t.Errorf("got key %q, which is not a public key", key.KeyID)
			}
		}
	})
}
