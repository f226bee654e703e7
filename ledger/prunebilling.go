package ledger

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
)

// This file keeps what invoices need beyond its retention period, from level.BillingHolds on.

// MaxHoldReason bounds BillingHold.Reason, in bytes.
const MaxHoldReason = 512

// BillingHold limits a step of pruning. The leader computes it, because that takes the invoices'
// encrypted documents. The step keeps the archive's parts from Since on, and the leaves that a
// Kind.Bills selects.
type BillingHold struct {
	Since int64 `cbor:"1,keyasint"` // commit time
	// Reason is empty if Since is the end of the retention period. It has no personal data.
	Reason string `cbor:"2,keyasint,omitempty"`
}

// LeafFilter selects accepted leaves. It calls payload only if it needs it.
type LeafFilter func(leaf *verify.Leaf, payload func() []byte) bool

// filters are those that the kinds return for one step.
type filters []LeafFilter

func newFilters(v View, makers []func(View) LeafFilter) (list filters) {
	if v.Active() < level.BillingHolds {
		return nil
	}
	for _, newFilter := range makers {
		if f := newFilter(v); f != nil {
			list = append(list, f)
		}
	}
	return list
}

func (list filters) match(st store.State, leaf *verify.Leaf) bool {
	payload := func() []byte { return payloadOf(st, leaf.Slot, leaf.Index) }
	return leaf.Outcome.Code.Accepted() && slices.ContainsFunc(list, func(f LeafFilter) bool { return f(leaf, payload) })
}

// obey lowers the step's cutoff to a hold, which can be nil, and records it.
func (p *pruning) obey(row *pruneRow, hold *BillingHold, now int64) {
	if p.meta.Active < level.BillingHolds {
		return
	}
	row.Settled, row.Ahead = row.settled(), max(row.Ahead, 1) // leaf 0 is permanent
	row.Hold, row.Stepped = hold, now
	if hold != nil {
		p.cutoff = min(p.cutoff, hold.Since)
	}
}

// settled returns the time before which leaves that a customer pays for may be gone.
func (r *pruneRow) settled() int64 {
	if r.Ahead == 0 {
		return r.Before
	}
	return r.Settled
}

// collectAhead finds the leaves between the class's point and a cutoff that no invoice can need.
// The point takes the others when it gets there.
func (p *pruning) collectAhead(row *pruneRow, cutoff int64) (more bool, err error) {
	bills, looks, limit := newFilters(p.ts.view, p.billing), 0, p.ts.tree.Size()
	row.Ahead = max(row.Ahead, row.Point)
	from := store.IndexKey(nil, store.TableLeaves, p.ts.Slot, row.Ahead)
	p.x.Scan(from[:store.RowPrefix], from, false, func(raw, value []byte) bool {
		index := binary.BigEndian.Uint64(raw[store.RowPrefix:])
		leaf, bad := verify.DecodeLeaf(slices.Clone(value))
		if bad != nil {
			err = store.Corrupt("leaf %d of slot %d: %v", index, p.ts.Slot, bad)
			return false
		}
		if leaf.Time >= cutoff || index >= limit {
			return false
		}
		if looks++; looks > MaxPruneLooks {
			more = true
			return false
		}
		row.Ahead = index + 1
		switch {
		case ClassOf(leaf.Kind) != p.class:
		case bills.match(p.x, leaf) || p.keeps.match(p.x, leaf) || p.isOpen(leaf):
			p.kept++
		default:
			p.gone, row.WholeAhead = append(p.gone, pruned{index, leaf}), index+1
		}
		return true
	})
	return more, err
}

// SettledBefore returns the time before which retention may have removed leaves that a customer
// pays for, or 0. It can be earlier than the leaf that WholeFrom returns.
func SettledBefore(v View) (before int64) {
	for _, class := range RetentionClasses() {
		if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(class)); ok {
			before = max(before, row.settled())
		}
	}
	return before
}

// SkipPruned makes Leaves and Walk omit pruned leaves instead of failing. Call it before the first read.
func (s *Snapshot) SkipPruned() { s.skipPruned = true }

// nextArchived returns the first index in [from, end) at which the archive can have a leaf that the
// node lacks, or end.
func (s *Snapshot) nextArchived(slot uint32, from, end uint64) uint64 {
	for from < end {
		o := s.openSegment(slot, from)
		if o == nil {
			break
		}
		if len(o.evictedClasses()) > 0 {
			return from
		}
		from = o.Segment.To
	}
	return end
}
