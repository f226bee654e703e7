package ledger

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const rowVersion = 1

// tenantRow is the stored Tenant.
type tenantRow struct {
	V            uint64    `cbor:"1,keyasint"`
	ID           nhi.ID    `cbor:"2,keyasint"`
	AuthorityID  nhi.ID    `cbor:"3,keyasint"`
	AuthorityKey nhi.KeyID `cbor:"4,keyasint"`
	Zone         string    `cbor:"5,keyasint"`
	Strict       bool      `cbor:"6,keyasint"`
	Created      uint64    `cbor:"7,keyasint"`
	Suite        nhi.Suite `cbor:"8,keyasint"`
	Public       []byte    `cbor:"9,keyasint"` // the authority's first key, which registers itself with it
}

func slotKey(slot uint32) []byte { return binary.BigEndian.AppendUint32(nil, slot) }

func encodeTenant(t *tenantRow) []byte { return canon.MustMarshal(t) }

func decodeTenant(slot uint32, b []byte) (*tenantRow, Tenant, error) {
	r := new(tenantRow)
	if err := canon.Unmarshal(b, r); err != nil {
		return nil, Tenant{}, store.Corrupt("tenant in slot %d: %v", slot, err)
	}
	return r, Tenant{
		Slot: slot, ID: r.ID, AuthorityID: r.AuthorityID, AuthorityKey: r.AuthorityKey, Zone: r.Zone, Strict: r.Strict,
		Created: r.Created,
	}, nil
}

func encodeEpochs(e verify.Epochs) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 24), e.Policy)
	b = binary.BigEndian.AppendUint64(b, e.Entities)
	return binary.BigEndian.AppendUint64(b, e.Revocation)
}

func decodeEpochs(b []byte) (verify.Epochs, error) {
	if len(b) != 24 {
		return verify.Epochs{}, store.Corrupt("epochs of %d bytes", len(b))
	}
	return verify.Epochs{
		Policy:     binary.BigEndian.Uint64(b),
		Entities:   binary.BigEndian.Uint64(b[8:]),
		Revocation: binary.BigEndian.Uint64(b[16:]),
	}, nil
}

// payloadRow is what is stored beside a leaf: version ‖ position in the envelope ‖ len(detail) ‖ detail ‖ payload.
func appendPayload(b []byte, position int, detail, payload []byte) []byte {
	b = append(b, rowVersion)
	b = binary.AppendUvarint(b, uint64(position))
	b = binary.AppendUvarint(b, uint64(len(detail)))
	b = append(b, detail...)
	return append(b, payload...)
}

func decodePayload(b []byte) (position int, detail, payload []byte, err error) {
	if len(b) < 3 || b[0] != rowVersion {
		return 0, nil, nil, store.Corrupt("payload row of %d bytes", len(b))
	}
	b = b[1:]
	k, n := binary.Uvarint(b)
	if n <= 0 || k >= nhi.MaxBatch {
		return 0, nil, nil, store.Corrupt("payload row's position")
	}
	b = b[n:]
	d, n := binary.Uvarint(b)
	if n <= 0 || d > uint64(len(b)-n) {
		return 0, nil, nil, store.Corrupt("payload row's detail")
	}
	b = b[n:]
	return int(k), b[:d:d], b[d:], nil
}

// appendSignature is the signature record: version ‖ key id ‖ batch ‖ len(signature) ‖ signature ‖ payload digests.
func appendSignature(b []byte, e *nhi.Envelope, digests []nhi.Digest) []byte {
	b = append(b, rowVersion)
	b = append(b, e.KeyID[:]...)
	batch := byte(0)
	if e.Batch {
		batch = 1
	}
	b = append(b, batch)
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Signature)))
	b = append(b, e.Signature...)
	for i := range digests {
		b = append(b, digests[i][:]...)
	}
	return b
}

// SignatureRecord is one signature as it is kept: once for all events it covers.
type SignatureRecord struct {
	Key       nhi.KeyID
	Batch     bool
	Signature []byte
	Digests   []nhi.Digest // payload digests under the signature, in order

	tree batchTree // over the digests, once something was proved by it
}

func decodeSignature(b []byte) (*SignatureRecord, error) {
	const fixed = 1 + 32 + 1 + 4
	if len(b) < fixed || b[0] != rowVersion || b[33] > 1 {
		return nil, store.Corrupt("signature record of %d bytes", len(b))
	}
	n := binary.BigEndian.Uint32(b[34:])
	rest := b[fixed:]
	if uint64(n) > uint64(len(rest)) || (len(rest)-int(n))%32 != 0 {
		return nil, store.Corrupt("signature record of %d bytes", len(b))
	}
	r := &SignatureRecord{Key: nhi.KeyID(b[1:33]), Batch: b[33] == 1, Signature: rest[:n:n]}
	rest = rest[n:]
	r.Digests = make([]nhi.Digest, 0, len(rest)/32)
	for ; len(rest) > 0; rest = rest[32:] {
		r.Digests = append(r.Digests, nhi.Digest(rest[:32]))
	}
	if len(r.Digests) == 0 || len(r.Digests) > nhi.MaxBatch {
		return nil, store.Corrupt("signature record over %d payloads", len(r.Digests))
	}
	return r, nil
}
