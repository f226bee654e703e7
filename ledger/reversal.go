package ledger

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
)

// Recorded is an earlier leaf as a handler sees it.
type Recorded struct {
	*verify.Leaf
	Detail      []byte // what its handler answered
	TakenBackBy uint64 // the leaf that has reversed it or made it void; 0 = it stands
	Event       []byte // the payload: the encoded event
}

// A leaf is taken back in one of two ways, each with rows of its own in the table of disputes: index → the leaf that says so. They are
// kept apart because a reversed leaf can still be disputed. Indices are below 2^53, so the first byte of a key tells which it is.
const (
	asVoid     uint64 = 0
	asReversed uint64 = 1 << 63
)

// takenBackAs returns the leaf that took another one back in that way, 0 if none did.
func takenBackAs(st store.State, slot uint32, how, index uint64) uint64 {
	b, ok := st.Get(store.IndexKey(nil, store.TableDisputes, slot, how|index))
	if !ok {
		return 0
	}
	return readTakenBack(slot, index, b)
}

func readTakenBack(slot uint32, index uint64, row []byte) uint64 {
	if len(row) != 9 || row[0] != rowVersion {
		store.Must(store.Corrupt("what takes back leaf %d of slot %d", index, slot))
	}
	return binary.BigEndian.Uint64(row[1:])
}

// takenBackBy returns the first leaf that took another one back: what is void is not reversed afterwards.
func takenBackBy(st store.State, slot uint32, index uint64) uint64 {
	return cmp.Or(takenBackAs(st, slot, asReversed, index), takenBackAs(st, slot, asVoid, index))
}

// noteReversal remembers that the leaf of an event reverses another one.
func (a *apply) noteReversal(leaf *verify.Leaf) {
	if leaf.Reverses != nil && a.meta.Active >= level.Reversals {
		a.x.Set(store.IndexKey(nil, store.TableDisputes, leaf.Slot, asReversed|*leaf.Reverses), binary.BigEndian.AppendUint64([]byte{rowVersion}, leaf.Index))
	}
}

func (v *view) Leaf(index uint64) (Recorded, bool) {
	if index >= v.next {
		return Recorded{}, false
	}
	slot, get := v.tenant.Slot, v.st.Get
	if x, ok := v.st.(*store.Txn); ok { // on one node the leaf is in the store, on another still in the batch
		get = x.GetBlind
	}
	raw, ok := get(store.IndexKey(nil, store.TableLeaves, slot, index))
	if !ok && v.snap != nil {
		e, err := v.snap.evicted(slot, index)
		if store.Must(err); e != nil {
			return Recorded{Leaf: e.Leaf, Detail: e.Detail, TakenBackBy: takenBackBy(v.st, slot, index), Event: e.Payload}, true
		}
	}
	if !ok {
		return Recorded{}, false
	}
	leaf, err := verify.DecodeLeaf(bytes.Clone(raw))
	if err != nil {
		store.Must(store.Corrupt("leaf %d of slot %d: %v", index, slot, err))
	}
	row, ok := get(store.IndexKey(nil, store.TablePayloads, slot, index))
	if !ok {
		store.Must(store.Corrupt("payload of leaf %d of slot %d is missing", index, slot))
	}
	_, detail, payload, err := decodePayload(bytes.Clone(row))
	store.Must(err)
	return Recorded{Leaf: leaf, Detail: detail, TakenBackBy: takenBackBy(v.st, slot, index), Event: payload}, true
}

// TakenBack returns those of the leaves [from, to) that are reversed or void, each with the first leaf that says so.
func (s *Snapshot) TakenBack(slot uint32, from, to uint64) (by map[uint64]uint64, err error) {
	defer store.Recover(&err)
	by = make(map[uint64]uint64)
	for _, how := range [...]uint64{asVoid, asReversed} {
		s.rows.Scan(store.RowKey(nil, store.TableDisputes, slot, nil), store.IndexKey(nil, store.TableDisputes, slot, how|from), false, func(key, row []byte) bool {
			index := binary.BigEndian.Uint64(key[store.RowPrefix:]) ^ how
			if index >= min(to, asReversed) {
				return false
			}
			by[index] = readTakenBack(slot, index, row)
			return true
		})
	}
	return by, nil
}
