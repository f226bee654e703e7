package ledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// PrunedError says that a leaf was pruned: its hash is all that is left of it.
type PrunedError struct {
	Index uint64 // that was asked for, or the first one of a range
	Since uint64 // from here on every leaf is there
	Leaf  uint64 // the system.pruned leaf that says so last
	Time  int64  // of a range: ns, from here on it can be proved complete; 0 = not sealed yet
}

// ErrPruned is what every PrunedError matches with errors.Is.
var ErrPruned = errors.New("pruned")

// Error names the index from which the log is whole.
func (e *PrunedError) Error() string {
	return fmt.Sprintf("leaf %d was pruned by the tenant's retention: the log is whole from index %d on (leaf %d says so)", e.Index, e.Since, e.Leaf)
}

// Is matches ErrPruned.
func (e *PrunedError) Is(target error) bool { return target == ErrPruned }

// Pruning says how far the leaves of one class of a tenant are pruned.
type Pruning struct {
	Class  RetentionClass
	Days   uint64 // that they are kept; 0 = for ever
	Floor  uint64 // least days
	Point  uint64 // every leaf of the class below it is gone, but for Open
	Pruned uint64 // leaves that are gone
	Before int64  // ns: none of them was as young
	Leaf   uint64 // last system.pruned, if Pruned is not 0
	Open   int    // leaves below Point that wait for something to be closed; counted up to MaxPruneOpen

	Ahead   uint64      // at least Point; the leaves below it that no invoice needs are gone
	Hold    BillingHold // of the last step; zero if it had none
	Stepped int64       // ns: time of that step
}

// Retention says what a tenant keeps, by class, and how far it is pruned. It includes RetainArguments
// only if the tenant uses it; Pruned then counts leaves whose addenda expired, and Leaf is 0.
func (s *Snapshot) Retention(t Tenant) (out []Pruning, err error) {
	defer store.Recover(&err)
	v, err := s.View(t)
	if err != nil {
		return nil, err
	}
	floors := terms(v.System())
	for c := RetainUsage; c <= RetainArguments; c++ {
		p := Pruning{Class: c, Floor: floors.Floor(c)}
		p.Days, _, _ = keptDays(v, c)
		if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(c)); ok {
			p.Point, p.Pruned, p.Before, p.Leaf = row.Point, row.Pruned, row.Before, row.Leaf
			p.Ahead, p.Stepped = max(row.Ahead, row.Point), row.Stepped
			if row.Hold != nil && p.Days > 0 {
				p.Hold = *row.Hold
			}
			p.Open = len(openLeaves(s.rows, t.Slot, c, 0))
		}
		if c != RetainArguments || p.Days > 0 || p.Pruned > 0 {
			out = append(out, p)
		}
	}
	return out, nil
}

// Terms returns what holds for the retention and erasure of all tenants.
func (s *Snapshot) Terms() (t Terms, err error) {
	defer store.Recover(&err)
	v, err := s.View(Tenant{Slot: SystemSlot, Zone: "UTC"})
	if err != nil {
		return t, err
	}
	return terms(v), nil
}

// Hold is a legal hold.
type Hold struct {
	ID     nhi.ID
	Index  uint64 // its leaf
	Time   int64
	Reason string
	System bool // placed by an admin, in the system log
}

// Holds returns the legal holds on a tenant, its own first.
func (s *Snapshot) Holds(t Tenant) (out []Hold, err error) {
	defer store.Recover(&err)
	for _, system := range [...]bool{false, true} {
		prefix := store.RowKey(nil, store.TableRetention, t.Slot, []byte{retainHold})
		if system {
			prefix = store.RowKey(nil, store.TableRetention, SystemSlot, binary.BigEndian.AppendUint32([]byte{retainHold}, t.Slot))
		}
		s.rows.Scan(prefix, nil, false, func(raw, value []byte) bool {
			row := new(holdRow)
			if e := canon.Unmarshal(value, row); e != nil || len(raw) != len(prefix)+len(nhi.ID{}) {
				err = store.Corrupt("hold of slot %d", t.Slot)
				return false
			}
			out = append(out, Hold{ID: nhi.ID(raw[len(prefix):]), Index: row.Index, Time: row.Time, Reason: row.Reason, System: system})
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// WholeFrom returns the index from which on every leaf of a log is there, and the last system.pruned leaf; 0 if nothing was
// pruned.
func (s *Snapshot) WholeFrom(slot uint32) (since, leaf uint64, err error) {
	defer store.Recover(&err)
	if slot == SystemSlot || slot >= store.MaxSlot {
		return 0, 0, nil
	}
	s.rows.Scan(store.RowKey(nil, store.TableRetention, slot, []byte{retainClass}), nil, false, func(_, value []byte) bool {
		row := new(pruneRow)
		if e := canon.Unmarshal(value, row); e != nil {
			err = store.Corrupt("progress of pruning in slot %d: %v", slot, e)
			return false
		}
		if row.Pruned > 0 {
			since, leaf = max(since, row.Whole, row.WholeAhead), max(leaf, row.Leaf)
		}
		return true
	})
	return since, leaf, err
}

// missing is the error for a leaf that has no row.
func (s *Snapshot) missing(slot uint32, index uint64) error {
	since, leaf, err := s.WholeFrom(slot)
	if err != nil {
		return err
	}
	if index < since {
		return &PrunedError{Index: index, Since: since, Leaf: leaf}
	}
	return fmt.Errorf("leaf %d of slot %d: %w", index, slot, ErrNotFound)
}

// leafNear returns the first leaf at or after an index that is there, or in reverse the last one at or before it.
func (s *Snapshot) leafNear(slot uint32, index uint64, reverse bool) (at uint64, leaf []byte, ok bool) {
	s.rows.Scan(store.RowKey(nil, store.TableLeaves, slot, nil), store.IndexKey(nil, store.TableLeaves, slot, index), reverse, func(raw, value []byte) bool {
		at, leaf, ok = binary.BigEndian.Uint64(raw[store.RowPrefix:]), bytes.Clone(value), true
		return false
	})
	return at, leaf, ok
}

// pruneLag is how long the leader lets what is due gather: under steady load something comes due with every event.
const pruneLag = int64(60 * 60 * 1e9)

// PruneDue returns the classes of a tenant of which something can be pruned at a time, for the leader to propose: none while nobody
// vouches for the time. What became due less than an hour before waits for more.
func (s *Snapshot) PruneDue(t Tenant, at int64) (out []RetentionClass, err error) {
	defer store.Recover(&err)
	if s.meta.Active < level.Retention || t.Slot == SystemSlot {
		return nil, nil
	}
	v, err := s.View(t)
	if err != nil {
		return nil, err
	}
	if _, ok := v.Get(store.TableRetention, []byte{retainPolicy}); !ok || held(v) != nil {
		return nil, nil
	}
	q, err := s.Quality()
	if err != nil || !certain(s.ident.genesis, q) {
		return nil, err
	}
	for c := RetainUsage; c <= RetainArguments; c++ {
		days, _, ok := keptDays(v, c)
		if !ok {
			continue
		}
		cutoff := at - int64(days)*day - pruneLag
		var point uint64
		if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(c)); ok {
			point = row.Point
		}
		if _, raw, ok := s.leafNear(t.Slot, point, false); ok {
			leaf, err := verify.DecodeLeaf(raw)
			if err != nil {
				return nil, store.Corrupt("leaf of slot %d: %v", t.Slot, err)
			}
			if leaf.Time < cutoff {
				out = append(out, c)
				continue
			}
		}
		if c < retentionClasses {
			if next := segmentAt(s.rows, t.Slot, archiveState(s.rows, t.Slot).Expired[c]); next != nil && next.Segment.Last < cutoff {
				out = append(out, c)
				continue
			}
		}
		closed, err := s.openHasClosed(v, t.Slot, c, cutoff)
		if err != nil {
			return nil, err
		}
		if closed {
			out = append(out, c)
		}
	}
	return out, nil
}

// openHasClosed says whether any leaf that was noted as open is closed by now. It looks at all of them, wherever the next step
// begins: a step looks at MaxPruneOpen and leaves the rest to the following, and where nothing is due there is no step.
func (s *Snapshot) openHasClosed(v View, slot uint32, c RetentionClass, cutoff int64) (bool, error) {
	for from := uint64(0); ; {
		open := openLeaves(s.rows, slot, c, from)
		for _, i := range open {
			leaf, err := s.decodedLeaf(slot, i)
			if err != nil {
				return false, err
			}
			if leaf.Time < cutoff && !isOpen(s.log, v, s.rows, leaf) {
				return true, nil
			}
		}
		if len(open) < MaxPruneOpen {
			return false, nil
		}
		from = open[len(open)-1] + 1
	}
}

func (s *Snapshot) decodedLeaf(slot uint32, index uint64) (*verify.Leaf, error) {
	raw, err := s.Leaf(slot, index)
	if err != nil {
		return nil, err
	}
	leaf, err := verify.DecodeLeaf(raw)
	if err != nil {
		return nil, store.Corrupt("leaf %d of slot %d: %v", index, slot, err)
	}
	return leaf, nil
}
