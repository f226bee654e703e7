package browser

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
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
	var prompt struct {
		Challenge []byte
		State     json.RawMessage
	}
	form.Set("passkey", "prepare")
	expect.NoError(t, json.Unmarshal([]byte(b.Post(t, address, form).Body), &prompt))
	form.Set("passkey", marshal(t, object{"state": prompt.State, "assertion": b.passkey.Sign(prompt.Challenge)}))
	return b.Post(t, address, form)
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
