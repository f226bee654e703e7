package console

import (
	"crypto/rand"
	"net/http"
	"time"

	"github.com/creto-systems/creto/access/seal"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
)

const ceremonyLifetime = 15 * time.Minute

// The cookies of ceremonies. A cookie's name is authenticated with its content.
const (
	assertionCookie    = "creto-passkey"
	registrationCookie = "creto-registration"
	oidcCookie         = "creto-oidc"
)

var errCeremony = failure(http.StatusBadRequest, "This attempt has expired or was started in another browser. Start again.")

// ceremony is the state of a sign-in or an enrollment between two requests. It is stored in an
// encrypted cookie, so any node can continue it and starting one writes nothing to the log.
type ceremony struct {
	Expires   int64      `cbor:"1,keyasint"` // Unix seconds
	Challenge nhi.Digest `cbor:"2,keyasint"` // for a passkey, or as the OpenID Connect nonce

	// The remaining fields are set only during a visit to the identity provider.

	Tenant   nhi.ID `cbor:"3,keyasint,omitzero"`
	State    string `cbor:"4,keyasint,omitempty"`
	Verifier string `cbor:"5,keyasint,omitempty"` // PKCE
	Next     string `cbor:"6,keyasint,omitempty"`
	// An invitation is redeemed on return, together with the passkey that was created for it.
	Invitation string              `cbor:"7,keyasint,omitempty"`
	Passkey    webauthn.Credential `cbor:"8,keyasint,omitzero"`

	// Human is set, with Tenant, only in emergencyCookie.
	Human nhi.ID `cbor:"9,keyasint,omitzero"`
}

func newCeremonyCipher(secret []byte) (*seal.Key, error) {
	return seal.NewKey(secret, "creto/console/ceremony/v1")
}

// beginCeremony draws the ceremony's challenge and stores the ceremony in a cookie.
func (c *Console) beginCeremony(r *request, cookie string, state *ceremony) {
	rand.Read(state.Challenge[:]) // never fails
	state.Expires = time.Now().Add(ceremonyLifetime).Unix()
	key, err := newCeremonyCipher(c.cfg.Secret())
	if err != nil {
		return // New checked the secret's length; without a cookie, the ceremony cannot finish
	}
	c.setCookie(r, cookie, key.Seal(cookie, state), ceremonyLifetime)
}

// resumeCeremony returns the unexpired ceremony in a cookie.
func (c *Console) resumeCeremony(r *request, cookie string) (*ceremony, error) {
	key, err := newCeremonyCipher(c.cfg.Secret())
	if err != nil {
		return nil, err
	}
	state := new(ceremony)
	if key.Open(cookie, c.cookie(r, cookie), state) != nil || time.Now().Unix() >= state.Expires {
		return nil, errCeremony
	}
	return state, nil
}
