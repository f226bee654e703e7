package ledger

import (
	"bytes"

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
				if _, detail, payload, err = readPayload(row, slot, leaf); err != nil {
					return err
				}
			}
			return fn(leaf, payload, detail)
		})
	})
}
