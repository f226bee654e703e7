package catalog

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// During returns the definitions by which the leaves [first, end) are priced: those at the last of them, as for Measure. Names that the tenant
// has not defined for this time are left out: they are standard meters, or sums of whole units.
func During(s *ledger.Snapshot, v ledger.View, names []string, first, end uint64) ([]aggregate.Meter, error) {
	var out []aggregate.Meter
	last := max(end, 1) - 1
	for _, name := range names {
		d, ok := Lookup(v, name, last)
		if !ok {
			continue
		}
		m, scale := aggregate.MeterOf(&d.MeterBody), d.Scale
		m.External = d.outside(s)
		first := first
		if m.Recurring { // all earlier leaves count
			first = 0
		}
		meters.Back(v, []byte(name), last, func(_ *row, since uint64) bool {
			if since <= first {
				return false
			}
			if was := meaning(v, name, since-1).Scale; was != scale {
				m.Former, scale = append(m.Former, aggregate.Former{Before: since, Scale: was}), was
			}
			return len(m.Former) <= aggregate.MaxFormer
		})
		if len(m.Former) > aggregate.MaxFormer {
			return nil, &ScaleError{Meter: name, Index: m.Former[aggregate.MaxFormer].Before}
		}
		if slices.Reverse(m.Former); !d.Standard || m.Former != nil {
			out = append(out, m)
		}
	}
	return out, nil
}

// endWithRecorded moves the end of a period past those of its definitions that a restore has recorded
// again after it. to is the time at which the period ends.
func endWithRecorded(s *ledger.Snapshot, v ledger.View, names []string, end uint64, to int64) (_ uint64, err error) {
	if restore, ok := ledger.LastRestore(v); !ok || restore.Index < end {
		return end, nil
	}
	for _, name := range names {
		meters.Leaves(v, []byte(name), end, func(index uint64) bool {
			var e *ledger.StoredEvent
			if e, err = s.Event(v.Tenant().Slot, index); err != nil {
				return false
			}
			_, again := nhi.LostUsageIndex(e.Leaf.Token)
			if ev, bad := nhi.DecodeEvent(e.Payload); !again || bad != nil || ev.ClientTime >= to {
				return false
			}
			end = index + 1
			return true
		})
		if err != nil {
			return 0, err
		}
	}
	return end, nil
}

// Current returns the tenant's present definitions among the names. knows reports whether the
// ledger has a kind of event.
func Current(v ledger.View, names []string, knows func(kind string) bool) []aggregate.Meter {
	var out []aggregate.Meter
	for _, name := range names {
		if d, ok := Lookup(v, name, versions.Latest); ok && !d.Standard {
			m := aggregate.MeterOf(&d.MeterBody)
			m.External = d.Kind != "" && !knows(d.Kind)
			out = append(out, m)
		}
	}
	return out
}

// Version returns a number that grows with every change to the tenant's catalog.
func Version(v ledger.View) (rows uint64) {
	v.Scan(TableMeter, nil, nil, false, func(_, _ []byte) bool {
		rows++
		return true
	})
	return rows
}
