package kind

import (
	"errors"

	"github.com/creto-systems/creto/nhi"
)

// Stop ends a run for a person who has no signing key. A voter signs it, with a StopBody.
const Stop = "sandbox.stop"

// StopBody is the body of sandbox.stop.
type StopBody struct {
	Claim uint64 `cbor:"1,keyasint"`
	Human nhi.ID `cbor:"2,keyasint"`
	// Login means that the person's login asked for it, which their agent can also use.
	Login bool `cbor:"3,keyasint,omitempty"`
}

// Check validates the body.
func (b *StopBody) Check() error {
	if b.Human.IsZero() {
		return errors.New("a stop must name a person")
	}
	return nil
}

// Encode returns the canonical body.
func (b *StopBody) Encode() ([]byte, error) { return encode("stop", b) }

// DecodeStopBody parses the body of sandbox.stop.
func DecodeStopBody(body []byte) (*StopBody, error) { return decode[StopBody]("stop", body) }
