package ledger

import (
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/transparency-dev/merkle/compact"
)

// StoredEvent is one leaf with everything that is kept beside it.
type StoredEvent struct {
	Slot    uint32
	Index   uint64
	Raw     []byte // the leaf's bytes
	Leaf    *verify.Leaf
	Payload []byte // of a system leaf: its body
	Detail  []byte
	// Position is the event's place under its signature, and Signature the record of it; nil for system leaves.
	Position  int
	Signature *SignatureRecord
	Erased    *Erasure // of the addenda; nil = not erased
	Addenda   int      // sealed addenda that are there
}

// Event returns a leaf with what is kept beside it. The error matches ErrNotFound.
func (s *Snapshot) Event(slot uint32, index uint64) (*StoredEvent, error) {
	raw, err := s.Leaf(slot, index)
	if err != nil {
		return nil, err
	}
	return s.event(s.rows.Row, slot, index, raw, nil)
}

// Events returns Event for the leaves of one log that are read in a row: the signature of a batch is read once for them. The function is not safe for concurrent use.
func (s *Snapshot) Events(slot uint32) func(index uint64) (*StoredEvent, error) {
	known := make(signatures)
	return func(index uint64) (*StoredEvent, error) {
		raw, err := s.Leaf(slot, index)
		if err != nil {
			return nil, err
		}
		return s.event(s.rows.Row, slot, index, raw, known)
	}
}

// ScanEvents calls fn with a faster form of the result of [Snapshot.Events], which is valid until fn
// returns. It is fastest for ascending indexes.
func (s *Snapshot) ScanEvents(slot uint32, fn func(event func(index uint64) (*StoredEvent, error)) error) error {
	return s.rows.Ascending(store.RowKey(nil, store.TableLeaves, slot, nil), func(leaves store.RowFunc) error {
		return s.rows.Ascending(store.RowKey(nil, store.TablePayloads, slot, nil), func(payloads store.RowFunc) error {
			known := make(signatures)
			return fn(func(index uint64) (*StoredEvent, error) {
				raw, ok, err := leaves(store.IndexKey(nil, store.TableLeaves, slot, index))
				if err == nil && !ok {
					raw, err = s.evictedLeaf(slot, index)
				}
				if err != nil {
					return nil, err
				}
				return s.event(payloads, slot, index, raw, known)
			})
		})
	})
}

// maxKnownSignatures bounds the records that are kept while a log is read.
const maxKnownSignatures = 64

// signatures are records that were read already, of one log. All events of a batch have one.
type signatures map[nhi.Digest]*SignatureRecord

// event returns what is kept beside a leaf; known, which may be nil, is where records of signatures are looked for and kept.
func (s *Snapshot) event(payloads store.RowFunc, slot uint32, index uint64, raw []byte, known signatures) (*StoredEvent, error) {
	e := &StoredEvent{Slot: slot, Index: index, Raw: raw}
	var err error
	if e.Leaf, err = verify.DecodeLeaf(raw); err != nil {
		return nil, store.Corrupt("leaf %d of slot %d: %v", index, slot, err)
	}
	if e.Position, e.Detail, e.Payload, err = s.readPayload(payloads, slot, e.Leaf); err != nil {
		return nil, err
	}
	if len(e.Detail) > 0 && DetailDigest(e.Detail) != e.Leaf.Outcome.Detail {
		return nil, store.Corrupt("detail of leaf %d of slot %d is not what the leaf commits to", index, slot)
	}
	if e.Leaf.Signature != (nhi.Digest{}) {
		if e.Signature = known[e.Leaf.Signature]; e.Signature == nil {
			if e.Signature, err = s.signatureOf(slot, e.Leaf); err != nil {
				return nil, err
			}
			if len(known) == maxKnownSignatures {
				clear(known)
			}
			if known != nil {
				known[e.Leaf.Signature] = e.Signature
			}
		}
		if e.Position >= len(e.Signature.Digests) || e.Signature.Digests[e.Position] != e.Leaf.Payload {
			return nil, store.Corrupt("signature record of leaf %d of slot %d", index, slot)
		}
	}
	if len(e.Leaf.Addenda) == 0 {
		return e, nil
	}
	if e.Erased, err = s.Erased(slot, index); err != nil {
		return nil, err
	}
	// Counting the record keys avoids reading the addenda, which can be large.
	for n := range e.Leaf.Addenda {
		_, ok, err := s.rows.Row(store.OrdinalKey(nil, store.TableKeyring, slot, index, n))
		if err != nil {
			return nil, err
		}
		if ok {
			e.Addenda++
		}
	}
	return e, nil
}

// Payload returns the event of a leaf, or a system leaf's body, and its detail, without what else is kept beside it.
func (s *Snapshot) Payload(slot uint32, leaf *verify.Leaf) (payload, detail []byte, err error) {
	_, detail, payload, err = s.readPayload(s.rows.Row, slot, leaf)
	return payload, detail, err
}

func (s *Snapshot) readPayload(row store.RowFunc, slot uint32, leaf *verify.Leaf) (position int, detail, payload []byte, err error) {
	b, ok, err := row(store.IndexKey(nil, store.TablePayloads, slot, leaf.Index))
	if err != nil {
		return 0, nil, nil, err
	}
	if !ok {
		e, err := s.archivedEvent(slot, leaf)
		if err != nil {
			return 0, nil, nil, err
		}
		return e.Position, e.Detail, e.Payload, nil
	}
	if position, detail, payload, err = decodePayload(b); err != nil {
		return 0, nil, nil, err
	}
	if nhi.PayloadDigest(payload) != leaf.Payload {
		return 0, nil, nil, store.Corrupt("payload of leaf %d of slot %d is not what the leaf commits to", leaf.Index, slot)
	}
	return position, detail, payload, nil
}

// Signature returns the record of a signature that is on the node, by its digest.
func (s *Snapshot) Signature(slot uint32, digest nhi.Digest) (*SignatureRecord, error) {
	r, err := s.localSignature(slot, digest)
	if err == nil && (r == nil || len(r.Signature) == 0) {
		return nil, store.Corrupt("signature %x of slot %d is missing", digest[:8], slot)
	}
	return r, err
}

// LoadSignature reads an event's signature from the archive if Config.LazySignatures left it out.
func (s *Snapshot) LoadSignature(e *StoredEvent) error {
	if e.Signature == nil || len(e.Signature.Signature) > 0 {
		return nil
	}
	r, err := s.archivedSignature(e.Slot, e.Leaf)
	if err != nil {
		return err
	}
	e.Signature = r
	return nil
}

// signatureOf returns the signature of a leaf from the node or the archive.
func (s *Snapshot) signatureOf(slot uint32, leaf *verify.Leaf) (*SignatureRecord, error) {
	r, err := s.localSignature(slot, leaf.Signature)
	if err != nil {
		return nil, err
	}
	if r != nil && (len(r.Signature) > 0 || s.log.cfg.LazySignatures) {
		return r, nil
	}
	return s.archivedSignature(slot, leaf)
}

func (s *Snapshot) archivedSignature(slot uint32, leaf *verify.Leaf) (*SignatureRecord, error) {
	e, err := s.archivedEvent(slot, leaf)
	if err != nil {
		return nil, err
	}
	return &SignatureRecord{Key: e.Signature.Key, Batch: e.Signature.Batch, Signature: e.Signature.Bytes, Digests: e.Signature.Digests}, nil
}

// localSignature returns nil if the node lacks the record. A record can lack the signature's bytes.
func (s *Snapshot) localSignature(slot uint32, digest nhi.Digest) (*SignatureRecord, error) {
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableSigs, slot, digest[:]))
	if err != nil || !ok {
		return nil, err
	}
	r, err := decodeSignature(b)
	if err != nil {
		return nil, err
	}
	if len(r.Signature) > 0 && sha256.Sum256(r.Signature) != digest {
		return nil, store.Corrupt("signature %x of slot %d", digest[:8], slot)
	}
	return r, nil
}

// BatchProof shows that payload number position stands under the signature of a batch, without the other payloads. The
// error says so if the record is of a lone signature.
func (s *Snapshot) BatchProof(tenant Tenant, r *SignatureRecord, position int) (*nhi.BatchProof, error) {
	if !r.Batch || position < 0 || position >= len(r.Digests) {
		return nil, fmt.Errorf("payload %d of %d is under no batch: %w", position, len(r.Digests), ErrRange)
	}
	if r.tree == nil {
		r.tree = newBatchTree(r.Digests)
	}
	root, path, err := r.tree.path(position)
	if err != nil {
		return nil, err
	}
	return &nhi.BatchProof{
		V: 1, LedgerID: s.ident.ledger, Tenant: tenant.ID, KeyID: r.Key, N: uint64(len(r.Digests)), Root: root, K: uint64(position),
		Path: path,
	}, nil
}

// batchTree has the roots of all complete subtrees over the payload digests of a batch, by level. A page of events is mostly one of few batches.
type batchTree [][]nhi.Digest

func newBatchTree(leaves []nhi.Digest) batchTree {
	t := batchTree{leaves}
	for l := leaves; len(l) > 1; {
		above := make([]nhi.Digest, len(l)/2)
		for i := range above {
			above[i] = store.HashPair(&l[2*i], &l[2*i+1])
		}
		t, l = append(t, above), above
	}
	return t
}

// path returns root and inclusion path of a digest (RFC 6962, 2.1).
func (t batchTree) path(k int) (nhi.Digest, []nhi.Digest, error) {
	size := uint64(len(t[0]))
	read := func(id compact.NodeID) ([]byte, error) { return t[id.Level][id.Index][:], nil }
	peaks, err := store.RangeHashes(size, read)
	if err != nil {
		return nhi.Digest{}, nil, err
	}
	root, err := store.RootOf(size, peaks)
	if err != nil {
		return nhi.Digest{}, nil, err
	}
	path, err := store.Inclusion(uint64(k), size, read)
	return root, path, err
}

// Addenda returns the sealed addenda of a leaf that are there, in the order of the event's digests.
func (s *Snapshot) Addenda(slot uint32, index uint64) ([]keyring.SealedAddendum, error) {
	var out []keyring.SealedAddendum
	for n := range nhi.MaxAddenda {
		sealed, err := readAddendum(s.rows.Row, slot, index, n)
		if err != nil {
			return nil, err
		}
		if sealed != nil {
			out = append(out, *sealed)
		}
	}
	return out, nil
}

// AddendumSize identifies a stored addendum and gives the size of its data.
type AddendumSize struct {
	Digest  nhi.Digest
	Ordinal int // among the event's digests
	Size    int
}

// AddendumSizes lists the stored addenda of a leaf without copying or decrypting them.
func (s *Snapshot) AddendumSizes(slot uint32, index uint64) (sizes []AddendumSize, err error) {
	const prefix = len(nhi.Digest{})
	for n := 0; n < nhi.MaxAddenda && err == nil; n++ {
		err = s.rows.Peek(store.OrdinalKey(nil, store.TableAddenda, slot, index, n), func(b []byte) {
			one := AddendumSize{Ordinal: n, Size: len(b) - prefix - keyring.Overhead}
			copy(one.Digest[:], b)
			sizes = append(sizes, one)
		})
	}
	return sizes, err
}

// Addendum returns one sealed addendum of a leaf, or nil if it or its record key is missing.
func (s *Snapshot) Addendum(slot uint32, index uint64, ordinal int) (*keyring.SealedAddendum, error) {
	return readAddendum(s.rows.Row, slot, index, ordinal)
}

// readAddendum returns nil if the addendum or its record key is missing, as all keys are after a
// restore without the keyring.
func readAddendum(row store.RowFunc, slot uint32, index uint64, ordinal int) (*keyring.SealedAddendum, error) {
	b, ok, err := row(store.OrdinalKey(nil, store.TableAddenda, slot, index, ordinal))
	if err != nil || !ok {
		return nil, err
	}
	k, ok, err := row(store.OrdinalKey(nil, store.TableKeyring, slot, index, ordinal))
	if err != nil || !ok {
		return nil, err
	}
	if len(b) < 32 {
		return nil, store.Corrupt("addendum %d of leaf %d of slot %d", ordinal, index, slot)
	}
	return &keyring.SealedAddendum{Digest: nhi.Digest(b[:32]), Ciphertext: b[32:], WrappedKey: k}, nil
}

// Erased says whether and where the addenda of a leaf were erased; nil = they were not.
func (s *Snapshot) Erased(slot uint32, index uint64) (*Erasure, error) {
	b, ok, err := s.rows.Row(store.IndexKey(nil, store.TableErasures, slot, index))
	if err != nil {
		return nil, err
	}
	if !ok {
		end, err := s.closedAt(slot)
		if err != nil || end == nil {
			return nil, err
		}
		return &Erasure{Index: end.Index, RaftIndex: end.Raft}, nil
	}
	e, err := decodeErasure(b)
	return &e, err
}

// Request returns what the first event under a request id led to. The error is ErrNotFound.
func (s *Snapshot) Request(slot uint32, signer nhi.ID, id [16]byte) (_ EventResult, err error) {
	defer store.Recover(&err)
	b, ok, err := s.rows.Row(store.RequestKey(nil, slot, signer, id))
	if err != nil {
		return EventResult{}, err
	}
	if !ok {
		return EventResult{}, fmt.Errorf("request: %w", ErrNotFound)
	}
	r, err := readRequest(s.rows.Get, slot, b)
	if err != nil {
		return EventResult{}, err
	}
	return EventResult{
		State: Duplicate, Slot: slot, Index: r.index, LeafHash: r.leaf, Time: r.time, Quality: r.quality, Outcome: r.outcome, Detail: r.detail,
		First: r.intent,
	}, nil
}
