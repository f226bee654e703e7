package ledger

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
)

// KindFinalize is the act by which an admin raises the active feature level. It travels in an activate command (Command.Order)
// and nowhere else: a binary that does not know the level stops there, whatever it makes of the rest.
const KindFinalize = "admin.finalize"

// FinalizeBody raises the active level to the next one. An admin of the system log signs it, or
// a voter from level.LoginSetup.
type FinalizeBody struct {
	Level uint32 `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b *FinalizeBody) Encode() ([]byte, error) { return encodeBody(b) }

func (b *FinalizeBody) check() error {
	if b.Level < level.V2 {
		return fmt.Errorf("%s: %w", KindFinalize, errBody)
	}
	return nil
}

// finalize decides about the order. The command that brings it has been held against the active level already.
func finalize(v View, b *FinalizeBody) Decision {
	if b.Level != v.Active()+1 {
		return refusal(verify.OutcomeConflict)
	}
	return Decision{effect: effect{raise: true}}
}
