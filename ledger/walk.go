package ledger

import (
	"bytes"

	"github.com/transparency-dev/merkle/compact"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
)

// Walk calls fn with the leaves [from, to) in order, and with the event and detail of those that wants names. It is Leaves and Payload for
// many: each event is looked for from where the last one was found. The errors are those of Leaves.
func (s *Snapshot) Walk(slot uint32, from, to uint64, wants func(*verify.Leaf) bool, fn func(leaf *verify.Leaf, payload, detail []byte) error) error {
	return s.rows.Ascending(store.RowKey(nil, store.TablePayloads, slot, nil), func(row store.RowFunc) error {
		return s.Leaves(slot, from, to, func(index uint64, raw []byte) error {
			leaf, err := verify.DecodeLeaf(bytes.Clone(raw))
			if err != nil {
				return store.Corrupt("leaf %d of slot %d: %v", index, slot, err)
			}
			var payload, detail []byte
			if wants(leaf) {
				if _, detail, payload, err = s.readPayload(row, slot, leaf); err != nil {
					return err
				}
			}
			return fn(leaf, payload, detail)
		})
	})
}

// WalkIndices is like Walk for an ascending list of leaves. It calls fn with the position in the
// list, and with the leaf both decoded and as stored. The leaf is valid only until fn returns.
func (s *Snapshot) WalkIndices(slot uint32, indices []uint64, wants func(*verify.Leaf) bool, fn func(i int, leaf *verify.Leaf, raw, payload []byte) error) error {
	defer store.BeginScan(dbOf(s.log), &s.log.scans, uint64(len(indices)))()
	return s.rows.Ascending(store.RowKey(nil, store.TableLeaves, slot, nil), func(leaves store.RowFunc) error {
		return s.rows.Ascending(store.RowKey(nil, store.TablePayloads, slot, nil), func(payloads store.RowFunc) error {
			var key []byte
			leaf := new(verify.Leaf)
			for i, index := range indices {
				key = store.IndexKey(key[:0], store.TableLeaves, slot, index)
				raw, ok, err := leaves(key)
				if err == nil && !ok {
					raw, err = s.evictedLeaf(slot, index)
				}
				if err != nil {
					return err
				}
				if err := leaf.Decode(raw); err != nil {
					return store.Corrupt("leaf %d of slot %d: %v", index, slot, err)
				}
				var payload []byte
				if wants(leaf) {
					if _, _, payload, err = s.readPayload(payloads, slot, leaf); err != nil {
						return err
					}
				}
				if err := fn(i, leaf, raw, payload); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// RangeHashes returns a function that appends the compact range of the leaves [from, to) to dst:
// the hashes of the fewest complete subtrees that cover them, from left to right. The function is
// not safe for concurrent use.
func (s *Snapshot) RangeHashes(slot uint32) (func(dst []byte, from, to uint64) ([]byte, error), error) {
	head, err := s.Head(slot)
	if err != nil {
		return nil, err
	}
	read := s.logNodes(slot, head.Size)
	var ids []compact.NodeID
	return func(dst []byte, from, to uint64) (_ []byte, err error) {
		defer store.Recover(&err)
		ids = compact.RangeNodes(from, to, ids[:0])
		for _, id := range ids {
			hash, err := read(id)
			if err != nil {
				return nil, err
			}
			dst = append(dst, hash...)
		}
		return dst, nil
	}, nil
}
