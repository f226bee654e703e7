package server

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/nhi/webauthn"
)

const consoleHost = "creto.test"

var base64URL = base64.RawURLEncoding

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// authenticator is a software passkey together with the browser that reports its origin.
type authenticator struct {
	id, userHandle []byte
	key            crypto.Signer
	cose           map[int]any
	origin         string
	flags          byte
	sortedKeys     bool // in the client data, as some password managers have them
}

func newAuthenticator(algorithm webauthn.Algorithm) *authenticator {
	const presentVerified = 0x05
	a := &authenticator{id: []byte(rand.Text()), origin: "https://" + consoleHost, flags: presentVerified}
	switch algorithm {
	case webauthn.ES256:
		key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		point := must(key.PublicKey.Bytes())
		a.key, a.cose = key, map[int]any{1: 2, 3: algorithm, -1: 1, -2: point[1:33], -3: point[33:]}
	case webauthn.EdDSA:
		public, key, _ := ed25519.GenerateKey(nil)
		a.key, a.cose = key, map[int]any{1: 1, 3: algorithm, -1: 6, -2: []byte(public)}
	case webauthn.RS256:
		key := must(rsa.GenerateKey(rand.Reader, 2048))
		a.key, a.cose = key, map[int]any{1: 3, 3: algorithm, -1: key.N.Bytes(), -2: []byte{1, 0, 1}}
	}
	return a
}

func (a *authenticator) data(ceremony string, challenge []byte, flags byte) (client, auth []byte) {
	party := sha256.Sum256([]byte(consoleHost))
	client = fmt.Appendf(nil, `{"type":"webauthn.%s","challenge":%q,"origin":%q,"crossOrigin":false}`, ceremony, base64URL.EncodeToString(challenge), a.origin)
	if a.sortedKeys {
		client = must(json.Marshal(map[string]string{"type": "webauthn." + ceremony, "challenge": base64URL.EncodeToString(challenge), "origin": a.origin}))
	}
	return client, append(party[:], a.flags|flags, 0, 0, 0, 0)
}

func (a *authenticator) sign(challenge []byte) webauthn.Assertion {
	client, auth := a.data("get", challenge, 0)
	sum := sha256.Sum256(client)
	hash := crypto.SHA256
	if a.cose[3] == webauthn.EdDSA {
		hash = 0
	}
	signature := must(crypto.SignMessage(a.key, rand.Reader, slices.Concat(auth, sum[:]), hash))
	return webauthn.Assertion{CredentialID: a.id, AuthenticatorData: auth, ClientData: client, Signature: signature}
}

// answer returns the JSON credential for the console's creation or request options.
func (a *authenticator) answer(options string) string {
	var o struct {
		Challenge string
		User      *struct{ ID string }
	}
	must(0, json.Unmarshal([]byte(options), &o))
	challenge, encode := must(base64URL.DecodeString(o.Challenge)), base64URL.EncodeToString
	var response map[string]string
	if o.User == nil {
		s := a.sign(challenge)
		response = map[string]string{
			"clientDataJSON": encode(s.ClientData), "authenticatorData": encode(s.AuthenticatorData), "signature": encode(s.Signature), "userHandle": encode(a.userHandle),
		}
	} else {
		const attested = 0x40
		a.userHandle = must(base64URL.DecodeString(o.User.ID))
		client, auth := a.data("create", challenge, attested)
		auth = slices.Concat(auth, make([]byte, 16), []byte{0, byte(len(a.id))}, a.id, must(cbor.Marshal(a.cose)))
		object := must(cbor.Marshal(map[string]any{"fmt": "none", "attStmt": map[string]any{}, "authData": auth}))
		response = map[string]string{"clientDataJSON": encode(client), "attestationObject": encode(object)}
	}
	return string(must(json.Marshal(map[string]any{"id": encode(a.id), "rawId": encode(a.id), "type": "public-key", "response": response})))
}

// browser is an HTTP client with cookies. It acts as a load balancer too: consecutive requests for
// consoleHost go to different nodes.
type browser struct {
	t      testing.TB
	client *http.Client
	nodes  []*Server
	next   int
}

func (c *cluster) browser() *browser {
	b := &browser{t: c.t, nodes: c.Servers()}
	b.client = &http.Client{
		Transport: b, Jar: must(cookiejar.New(nil)),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return b
}

func (b *browser) RoundTrip(r *http.Request) (*http.Response, error) {
	if r = r.Clone(r.Context()); r.URL.Host == consoleHost {
		b.next++
		r.URL.Scheme, r.URL.Host = "http", b.nodes[b.next%len(b.nodes)].addresses.API
	}
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

// want gets a URL or a path below /console/, or posts a form to it. It checks the status and
// returns the redirect's target or the body.
func (b *browser) want(status int, target string, form url.Values) string {
	b.t.Helper()
	if !strings.HasPrefix(target, "http") {
		target = "https://" + consoleHost + "/console/" + target
	}
	var resp *http.Response
	if form == nil {
		resp = must(b.client.Get(target))
	} else {
		resp = must(b.client.PostForm(target, form))
	}
	defer resp.Body.Close()
	body := string(must(io.ReadAll(resp.Body)))
	if resp.StatusCode != status {
		b.t.Fatalf("%s: got status %d, want %d\n%s", target, resp.StatusCode, status, body)
	}
	if location := resp.Header.Get("Location"); location != "" {
		return location
	}
	return body
}

// credential returns a form with a passkey's answer to the options of an endpoint.
func (b *browser) credential(endpoint string, a *authenticator, form url.Values) url.Values {
	b.t.Helper()
	form.Set("credential", a.answer(b.want(200, endpoint+"/options", form)))
	return form
}

// signed adds the passkey's assertion to the form of an act.
func (b *browser) signed(endpoint string, a *authenticator, form url.Values) url.Values {
	b.t.Helper()
	var prompt struct {
		Challenge []byte
		State     json.RawMessage
	}
	form.Set("passkey", "prepare")
	must(0, json.Unmarshal([]byte(b.want(200, endpoint, form)), &prompt))
	form.Set("passkey", string(must(json.Marshal(map[string]any{"state": prompt.State, "assertion": a.sign(prompt.Challenge)}))))
	return form
}

// copyCookies gives the browser another one's cookies.
func (b *browser) copyCookies(from *browser) {
	site := &url.URL{Scheme: "https", Host: consoleHost, Path: "/"}
	b.client.Jar.SetCookies(site, from.client.Jar.Cookies(site))
}
