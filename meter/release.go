package meter

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
)

// maxLeasesRead bounds the rows that one call of HeldLeases reads. Ended leases keep their rows.
const maxLeasesRead = 200_000

// decideRelease frees the units of a lease without a statement of what was spent, so the holder can
// still settle. A lease that holds nothing is no error, because its holder may have settled while
// an admin was confirming the release.
func (m *Meter) decideRelease(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeReleaseBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !ledger.ByTenantAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, "only a tenant admin or the tenant's authority can release a reservation")
	}
	l, ok := LookupLease(v, b.Lease)
	if !ok {
		return refuse(verify.OutcomeNotFound, "the reservation does not exist; list reservations with creto quota reservations")
	}
	d := ledger.Decision{Detail: canon.MustMarshal(kind.Closed{Lease: l.ID, Settled: l.Settled, Returned: l.Held(), Over: l.Over})}
	if !l.State.holdsUnits() {
		return d
	}
	c := m.charges(v, at)
	d.Timers = c.free(l, LeaseReleased)
	return c.finishLease(d, l, nil)
}

// free returns what a lease holds to its counters and sets its state. It returns the cancellation
// of the lease's timer.
func (c *charges) free(l *Lease, state LeaseState) (timers []ledger.Timer) {
	for _, part := range l.parts() {
		for i := range part.charges {
			if l.State.holdsUnits() && part.charges[i].holds {
				k := &c.counters[c.loadLease(part, i)]
				c.release(k, part.unsettled())
				k.give(part.unsettled(), part.drawn[i])
				k.dirty = true
			}
		}
	}
	if l.State == LeaseOpen {
		timers = []ledger.Timer{l.timer(true)}
	}
	l.State = state
	return timers
}

// holdAgain holds up to n units in the counters of a released lease, as far as they have room, and
// returns how many. A late settlement is then charged like a timely one.
func (c *charges) holdAgain(list []int, n uint64) uint64 {
	for _, i := range list {
		if k := &c.counters[i]; k.holds && k.refuses() {
			n = min(n, k.room())
		}
	}
	for _, i := range list {
		if k := &c.counters[i]; k.holds {
			k.lend(n)
		}
	}
	return n
}

// Held returns the units that the lease keeps from others.
func (l *Lease) Held() uint64 {
	if !l.State.holdsUnits() {
		return 0
	}
	return l.unsettled()
}

// HeldLeases returns up to limit leases that hold units, in the order of their IDs, starting at the
// ID from. next is where to continue, or 0 at the end. The list can be empty before the end.
func HeldLeases(v ledger.View, from uint64, limit int) (leases []*Lease, next uint64) {
	read := 0
	v.Scan(TableLease, nil, leaseKey(from), false, func(key, row []byte) bool {
		id := binary.BigEndian.Uint64(key)
		if read++; len(leases) == limit || read > maxLeasesRead {
			next = id
			return false
		}
		if r := readRow(row); LeaseState(r.byte()).holdsUnits() {
			if l := readLease(id, row); l.Held() > 0 {
				leases = append(leases, l)
			}
		}
		return true
	})
	return leases, next
}
