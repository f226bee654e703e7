package ledger

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// A node gives usage without a time its own, so only the request ID shows that such an event is a
// repeat. The request rows of usage therefore outlive eviction, until retention deletes the usage.
// Retention finds other rows through their leaves, so each step of eviction lists these.

// idSize is the size of a signer's ID, and of a request ID.
const idSize = len(nhi.ID{})

// keepsID reports whether the step must leave the request row of a leaf.
func (p *pruning) keepsID(leaf *verify.Leaf) bool {
	return p.class == retainLocal && p.meta.Active >= level.UsageIDs && (leaf.Kind == "usage" || leaf.Kind == "usage.external")
}

// listKeptIDs lists the step's kept rows under the index of their last leaf. The row has each
// signer, the number of its IDs, and the IDs.
func (p *pruning) listKeptIDs() {
	if len(p.keptIDs) == 0 {
		return
	}
	var signers []nhi.ID
	var last uint64
	ids := make(map[nhi.ID][]byte)
	for _, leaf := range p.keptIDs {
		if ids[leaf.Agent] == nil {
			signers = append(signers, leaf.Agent)
		}
		ids[leaf.Agent], last = append(ids[leaf.Agent], leaf.ID[:]...), max(last, leaf.Index)
	}
	var row []byte
	for _, signer := range signers {
		row = binary.AppendUvarint(append(row, signer[:]...), uint64(len(ids[signer])/idSize))
		row = append(row, ids[signer]...)
	}
	p.x.Set(store.RowKey(nil, store.TableRetention, p.ts.Slot, segmentKey(retainIDs, last)), row)
}

// dropKeptIDs deletes the rows of the oldest list if retention has deleted all its usage. It
// reports whether it did.
func (p *pruning) dropKeptIDs() (dropped bool, err error) {
	if p.class != RetainUsage || p.meta.Active < level.UsageIDs {
		return false, nil
	}
	slot := p.ts.Slot
	var key, row []byte
	p.x.Scan(store.RowKey(nil, store.TableRetention, slot, []byte{retainIDs}), nil, false, func(k, v []byte) bool {
		key, row = slices.Clone(k), slices.Clone(v)
		return false
	})
	if key == nil || binary.BigEndian.Uint64(key[len(key)-8:]) >= archiveState(p.x, slot).Expired[RetainUsage] {
		return false, nil
	}
	for len(row) > 0 {
		n, size := binary.Uvarint(row[min(idSize, len(row)):])
		if size <= 0 || n > uint64(len(row)-idSize-size)/uint64(idSize) {
			return false, store.Corrupt("list of request IDs of slot %d", slot)
		}
		signer := nhi.ID(row)
		for row = row[idSize+size:]; n > 0; n, row = n-1, row[idSize:] {
			p.x.Del(store.RequestKey(nil, slot, signer, [16]byte(row)))
		}
	}
	p.x.Del(key)
	return true, nil
}
