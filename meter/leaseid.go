package meter

import (
	"github.com/creto-systems/creto/internal/lib/leaseid"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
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
		panic(&CorruptRowError{Table: TableLease})
	}
	return ids
}

// Restored starts a new range of lease IDs, so that no lease gets the ID of a lost one.
func (m *Meter) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	if v.Active() < level.LeaseIDs {
		return ledger.Decision{}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableLease, Value: LeaseIDs(v).Restored(r.Index, r.Resumed).Encode()}}}
}
