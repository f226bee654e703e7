package ledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// KindVoid is the kind of the leaf that voids another one, whose signature does not hold.
const KindVoid = "system.void"

// ReasonDispute is the reason of a suspension that a dispute has brought about.
const ReasonDispute = "bad-signature"

// VoidBody is the payload of a system.void leaf.
type VoidBody struct {
	Index     uint64     `cbor:"1,keyasint"`           // the leaf that is void, in the same log
	Signature nhi.Digest `cbor:"2,keyasint"`           // SHA-256 of the signature that does not hold
	Key       nhi.KeyID  `cbor:"3,keyasint"`           // the key it should have been made with
	Suspended nhi.ID     `cbor:"4,keyasint,omitempty"` // whose key it is; zero where nobody is suspended for it: authorities and nodes
}

// DisputeResult is the result of a dispute.
type DisputeResult struct {
	Void    bool   // the leaf is void, by this dispute or an earlier one
	Index   uint64 // of the leaf that says so
	Refused error  // why it is not: the signature holds, or there is nothing that could be disputed
}

// Errors of disputes; match them with errors.Is.
var (
	ErrSignatureHolds = errors.New("the signature holds")
	ErrNothingSigned  = errors.New("there is no leaf with a signature")
)

// VerifyStored verifies the signature over a stored event. The error is nhi.ErrBadSignature, or says what else about it does not hold.
func VerifyStored(pk *nhi.PublicKey, ledger nhi.Digest, tenant nhi.ID, e *StoredEvent) error {
	r := e.Signature
	if r == nil {
		return ErrNothingSigned
	}
	return verifyRecord(pk, ledger, tenant, r, e.Position, e.Payload)
}

func verifyRecord(pk *nhi.PublicKey, ledger nhi.Digest, tenant nhi.ID, r *SignatureRecord, position int, payload []byte) error {
	if pk.ID() != r.Key {
		return nhi.ErrKeyMismatch
	}
	if position < 0 || position >= len(r.Digests) || r.Digests[position] != nhi.PayloadDigest(payload) {
		return nhi.ErrBadSignature
	}
	if !r.Batch {
		_, err := (&nhi.Envelope{Payloads: [][]byte{payload}, KeyID: r.Key, Signature: r.Signature}).Verify(pk)
		return err
	}
	root, _, err := newBatchTree(r.Digests).path(0)
	if err != nil {
		return err
	}
	p := nhi.BatchProof{V: 1, LedgerID: ledger, Tenant: tenant, KeyID: r.Key, N: uint64(len(r.Digests)), Root: root}
	return p.VerifySignature(pk, r.Signature)
}

func (c *Command) appendDispute(b []byte) []byte {
	b = canon.AppendBytes(append(b, 4), c.Tenant[:])
	return canon.AppendUint(append(b, 5), c.Index)
}

func (c *Command) decodeDispute(r *commandReader, left int) int {
	r.key(4)
	r.fixed(c.Tenant[:])
	r.key(5)
	c.Index = r.uint(verify.MaxTreeSize)
	return left - 2
}

// dispute verifies the signature over one leaf. If it does not hold, the leaf is void: a system leaf says so and takes its
// quantities back, and whoever's key it is, is suspended, until the tenant's authority has looked into it. Counters that the event
// has moved stay as they are: what to make of them is a decision, for which there are corrections.
func (a *apply) dispute(c *Command) (DisputeResult, error) {
	if a.meta.Active < level.Disputes {
		return DisputeResult{}, fmt.Errorf("dispute at level %d", a.meta.Active)
	}
	slot, known, err := a.slotOf(c.Tenant)
	if err != nil {
		return DisputeResult{}, err
	}
	if !known {
		return DisputeResult{Refused: ErrNothingSigned}, nil
	}
	ts, err := a.tenant(slot)
	if err != nil {
		return DisputeResult{}, err
	}
	done := store.IndexKey(nil, store.TableDisputes, slot, c.Index)
	if b, ok := a.x.Get(done); ok {
		if len(b) != 9 || b[0] != rowVersion {
			return DisputeResult{}, store.Corrupt("dispute of leaf %d of slot %d", c.Index, slot)
		}
		return DisputeResult{Void: true, Index: binary.BigEndian.Uint64(b[1:])}, nil
	}
	leaf, rec, position, payload, err := a.disputed(ts, c.Index)
	if err != nil {
		return DisputeResult{}, err
	}
	if leaf == nil {
		return DisputeResult{Refused: ErrNothingSigned}, nil
	}
	pk, err := a.PublicKey(ts.view, rec.Key)
	if err != nil {
		// Apply takes no event without a key, and keys are never forgotten; but a dispute must stop nobody.
		return DisputeResult{Refused: err}, nil
	}
	if verifyRecord(pk, a.id, ts.ID, rec, position, payload) == nil {
		return DisputeResult{Refused: ErrSignatureHolds}, nil
	}
	return a.void(ts, leaf, rec, done)
}

// disputed reads a leaf and what is kept beside it; a nil leaf: there is none with a signature, or not any more.
func (a *apply) disputed(ts *tenantState, index uint64) (*verify.Leaf, *SignatureRecord, int, []byte, error) {
	raw, ok := a.x.Get(store.IndexKey(nil, store.TableLeaves, ts.Slot, index))
	if !ok || index >= ts.tree.Size() {
		return nil, nil, 0, nil, nil
	}
	leaf, err := verify.DecodeLeaf(bytes.Clone(raw))
	if err != nil {
		return nil, nil, 0, nil, store.Corrupt("leaf %d of slot %d: %v", index, ts.Slot, err)
	}
	if leaf.Signature == (nhi.Digest{}) {
		return nil, nil, 0, nil, nil
	}
	b, ok := a.x.Get(store.IndexKey(nil, store.TablePayloads, ts.Slot, index))
	if !ok {
		return nil, nil, 0, nil, nil
	}
	position, _, payload, err := decodePayload(bytes.Clone(b))
	if err != nil {
		return nil, nil, 0, nil, err
	}
	if b, ok = a.x.Get(store.RowKey(nil, store.TableSigs, ts.Slot, leaf.Signature[:])); !ok {
		return nil, nil, 0, nil, nil
	}
	rec, err := decodeSignature(bytes.Clone(b))
	if err == nil && len(rec.Signature) == 0 { // only the archive has it
		return nil, nil, 0, nil, nil
	}
	return leaf, rec, position, payload, err
}

func (a *apply) void(ts *tenantState, leaf *verify.Leaf, rec *SignatureRecord, done []byte) (DisputeResult, error) {
	body := VoidBody{Index: leaf.Index, Signature: leaf.Signature, Key: rec.Key}
	var writes []registry.Write
	if leaf.Assurance != verify.AssuranceGateway { // whose agent has signed nothing
		env := a.env(ts.view, a.next)
		var err error
		if writes, err = registry.Suspend(&env, leaf.Agent, ReasonDispute); err == nil && len(writes) > 0 {
			body.Suspended = leaf.Agent
		}
	}
	at := a.now()
	raw := canon.MustMarshal(body)
	out := verify.Leaf{
		V: verify.LeafVersion, Cell: a.genesis.Cell, Slot: ts.Slot, Index: ts.tree.Size(), Time: at.Time, Quality: at.Quality,
		Kind: KindVoid, Agent: leaf.Agent, Link: leaf.Link, Payload: nhi.PayloadDigest(raw), Epochs: ts.view.epochs,
		Cause: &verify.Cause{Kind: verify.CauseDispute, Index: leaf.Index}, Account: leaf.Account,
	}
	if leaf.Outcome.Code.Accepted() && len(leaf.Quantities) > 0 && leaf.Reverses == nil && takenBackBy(a.x, ts.Slot, leaf.Index) == 0 {
		out.Reverses, out.Quantities = &leaf.Index, leaf.Quantities
	}
	if _, err := a.appendLeaf(ts, &out, raw, nil, 0); err != nil {
		return DisputeResult{}, err
	}
	a.postLeaf(ts.Slot, &out, store.TextTerm(KindVoid), nhi.ID{})
	a.x.Set(done, binary.BigEndian.AppendUint64([]byte{rowVersion}, out.Index))
	for _, w := range writes {
		a.x.Set(store.RowKey(nil, w.Table, ts.Slot, w.Key), w.Value)
	}
	if len(writes) > 0 {
		a.bump(ts, BumpEntities|BumpRevocation)
	}
	return DisputeResult{Void: true, Index: out.Index}, nil
}

// AnyVoid says whether one of the leaves [from, to) is void.
func (s *Snapshot) AnyVoid(slot uint32, from, to uint64) (any bool, err error) {
	defer store.Recover(&err)
	s.rows.Scan(store.RowKey(nil, store.TableDisputes, slot, nil), store.IndexKey(nil, store.TableDisputes, slot, from), false, func(key, _ []byte) bool {
		any = binary.BigEndian.Uint64(key[store.RowPrefix:]) < to
		return false
	})
	return any, err
}

// Voided says whether a leaf is void, and which leaf says so.
func (s *Snapshot) Voided(slot uint32, index uint64) (by uint64, ok bool, err error) {
	b, ok, err := s.rows.Row(store.IndexKey(nil, store.TableDisputes, slot, index))
	if err != nil || !ok {
		return 0, false, err
	}
	if len(b) != 9 || b[0] != rowVersion {
		return 0, false, store.Corrupt("dispute of leaf %d of slot %d", index, slot)
	}
	return binary.BigEndian.Uint64(b[1:]), true, nil
}
