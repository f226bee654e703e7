package calls

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// tableRepricing has one row, a Repricing.
const tableRepricing ledger.Table = 0x8b

var repricingKey = []byte{0}

// Repricing says how far budgets have been adjusted to later prices.
type Repricing struct {
	Last uint64 `cbor:"1,keyasint"` // index of the last inference.reprice
	// Done is the size of the log whose calls and prices all budgets account for.
	Done uint64 `cbor:"2,keyasint,omitempty"`
	// Pending is the size that the counters up to After account for, or 0.
	Pending uint64              `cbor:"3,keyasint,omitempty"`
	After   *kind.BudgetCounter `cbor:"4,keyasint,omitempty"`
}

// LookupRepricing returns the tenant's state, which is zero before the first adjustment.
func LookupRepricing(v ledger.View) (r Repricing) {
	if value, ok := v.Get(tableRepricing, repricingKey); ok && canon.Unmarshal(value, &r) != nil {
		panic(&rows.CorruptError{Table: tableRepricing, Key: repricingKey})
	}
	return r
}

// reprice applies the leader's adjustments. Apply parses no price book, so it checks only that they
// continue the last ones.
func (h Calls) reprice(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRepriceBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Signer == nil || !ev.SignerSystem || ev.Signer.Type != registry.Node || ev.Signer.Role != registry.RoleVoter {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a voter of the cluster can adjust budgets to a later price")
	}
	state := LookupRepricing(v)
	if b.Previous != state.Last || b.End <= state.Done || b.End > v.NextIndex() || state.Pending != 0 && b.End != state.Pending {
		return meter.Refuse(verify.OutcomeConflict, "the adjustments do not continue the last ones")
	}
	next := Repricing{Last: v.NextIndex(), Done: b.End}
	if b.More {
		next.Done, next.Pending, next.After = state.Done, b.End, &b.Adjustments[len(b.Adjustments)-1].Counter
	}
	d := h.meter.Adjust(v, at, b.Adjustments)
	d.Writes = append(d.Writes, ledger.Write{Table: tableRepricing, Key: repricingKey, Value: canon.MustMarshal(next)})
	return d
}
