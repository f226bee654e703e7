package control

import (
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// KindUnchecked records a tool call that an inference gateway relayed and that no hook checked. A node
// signs it, from level 9. Its prefix gives it the retention of approvals.
const KindUnchecked = "approval.unchecked"

// NoHook is the cause of an escape whose event is a KindUnchecked.
const NoHook = "no-hook"

// UncheckedBody is the body of a KindUnchecked event.
type UncheckedBody struct {
	// Action is always erasable. Its addendum is {} if the gateway could not read the arguments.
	Action  kind.Action `cbor:"1,keyasint"`
	Person  nhi.ID      `cbor:"2,keyasint"`
	Team    nhi.ID      `cbor:"3,keyasint,omitzero"`
	Client  string      `cbor:"4,keyasint,omitempty"`
	Session nhi.Digest  `cbor:"5,keyasint"` // as in the session's gap
	Call    nhi.Digest  `cbor:"6,keyasint"` // the kind.CallDigest of the model's ID for it

	// Rules would have asked for a second person, or refused the call. With any, the call is an escape.
	Rules   []string `cbor:"7,keyasint,omitempty"`
	Effects []string `cbor:"8,keyasint,omitempty"`
}

// DecodeCall returns the body of a request. For a KindUnchecked event, it has only the action.
func DecodeCall(ev *nhi.Event) (*kind.RequestBody, error) {
	if ev.Kind != KindUnchecked {
		return kind.DecodeRequestBody(ev.Body)
	}
	var b UncheckedBody
	err := canon.Unmarshal(ev.Body, &b)
	return &kind.RequestBody{Action: b.Action}, err
}
