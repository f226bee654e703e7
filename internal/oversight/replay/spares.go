package replay

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
)

func (e *entry) spare() bool {
	return e.Kind == meterkind.CallReserve && e.Assurance == verify.AssuranceGateway && decode[meterkind.CallReserveBody](e.body).Spare > 0
}

// settleSpare reports the decision on a spare reservation, unless its settlement says that no call used it.
func (d *decider) settleSpare(e *entry) {
	b := decode[meterkind.CallSettleBody](e.body)
	if record := d.spares[b.Call]; record != nil && !b.Unused {
		record()
	}
	delete(d.spares, b.Call)
}

// finish counts the spares that are still open as calls, because they may be running.
func (d *decider) finish() *Report {
	for _, index := range slices.Sorted(maps.Keys(d.spares)) {
		if d.report.Stopped = d.Limit > 0 && d.report.Total >= d.Limit; !d.report.Stopped {
			d.spares[index]()
		}
	}
	return d.report.finish()
}
