package ledger

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// request is the idempotency row: what the first event under (signer, id) led to.
type request struct {
	intent    nhi.Digest // payload digest
	index     uint64
	leaf      nhi.Digest
	time      int64
	quality   verify.Quality // without certificate
	outcome   verify.OutcomeCode
	conflicts uint32 // other intents under the same id; the first has a leaf
	detail    []byte
}

const requestSize = 1 + 32 + 8 + 32 + 8 + 3 + 4

func (r *request) append(b []byte) []byte {
	b = append(b, rowVersion)
	b = append(b, r.intent[:]...)
	b = binary.BigEndian.AppendUint64(b, r.index)
	b = append(b, r.leaf[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(r.time))
	b = append(b, byte(r.quality.Code), byte(r.quality.Flags), byte(r.outcome))
	b = binary.BigEndian.AppendUint32(b, r.conflicts)
	return append(b, r.detail...)
}

func (r *request) decode(b []byte) error {
	if len(b) < requestSize || b[0] != rowVersion {
		return store.Corrupt("request of %d bytes", len(b))
	}
	r.intent = nhi.Digest(b[1:33])
	r.index = binary.BigEndian.Uint64(b[33:])
	r.leaf = nhi.Digest(b[41:73])
	r.time = int64(binary.BigEndian.Uint64(b[73:]))
	r.quality = verify.Quality{Code: verify.QualityCode(b[81]), Flags: verify.QualityFlags(b[82])}
	r.outcome = verify.OutcomeCode(b[83])
	r.conflicts = binary.BigEndian.Uint32(b[84:])
	if len(b) > requestSize {
		r.detail = b[requestSize:]
	}
	return nil
}

// compactRequestVersion starts a request row that has only the leaf's index, from level.CompactRows.
// Such a row is deleted or written out in full before its leaf leaves the node.
const compactRequestVersion = 2

func appendCompactRequest(b []byte, index uint64) []byte {
	return binary.AppendUvarint(append(b, compactRequestVersion), index)
}

// compactRequestIndex returns the index in a compact row, or false for any other row.
func compactRequestIndex(row []byte) (index uint64, ok bool) {
	if len(row) < 2 || row[0] != compactRequestVersion {
		return 0, false
	}
	index, n := binary.Uvarint(row[1:])
	return index, n == len(row)-1
}

// readRequest decodes a request row of either form. get reads the leaf and payload of a compact one.
func readRequest(get func(key []byte) ([]byte, bool), slot uint32, row []byte) (r request, err error) {
	index, compact := compactRequestIndex(row)
	if !compact {
		err = r.decode(row)
		return r, err
	}
	raw, _ := get(store.IndexKey(nil, store.TableLeaves, slot, index))
	leaf, err := verify.DecodeLeaf(raw)
	if err != nil {
		return r, store.Corrupt("leaf %d of slot %d, which a request ID names: %v", index, slot, err)
	}
	r = request{
		index: index, leaf: verify.LeafHash(raw), time: leaf.Time, outcome: leaf.Outcome.Code,
		quality: verify.Quality{Code: leaf.Quality.Code, Flags: leaf.Quality.Flags},
	}
	stored, _ := get(store.IndexKey(nil, store.TablePayloads, slot, index))
	_, detail, payload, err := decodePayload(stored)
	if err != nil {
		return r, err
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return r, store.Corrupt("payload of leaf %d of slot %d: %v", index, slot, err)
	}
	r.intent = ev.Intent(nhi.PayloadDigest(payload))
	if len(detail) > 0 {
		r.detail = detail
	}
	return r, nil
}

// sequencedRow returns a copy of a leaf or payload row, which this Apply may have written. It tries
// the store first, because a retry can repeat thousands of events and GetBlind is slow.
func (a *apply) sequencedRow(key []byte) ([]byte, bool) {
	row, ok := a.x.Get(key)
	if !ok {
		row, ok = a.x.GetBlind(key)
	}
	return slices.Clone(row), ok
}
