package replay

import (
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
)

func (e *entry) spare() bool {
	return e.Kind == meterkind.CallReserve && e.Assurance == verify.AssuranceGateway && decode[meterkind.CallReserveBody](e.body).Spare > 0
}

// spareReports are the kinds of the events that can show whether a call used a spare.
var spareReports = []string{meterkind.CallSettle, meterkind.CallResolved, meterkind.CallProgress}

// followSpares applies an accepted event of one of the spareReports.
func (d *decider) followSpares(e *entry) {
	if e.Kind != meterkind.CallProgress {
		b := decode[meterkind.CallSettleBody](e.body)
		d.decideSpare(b.Call, meterkind.CallState{Spare: true, End: &b})
		delete(d.spares, b.Call)
		return
	}
	for _, running := range decode[meterkind.CallProgressBody](e.body).Calls {
		d.decideSpare(running.Call, meterkind.CallState{Spare: true, RequestID: running.RequestID})
	}
}

// decideSpare reports the decision on an open spare, once it counts as a call.
func (d *decider) decideSpare(call uint64, state meterkind.CallState) {
	if record := d.spares[call]; record != nil && state.IsCall() {
		record()
		delete(d.spares, call)
	}
}
