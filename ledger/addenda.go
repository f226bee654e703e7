package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// keepAddenda stores what the edge has sealed for an event. What the event does not commit to is dropped.
func (a *apply) keepAddenda(ts *tenantState, index uint64, committed []nhi.Digest, sealed []keyring.SealedAddendum) {
	for i := range sealed {
		s := &sealed[i]
		n := slices.Index(committed, s.Digest)
		if n < 0 {
			continue
		}
		a.storeAddendum(ts.Slot, index, n, s)
	}
}

func (a *apply) storeAddendum(slot uint32, index uint64, ordinal int, s *keyring.SealedAddendum) {
	key := store.OrdinalKey(nil, store.TableAddenda, slot, index, ordinal)
	a.x.Blind(key, append(s.Digest[:len(s.Digest):len(s.Digest)], s.Ciphertext...))
	a.x.FeedDigests(key, s.Digest, sha256.Sum256(s.Ciphertext))
	key = store.OrdinalKey(nil, store.TableKeyring, slot, index, ordinal)
	a.x.Blind(key, s.WrappedKey)
	a.x.FeedDigests(key, sha256.Sum256(s.WrappedKey))
	a.oldKEK(rewrapPosition(slot, index, ordinal), s.WrappedKey)
}

// dropAddenda deletes a leaf's addenda and record keys for retention. Unlike erase, it leaves it to
// Reclaim to remove them from the store's files.
func (a *apply) dropAddenda(slot uint32, index uint64) {
	for n := range nhi.MaxAddenda {
		a.x.Drop(store.OrdinalKey(nil, store.TableAddenda, slot, index, n))
		a.x.Drop(store.OrdinalKey(nil, store.TableKeyring, slot, index, n))
	}
}

// AddendaErased reports whether a leaf's addenda were erased, by an erasure or by RetainArguments.
func AddendaErased(v View, index uint64) bool {
	_, erased := v.Get(store.TableErasures, binary.BigEndian.AppendUint64(nil, index))
	return erased || closed(v)
}

// eraseWithCopies erases the addenda of a leaf, of its Kind.Copies, and of theirs in turn. It returns
// the leaves that had not been erased before.
func (a *apply) eraseWithCopies(ts *tenantState, index, by uint64) (erased []uint64, err error) {
	for todo, n := []uint64{index}, 0; n < len(todo); n++ {
		if !AddendaErased(ts.view, todo[n]) {
			erased = append(erased, todo[n])
		}
		if err := a.erase(ts, todo[n], by); err != nil {
			return nil, err
		}
		for _, i := range a.copiesOf(ts, todo[n]) {
			if leaf, ok := ts.view.Leaf(i); ok && len(leaf.Addenda) > 0 && !slices.Contains(todo, i) {
				todo = append(todo, i)
			}
		}
	}
	return erased, nil
}

func (a *apply) copiesOf(ts *tenantState, index uint64) []uint64 {
	if a.meta.Active < level.ToolControl {
		return nil
	}
	leaf, ok := ts.view.Leaf(index)
	if !ok || !leaf.Outcome.Code.Accepted() {
		return nil
	}
	if k := a.kinds[leaf.Kind]; k != nil && k.Copies != nil {
		return k.Copies(ts.view, leaf)
	}
	return nil
}

// erase deletes the addenda of a leaf and their record keys. The leaf and its proof stay as they are.
func (a *apply) erase(ts *tenantState, index, by uint64) error {
	if index >= ts.tree.Size() {
		return fmt.Errorf("%w: erase leaf %d of %d", ErrIsolation, index, ts.tree.Size())
	}
	for n := range nhi.MaxAddenda {
		a.x.BlindDel(store.OrdinalKey(nil, store.TableAddenda, ts.Slot, index, n))
		a.x.BlindDel(store.OrdinalKey(nil, store.TableKeyring, ts.Slot, index, n))
	}
	key := store.IndexKey(nil, store.TableErasures, ts.Slot, index)
	if _, ok := a.x.Get(key); ok {
		return nil // the first erasure is the one that counts
	}
	a.x.Set(key, store.EncodeErasure(by, a.entry.Index))
	a.x.Blind(store.PurgeKey(nil, a.entry.Index, ts.Slot, index), []byte{rowVersion})
	a.erased = true
	return a.notifyErased(ts, index, by)
}

// notifyErased applies the result of Kind.Erased.
func (a *apply) notifyErased(ts *tenantState, index, by uint64) error {
	if a.meta.Active < level.Messaging {
		return nil
	}
	leaf, ok := ts.view.Leaf(index)
	if !ok || !leaf.Outcome.Code.Accepted() {
		return nil
	}
	k := a.kinds[leaf.Kind]
	if k == nil || k.Erased == nil {
		return nil
	}
	writes, timers := k.Erased(ts.view, leaf, by)
	return a.perform(ts, k.handler, &Decision{Writes: writes, Timers: timers})
}

// Erasure says where the addenda of a leaf were erased.
type Erasure struct {
	Index uint64 // leaf of the erasure, in the same log
	// RaftIndex is the command that erased. The erasure is complete when Log.Purged says so on every node, and neither a
	// retained Raft log nor a backup reaches back to before it: those hold ciphertext and the wrapped key.
	RaftIndex uint64
}

func decodeErasure(b []byte) (Erasure, error) {
	by, raft, err := store.DecodeErasure(b)
	return Erasure{Index: by, RaftIndex: raft}, err
}
