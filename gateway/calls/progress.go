package calls

import (
	"cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// progress renews the leases of a replica's running calls. It never changes a hold: evidence proves
// a smaller hold with a settlement.
func progress(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCallProgressBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Signer == nil || ev.SignerSystem || !ledger.RolesOf(v, ev.Signer).Has(roles.Inference) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a service with the inference role can report running calls")
	}
	var d ledger.Decision
	for _, c := range b.Calls {
		// A settlement can overtake the report, and after a restore the ID can name another call.
		call, ok := LookupCall(v, c.Call)
		if !ok || call.Unresolved || call.Gateway != ev.Agent || call.Reservation.Replica != b.Replica ||
			!call.Reservation.Leased() || c.Reserved != 0 && c.Reserved != call.Reserved {
			continue
		}
		call.Renewed, call.RequestID = at.Time, cmp.Or(c.RequestID, call.RequestID)
		if len(c.Reported) > 0 {
			call.Reported, call.HoldCost, call.HoldBounds = c.Reported, c.HoldCost, c.HoldBounds
		}
		d.Writes = append(d.Writes, call.write(c.Call))
	}
	return d
}
