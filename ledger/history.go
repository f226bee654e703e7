package ledger

import (
	"bytes"
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/nhi/canon"
)

// IndexesOfKind returns the first indexes from one on whose leaves have a permanent kind. In Apply, the
// result is reliable only up to the last rise of the feature level: whether it has later leaves
// depends on how the node batches commands.
func IndexesOfKind(v View, kind string, from uint64, limit int) (indexes []uint64) {
	w, ok := v.(*view)
	if !ok {
		return nil
	}
	scanPostings(w.st, store.Posting{Slot: w.tenant.Slot, Dim: store.ByKind, Term: store.TextTerm(kind)}, from, func(index uint64) bool {
		if len(indexes) < limit {
			indexes = append(indexes, index)
		}
		return len(indexes) < limit
	})
	return indexes
}

// scanPostings calls fn with the indexes in a list from one on, until it returns false.
func scanPostings(st store.State, list store.Posting, from uint64, fn func(index uint64) (more bool)) {
	prefix, start := store.PostingPrefix(nil, list), store.PostingKey(nil, list, from)
	st.Scan(prefix, start, true, func(key, _ []byte) bool { // the row that has from can begin before it
		start = bytes.Clone(key)
		return false
	})
	st.Scan(prefix, start, false, func(key, value []byte) bool {
		if len(key) != len(prefix)+8 {
			store.Must(store.Corrupt("posting key of %d bytes", len(key)))
		}
		row, err := store.DecodePosting(binary.BigEndian.Uint64(key[len(prefix):]), value, nil)
		store.Must(err)
		for _, index := range row {
			if index >= from && !fn(index) {
				return false
			}
		}
		return true
	})
}

// RaisedAt returns when an admin or a restore raised the ledger to a feature level. It returns 0 if the view's log
// began at that level, or has not reached it.
func RaisedAt(v View, level uint32) int64 {
	system := v.System()
	// Such an order is applied in a batch of its own, so every node's index has its leaf.
	for _, index := range IndexesOfKind(system, KindVersion, 0, int(level)) {
		leaf, ok := system.Leaf(index)
		var body VersionBody
		if !ok || canon.Unmarshal(leaf.Event, &body) != nil || body.Active != level {
			continue
		}
		if v.Tenant().Created < index {
			return leaf.Time
		}
	}
	return 0
}

// PrunedBefore returns the time before which retention may have removed leaves of a class, or 0.
func PrunedBefore(v View, class RetentionClass) int64 {
	if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(class)); ok && row.Pruned > 0 {
		return row.Before
	}
	return 0
}
