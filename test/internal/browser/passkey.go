package browser

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/test/internal/expect"
)

type object = map[string]any

// AcceptInvitation opens an invitation's link and creates the passkey. It returns the first page of
// the person's session.
func (b *Browser) AcceptInvitation(t testing.TB, link string) Page {
	t.Helper()
	origin, secret, ok := strings.Cut(link, "/console/invitation#")
	if !ok {
		t.Fatalf("%q is not an invitation", link)
	}
	b.passkey = webauthntest.New(b.name, origin)
	form := url.Values{"invitation": {secret}}
	var options struct{ Challenge string }
	expect.NoError(t, json.Unmarshal([]byte(b.Post(t, origin+"/console/invitation/options", form).Body), &options))
	form.Set("credential", b.attest(t, options.Challenge))
	return b.Post(t, origin+"/console/invitation", form)
}

// Confirm submits a form and answers its passkey prompt.
func (b *Browser) Confirm(t testing.TB, address string, form url.Values) Page {
	t.Helper()
	return b.Post(t, address, b.Sign(t, address, form))
}

// Sign is Confirm without the last step. It returns the form that commits the change.
func (b *Browser) Sign(t testing.TB, address string, form url.Values) url.Values {
	t.Helper()
	var prompt struct {
		Challenge []byte
		State     json.RawMessage
	}
	form.Set("passkey", "prepare")
	expect.NoError(t, json.Unmarshal([]byte(b.Post(t, address, form).Body), &prompt))
	form.Set("passkey", marshal(t, object{"state": prompt.State, "assertion": b.passkey.Sign(prompt.Challenge)}))
	return form
}

// SignInWithPasskey returns the response to a sign-in. userHandle is the tenant's ID and the person's.
func (b *Browser) SignInWithPasskey(t testing.TB, origin string, userHandle []byte) *http.Response {
	t.Helper()
	var options struct{ Challenge string }
	expect.NoError(t, json.Unmarshal([]byte(b.Post(t, origin+"/console/signin/passkey/options", nil).Body), &options))
	challenge, err := base64.RawURLEncoding.DecodeString(options.Challenge)
	expect.NoError(t, err)
	a, encode := b.passkey.Sign(challenge), base64.RawURLEncoding.EncodeToString
	resp, err := b.Client.PostForm(origin+"/console/signin/passkey", url.Values{"credential": {marshal(t, object{
		"id": encode(a.CredentialID), "rawId": encode(a.CredentialID), "type": "public-key",
		"response": object{
			"clientDataJSON": encode(a.ClientData), "authenticatorData": encode(a.AuthenticatorData),
			"signature": encode(a.Signature), "userHandle": encode(userHandle),
		},
	})}})
	expect.NoError(t, err)
	expect.NoError(t, resp.Body.Close())
	return resp
}

// attest returns the JSON credential with which a browser registers the passkey.
func (b *Browser) attest(t testing.TB, challenge string) string {
	t.Helper()
	const attested = 0x40
	c, encode := b.passkey.Credential, base64.RawURLEncoding.EncodeToString
	origin, err := url.Parse(c.Origin)
	expect.NoError(t, err)
	key, err := cbor.Marshal(map[int]any{1: 1, 3: webauthn.EdDSA, -1: 6, -2: c.PublicKey}) // COSE, Ed25519
	expect.NoError(t, err)
	party, counterAndModel := sha256.Sum256([]byte(origin.Hostname())), make([]byte, 4+16)
	data := slices.Concat(party[:], []byte{b.passkey.Flags | attested}, counterAndModel, []byte{0, byte(len(c.ID))}, c.ID, key)
	attestation, err := cbor.Marshal(object{"fmt": "none", "attStmt": object{}, "authData": data})
	expect.NoError(t, err)
	client := fmt.Appendf(nil, `{"type":"webauthn.create","challenge":%q,"origin":%q,"crossOrigin":false}`, challenge, c.Origin)
	return marshal(t, object{
		"id": encode(c.ID), "rawId": encode(c.ID), "type": "public-key",
		"response": object{"clientDataJSON": encode(client), "attestationObject": encode(attestation)},
	})
}

func marshal(t testing.TB, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	expect.NoError(t, err)
	return string(data)
}
