package meter

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/leaseid"
)

var _ ledger.Restorer = (*Meter)(nil)

// LeaseIDs returns how the view's log numbers its leases.
func LeaseIDs(v ledger.View) leaseid.Ranges {
	if v.Active() < level.LeaseIDs {
		return nil
	}
	row, _ := v.Get(TableLease, nil)
	ids, err := leaseid.Decode(row)
	if err != nil {
		panic(&rows.CorruptError{Table: TableLease})
	}
	return ids
}

// LeaseMayBeLost reports whether an unknown lease can be from a part of the log that a restore has lost.
func LeaseMayBeLost(v ledger.View, id uint64) bool {
	restore, restored := ledger.LastRestore(v)
	ids := LeaseIDs(v)
	_, skipped := ids.SkippedBy(id)
	return restored && (skipped || ids.Leaf(id) >= restore.Index)
}

func decideRenumber(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ledger.ByTenantAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, "only a tenant admin or the tenant's authority can renumber leases")
	}
	ids := LeaseIDs(v).Renumbered(v.NextIndex(), at.Time)
	return ledger.Decision{Outcome: verify.OutcomeAccepted, Writes: []ledger.Write{{Table: TableLease, Value: ids.Encode()}}}
}

// Restored starts a new range of lease IDs.
func (m *Meter) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	ids := LeaseIDs(v)
	if len(ids) == 0 && v.Active() < level.RestoreSeries {
		return ledger.Decision{}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableLease, Value: ids.Restored(r.Index, r.Resumed).Encode()}}}
}
