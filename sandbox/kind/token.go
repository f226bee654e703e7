package kind

import (
	"time"

	"github.com/creto-systems/creto/nhi"
)

const (
	// Token is the event with which a node gets a token for a sandbox's model calls: TokenBody. It
	// needs feature level 4.
	Token = "sandbox.token"

	// TokenLifetime is how long that token lasts.
	TokenLifetime = 30 * time.Minute

	// ActionsMark is among the actions of a sandbox's token for actions. It allows nothing, and limits
	// the token to the operations of sandboxes.
	ActionsMark = "sandbox.actions"

	// InferenceSecret is the secret that a sandbox must ask for to call models as its agent.
	InferenceSecret = "creto.inference"
)

// TokenBody is the body of sandbox.token.
type TokenBody struct {
	Claim uint64     `cbor:"1,keyasint"`
	Token nhi.Digest `cbor:"2,keyasint"` // SHA-256 of the token's text
	// Actions asks for a token that requests actions instead of calling models; feature level 6.
	Actions bool `cbor:"3,keyasint,omitempty"`
}

// Check validates the body.
func (b *TokenBody) Check() error {
	if b.Token == (nhi.Digest{}) {
		return invalid("token", "is missing")
	}
	return nil
}

// Encode returns the canonical body.
func (b *TokenBody) Encode() ([]byte, error) { return encode("token", b) }

// DecodeTokenBody parses and validates the body of sandbox.token.
func DecodeTokenBody(body []byte) (*TokenBody, error) { return decode[TokenBody]("token", body) }
