package messaging

import (
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
)

// KeysOf returns an agent's directory entry.
func KeysOf(v ledger.View, agent nhi.ID) (Keys, bool) {
	return rows.Value[Keys](v, tableKeys, agent[:])
}

// PrekeysOf returns an agent's batches of one-time prekeys, oldest first.
func PrekeysOf(v ledger.View, agent nhi.ID) []PrekeyBatch {
	batches, _ := rows.Value[[]PrekeyBatch](v, tablePrekeys, agent[:])
	return batches
}

func publishKeys(t *txn, ev *ledger.Event, b kind.KeysBody, _ ledger.Stamp) ledger.Decision {
	old, exists := KeysOf(t, ev.Agent)
	// Steps of one keep a stolen key from using up the generations.
	if b.Generation != old.Generation+1 {
		return refuse(verify.OutcomeConflict, kind.ReasonKeysReplaced)
	}
	keys := Keys{
		Index: t.NextIndex(), Generation: b.Generation, Digest: sha256.Sum256(ev.Body), Identity: b.Identity,
		Since: old.Since, RequireOneTime: b.RequireOneTime,
	}
	if !exists || b.Identity != old.Identity {
		keys.Since = keys.Index
		t.delete(tablePrekeys, ev.Agent[:])
	}
	t.put(tableKeys, ev.Agent[:], keys)
	return t.Decision
}

func addPrekeys(t *txn, ev *ledger.Event, b kind.PrekeysBody, _ ledger.Stamp) ledger.Decision {
	keys, ok := KeysOf(t, ev.Agent)
	if !ok {
		return refuse(verify.OutcomeNotFound, kind.ReasonNoKeys)
	}
	if b.Identity != keys.Identity {
		return refuse(verify.OutcomeConflict, kind.ReasonKeysReplaced)
	}
	batches := append(PrekeysOf(t, ev.Agent), PrekeyBatch{Index: t.NextIndex(), Digest: sha256.Sum256(ev.Body), Count: uint32(len(b.Keys))})
	var unclaimed uint32
	for _, batch := range batches {
		unclaimed += batch.Count - batch.Claimed
	}
	if unclaimed > kind.MaxPrekeys {
		return refuse(verify.OutcomeLimit, kind.ReasonTooManyPrekeys)
	}
	t.put(tablePrekeys, ev.Agent[:], batches)
	return t.Decision
}

// claimPrekey takes the owner's oldest one-time prekey, if there is one, and records it in opened.
func claimPrekey(t *txn, owner nhi.ID, opened *kind.Opened) {
	batches := PrekeysOf(t, owner)
	if len(batches) == 0 {
		return
	}
	oldest := &batches[0]
	opened.Prekeys, opened.Batch, opened.Position = oldest.Index, oldest.Digest, oldest.Claimed
	if oldest.Claimed++; oldest.Claimed == oldest.Count {
		batches = batches[1:]
	}
	t.putUnless(len(batches) == 0, tablePrekeys, owner[:], batches)
}

// hasUnclaimed keeps a Prekeys event from being pruned.
func hasUnclaimed(v ledger.View, leaf *verify.Leaf, _ []byte) bool {
	return slices.ContainsFunc(PrekeysOf(v, leaf.Agent), func(b PrekeyBatch) bool { return b.Index == leaf.Index })
}
