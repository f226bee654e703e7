package kind

import (
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Reverse is the kind of events that take back one report of usage.
const Reverse = "usage.reverse"

// MaxKept is how many quotas the detail of a reversal names.
const MaxKept = 8

// Reversible says whether leaves of a kind are somebody's own statement of what was used, which can be reversed.
func Reversible(name string) bool {
	return name == Usage || name == ExternalUsage || name == Settle || name == Close || name == WriteOff
}

// ReverseBody is the body of `usage.reverse`: what an earlier leaf reports was not used. The event is for the account that was charged.
type ReverseBody struct {
	Index  uint64 `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint"`
}

// Encode returns the canonical body.
func (b ReverseBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeReverseBody parses and checks the body of `usage.reverse`.
func DecodeReverseBody(body []byte) (*ReverseBody, error) {
	var b ReverseBody
	return &b, decode(body, &b, b.Check, "reversal")
}

// Check refuses what is out of bounds.
func (b *ReverseBody) Check() error { return checkReason(b.Reason) }

// Reversed is the detail of an accepted `usage.reverse`, canonical CBOR.
type Reversed struct {
	Counters uint64 `cbor:"1,keyasint"`           // that got units back
	Kept     []Kept `cbor:"2,keyasint,omitempty"` // at most MaxKept, nearest level first
}

// Kept is a counter that a reversal leaves as it is, because it is not known to hold the report.
type Kept struct {
	Account nhi.ID `cbor:"1,keyasint,omitzero"` // zero: the budget of a link
	Meter   string `cbor:"2,keyasint"`
	Period  Period `cbor:"3,keyasint"`
}

// DecodeReversed parses the detail of an accepted `usage.reverse`.
func DecodeReversed(detail []byte) (*Reversed, error) {
	var r Reversed
	if err := canon.UnmarshalMax(detail, &r, maxDetail); err != nil {
		return nil, err
	}
	return &r, nil
}
