package ledger

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

// expireAddenda is one step of RetainArguments. It erases the addenda of the leaves before cutoff
// that Kind.Expires selects. act is the leaf that set the retention, and counts as the erasure's leaf.
func (a *apply) expireAddenda(ts *tenantState, row *pruneRow, cutoff int64, act uint64) (PruneResult, error) {
	candidates, more, err := a.expiryCandidates(ts, row, cutoff)
	if err != nil {
		return PruneResult{}, err
	}
	var expired uint64
	for _, index := range candidates {
		leaf, ok := ts.view.Leaf(index)
		if !ok || AddendaErased(ts.view, index) || !a.kinds[leaf.Kind].Expires(ts.view, leaf) {
			continue
		}
		a.dropAddenda(ts.Slot, index)
		// Raft index 0 means that no purge is scheduled. One compaction per call would be too slow.
		a.x.Set(store.IndexKey(nil, store.TableErasures, ts.Slot, index), store.EncodeErasure(act, 0))
		expired++
	}
	if expired > 0 {
		row.Pruned += expired
		row.Before = max(row.Before, cutoff)
		a.pruned = append(a.pruned, ts.Slot)
	}
	a.x.Set(store.RowKey(nil, store.TableRetention, ts.Slot, classKey(RetainArguments)), canon.MustMarshal(row))
	return PruneResult{Pruned: expired, Point: row.Point, More: more}, nil
}

// expiryCandidates advances row.Point over at most MaxPruneLooks leaves before cutoff, and returns
// the accepted ones that have addenda and a Kind.Expires.
func (a *apply) expiryCandidates(ts *tenantState, row *pruneRow, cutoff int64) (indices []uint64, more bool, err error) {
	looks := 0
	from := store.IndexKey(nil, store.TableLeaves, ts.Slot, row.Point)
	a.x.Scan(from[:store.RowPrefix], from, false, func(raw, value []byte) bool {
		index := binary.BigEndian.Uint64(raw[store.RowPrefix:])
		leaf, decodeErr := verify.DecodeLeaf(value)
		if decodeErr != nil {
			err = store.Corrupt("leaf %d of slot %d: %v", index, ts.Slot, decodeErr)
			return false
		}
		if leaf.Time >= cutoff {
			return false
		}
		if looks++; looks > MaxPruneLooks {
			more = true
			return false
		}
		row.Point = index + 1
		if k := a.kinds[leaf.Kind]; k != nil && k.Expires != nil && len(leaf.Addenda) > 0 && leaf.Outcome.Code.Accepted() {
			indices = append(indices, index)
		}
		return true
	})
	return indices, more, err
}
