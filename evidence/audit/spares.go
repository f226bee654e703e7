package audit

import "github.com/creto-systems/creto/ledger/verify"

// Keys of the bodies of a reservation and of a settlement.
const (
	reserveSpare    = 18
	settleRequestID = 5
	settleSent      = 19
	settleUnused    = 20
)

// spareFields follow the fields of an entry from format v3.
var spareFields = map[string][]field{
	"inference.reserve": {{"spare reservation", reserveSpare, plain}},
	"inference.settle":  {{"sent by the gateway's clock", settleSent, instant}, {"unused spare", settleUnused, plain}},
}

// spareOnly reports whether a gateway's entry reserves a spare or returns an unused one. It is false
// without the payload, so removing one cannot remove a row.
func (e *entry) spareOnly() bool {
	return e.Assurance == verify.AssuranceGateway && len(e.Quantities) == 0 &&
		(e.is("inference.reserve") && e.body().at(reserveSpare).uint() > 0 ||
			e.is("inference.settle") && e.body().at(settleUnused).bool() && e.body().at(2).v == nil && e.body().at(4).uint() == 0)
}

// refusedSpare reports a refused entry that kept no call from running or being recorded.
func (e *entry) refusedSpare() bool { return e.v3() && !e.accepted() && e.spareOnly() }

// refused reports whether an entry counts as a refusal.
func (e *entry) refused() bool { return !e.accepted() && !e.refusedSpare() }
