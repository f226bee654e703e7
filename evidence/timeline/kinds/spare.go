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
	if leaf.Outcome.Code.Accepted() || leaf.Assurance != verify.AssuranceGateway {
		return false
	}
	return spareOnly(leaf, body) || leaf.Kind == meter.CallReserve && leaf.Outcome.Detail == noRoom
}

// spareOnly reports whether an event reserves a spare or returns an unused one.
func spareOnly(leaf *verify.Leaf, body []byte) bool {
	switch leaf.Kind {
	case meter.CallReserve:
		b, err := meter.DecodeCallReserveBody(body)
		return err == nil && !meter.CallState{Spare: b.Spare > 0}.IsCall()
	case meter.CallSettle:
		b, err := meter.DecodeCallSettleBody(body)
		return err == nil && !meter.CallState{End: b}.IsCall()
	}
	return false
}
