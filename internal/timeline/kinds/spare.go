package kinds

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	budget "github.com/creto-systems/creto/meter"
	meter "github.com/creto-systems/creto/meter/kind"
)

// noRoom identifies the usual refusal of a spare for a reader who may not read bodies.
var noRoom = ledger.DetailDigest((&meter.Refusal{Hint: budget.HintRoom}).Encode())

// RefusedSpare reports whether the ledger refused a gateway's spare reservation, or the return of an
// unused one. Neither is a refusal of a call.
func RefusedSpare(leaf *verify.Leaf, body []byte) bool {
	switch {
	case leaf.Outcome.Code.Accepted() || leaf.Assurance != verify.AssuranceGateway:
	case leaf.Kind == meter.CallReserve:
		b, err := meter.DecodeCallReserveBody(body)
		return err == nil && b.Spare > 0 || leaf.Outcome.Detail == noRoom
	case leaf.Kind == meter.CallSettle:
		b, err := meter.DecodeCallSettleBody(body)
		return err == nil && b.Unused
	}
	return false
}
