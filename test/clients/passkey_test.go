//go:build linux

package clients

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
)

// An approver is a person without a signing key, who uses the console with a software passkey.
type approver struct {
	client  *http.Client
	pages   string // URL of the tenant's console pages
	passkey *webauthntest.Passkey
}

// inviteApprover invites a person and accepts the invitation.
func (g *gateway) inviteApprover(t *testing.T, name string) *approver {
	t.Helper()
	link := regexp.MustCompile(`(http://\S+)/console/invitation#([^\s"]+)`).FindSubmatch(output(t, g.command("approver", "invite", name)))
	if link == nil {
		t.Fatal("got no invitation link")
	}
	origin, form := string(link[1]), url.Values{"invitation": {string(link[2])}}
	jar, err := cookiejar.New(nil)
	check(t, err)
	a := &approver{client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}, passkey: webauthntest.New(name, origin)}
	var options struct{ Challenge string }
	body, _ := a.send(t, origin+"/console/invitation/options", form)
	check(t, json.Unmarshal([]byte(body), &options))
	form.Set("credential", a.attest(t, options.Challenge))
	_, home := a.send(t, origin+"/console/invitation", form)
	a.pages, _, _ = strings.Cut(home, g.tenant.String())
	a.pages += g.tenant.String()
	return a
}

// attest returns the JSON credential with which a browser registers the passkey.
func (a *approver) attest(t *testing.T, challenge string) string {
	const attested = 0x40
	c, encode := a.passkey.Credential, base64.RawURLEncoding.EncodeToString
	key, err := cbor.Marshal(map[int]any{1: 1, 3: webauthn.EdDSA, -1: 6, -2: c.PublicKey})
	check(t, err)
	party := sha256.Sum256([]byte("localhost"))
	data := slices.Concat(party[:], []byte{a.passkey.Flags | attested}, make([]byte, 4+16), []byte{0, byte(len(c.ID))}, c.ID, key)
	attestation, err := cbor.Marshal(object{"fmt": "none", "attStmt": object{}, "authData": data})
	check(t, err)
	client := fmt.Appendf(nil, `{"type":"webauthn.create","challenge":%q,"origin":%q,"crossOrigin":false}`, challenge, c.Origin)
	return marshal(t, object{"id": encode(c.ID), "rawId": encode(c.ID), "type": "public-key",
		"response": object{"clientDataJSON": encode(client), "attestationObject": encode(attestation)}})
}

// decide reads a request's page, signs a decision with the passkey, and returns the page.
func (a *approver) decide(t *testing.T, request string, form url.Values) string {
	t.Helper()
	address := a.pages + "/approvals/" + request
	page, _ := a.send(t, address, nil)
	ballot := regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(page)
	if ballot == nil {
		t.Fatalf("the page has no ballot:\n%s", page)
	}
	form.Set("ballot", ballot[1])
	form.Set("passkey", "prepare")
	var prompt struct {
		Challenge []byte
		State     json.RawMessage
	}
	body, _ := a.send(t, address+"/decide", form)
	check(t, json.Unmarshal([]byte(body), &prompt))
	form.Set("passkey", marshal(t, object{"state": prompt.State, "assertion": a.passkey.Sign(prompt.Challenge)}))
	a.send(t, address+"/decide", form)
	return page
}

// send gets a page or posts a form, and returns the body and URL after redirects.
func (a *approver) send(t *testing.T, address string, form url.Values) (body, final string) {
	t.Helper()
	do := func() (*http.Response, error) { return a.client.PostForm(address, form) }
	if form == nil {
		do = func() (*http.Response, error) { return a.client.Get(address) }
	}
	resp, err := do()
	check(t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %s, %v\n%s", address, resp.Status, err, data)
	}
	return string(data), resp.Request.URL.String()
}

func marshal(t *testing.T, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	check(t, err)
	return string(data)
}
