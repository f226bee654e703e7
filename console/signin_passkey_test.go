package console

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type fixtureReads struct {
	approvalapi.Reads
	f *ledgertest.Fixture
}

func (r fixtureReads) Snapshot(_ context.Context, id nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	snap := r.f.Read()
	defer snap.Close()
	tenant, err := snap.Tenant(id)
	if err != nil {
		return err
	}
	return fn(snap, tenant, new(cretov1.ReadInfo))
}

// newCredential returns a browser's answer to navigator.credentials.create at https://a.test.
func newCredential(t *testing.T, clientData string) string {
	const attestedVerifiedPresent = 0x45
	public, _, _ := ed25519.GenerateKey(nil)
	key, err := cbor.Marshal(map[int]any{1: 1, 3: -8, -1: 6, -2: []byte(public)})
	if err != nil {
		t.Fatal(err)
	}
	party, id, encode := sha256.Sum256([]byte("a.test")), public[:16], base64.RawURLEncoding.EncodeToString
	data := slices.Concat(party[:], []byte{attestedVerifiedPresent}, make([]byte, 4+16), []byte{0, byte(len(id))}, id, key)
	object, err := cbor.Marshal(map[string]any{"fmt": "none", "attStmt": map[string]any{}, "authData": data})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`{"id":%[1]q,"rawId":%[1]q,"type":"public-key","response":{"clientDataJSON":%q,"attestationObject":%q}}`,
		encode(id), encode([]byte(clientData)), encode(object))
}

func TestRegistrationAcceptsEveryFormOfClientData(t *testing.T) {
	const (
		fixed   = `{"type":"webauthn.create","challenge":%q,"origin":"https://a.test","crossOrigin":false}`
		sorted  = `{"challenge":%q,"crossOrigin":false,"origin":"https://a.test","type":"webauthn.create"}`
		android = `{"type":"webauthn.create","challenge":%q,"origin":"https:\/\/a.test","androidPackageName":"com.android.chrome"}`
	)
	c, err := New(Config{URL: "https://a.test", Secret: func() []byte { return make([]byte, 32) }, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	tenant := nhi.ID{2}
	for _, form := range []string{fixed, sorted, android} {
		w := httptest.NewRecorder()
		r := &request{Request: httptest.NewRequest("POST", "/", nil), w: w}
		var options struct{ Challenge string }
		if err := c.beginRegistration(r, tenant, nhi.ID{1}, "ada", nil); err != nil || json.Unmarshal(w.Body.Bytes(), &options) != nil {
			t.Fatalf("got options %s, %v", w.Body, err)
		}
		r.AddCookie(w.Result().Cookies()[0])
		r.PostForm = url.Values{credentialField: {newCredential(t, fmt.Sprintf(form, options.Challenge))}}
		if _, err := c.finishRegistration(r, tenant); err != nil {
			t.Errorf("%s: %v", form, err)
		}
	}
}
