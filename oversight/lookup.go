package oversight

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// TableByKey finds requests by what their agent called them. Its keys are the agent, followed by:
//
//	SHA-256(idempotency key ‖ action digest)                                → request with plain parameters
//	SHA-256("series\0" ‖ key of slot 0 ‖ digest without arguments) ‖ slot   → erasable request, or nothing
//	SHA-256("call\0" ‖ call digest)                                         → request
//	SHA-256("conversation\0" ‖ conversation digest)                         → last claim
func lookupKey(agent nhi.ID, label string, digests ...nhi.Digest) []byte {
	text := []byte(label)
	for _, d := range digests {
		text = append(text, d[:]...)
	}
	sum := sha256.Sum256(text)
	return slices.Concat(agent[:], sum[:])
}

func idempotencyKey(agent nhi.ID, key, action nhi.Digest) []byte {
	return lookupKey(agent, "", key, action)
}

func seriesKey(key nhi.Digest, a kind.Action) []byte {
	return lookupKey(a.Agent, "series\x00", kind.SlotKey(key, 0), digestWithoutArguments(a))
}

func slotKey(key nhi.Digest, a kind.Action, slot uint32) []byte {
	return binary.BigEndian.AppendUint32(seriesKey(key, a), slot)
}

// slotOf returns the slot at the end of a kind.SlotKey or a slotKey.
func slotOf(key []byte) uint32 { return binary.BigEndian.Uint32(key[len(key)-4:]) }

func callKey(agent nhi.ID, call nhi.Digest) []byte { return lookupKey(agent, "call\x00", call) }

func conversationKey(agent nhi.ID, conversation nhi.Digest) []byte {
	return lookupKey(agent, "conversation\x00", conversation)
}

func digestWithoutArguments(a kind.Action) nhi.Digest {
	a.Parameters, a.Arguments = []byte("{}"), nhi.Digest{}
	return a.Digest()
}

func lookUp(v ledger.View, key []byte) (index uint64, ok bool) {
	value, _ := v.Get(TableByKey, key)
	if len(value) == 0 {
		return 0, false
	}
	return keyIndex(value), true
}

// FindRequest returns the request that an agent opened with an idempotency key for an action with
// plain parameters. For erasable actions, see [Series].
func FindRequest(v ledger.View, agent nhi.ID, key, action nhi.Digest) (request uint64, ok bool) {
	if key == (nhi.Digest{}) {
		return 0, false
	}
	return lookUp(v, idempotencyKey(agent, key, action))
}

// Series returns the erasable requests that have an idempotency key and differ from an action at most
// in their arguments, oldest first. Their digests are salted, so the caller must compare the stored
// arguments. If none is equal, it requests the action with kind.SlotKey(key, next). Apply grants
// each slot once.
func Series(v ledger.View, key nhi.Digest, a *kind.Action) (erasable []uint64, next uint32) {
	v.Scan(TableByKey, seriesKey(key, *a), nil, false, func(key, value []byte) bool {
		if next = slotOf(key) + 1; len(value) > 0 {
			erasable = append(erasable, keyIndex(value))
		}
		return true
	})
	return erasable, next
}

// FindByCall returns the request that an agent last claimed or recorded for a tool call, whose ID
// is given as its kind.CallDigest.
func FindByCall(v ledger.View, agent nhi.ID, call nhi.Digest) (request uint64, ok bool) {
	return lookUp(v, callKey(agent, call))
}

// LastInConversation returns the log index of an agent's last claim or allowed action in a
// conversation, whose ID is given as its kind.CallDigest.
func LastInConversation(v ledger.View, agent nhi.ID, conversation nhi.Digest) (claimIndex uint64, ok bool) {
	return lookUp(v, conversationKey(agent, conversation))
}

// checkDuplicate refuses a request whose idempotency key already has its action or its slot.
func checkDuplicate(v ledger.View, b *kind.RequestBody) *ledger.Decision {
	if b.Key == (nhi.Digest{}) {
		return nil
	}
	key, hint := idempotencyKey(b.Action.Agent, b.Key, b.Action.Digest()), "a request with this key and action exists"
	if b.Action.Erasable() {
		key, hint = slotKey(b.Key, b.Action, slotOf(b.Key[:])), "a request with this key and slot exists"
	}
	if _, taken := v.Get(TableByKey, key); !taken {
		return nil
	}
	first, _ := lookUp(v, key)
	return new(refuse(verify.OutcomeExists, kind.Refusal{Reason: kind.ReasonDuplicate, Index: first, Hint: hint}))
}

// bindKey stores a new request's idempotency key and slot, and returns the rows that find it by them.
// A plain request also takes a slot, so that an erasable repeat cannot overlook it.
func (r *requestRow) bindKey(v ledger.View, b *kind.RequestBody, id uint64) []ledger.Write {
	switch {
	case b.Key == nhi.Digest{}:
		return nil
	case v.Active() < level.ToolControl:
		return []ledger.Write{{Table: TableByKey, Key: idempotencyKey(r.Agent, b.Key, r.Digest), Value: requestKey(id)}}
	}
	r.IdempotencyKey = b.Key
	if r.Action.Erasable() {
		r.Slot = slotOf(b.Key[:])
	} else {
		v.Scan(TableByKey, seriesKey(b.Key, r.Action), nil, true, func(key, _ []byte) bool {
			r.Slot = slotOf(key) + 1
			return false
		})
	}
	return r.keyRows(id)
}

func (r *requestRow) keyRows(id uint64) []ledger.Write {
	if r.IdempotencyKey == (nhi.Digest{}) {
		return nil
	}
	slot := ledger.Write{Table: TableByKey, Key: slotKey(r.IdempotencyKey, r.Action, r.Slot)}
	if r.Action.Erasable() {
		slot.Value = requestKey(id)
		return []ledger.Write{slot}
	}
	return []ledger.Write{slot, {Table: TableByKey, Key: idempotencyKey(r.Agent, r.IdempotencyKey, r.Digest), Value: requestKey(id)}}
}

// call prefers the claim's ID, because a model's repeat of a pending call has a new one.
func (r *request) call() nhi.Digest { return cmp.Or(r.status.Call, r.Call) }

func (r *request) conversation() nhi.Digest { return cmp.Or(r.status.Conversation, r.Conversation) }

// callRows returns the rows that find a claimed request by its tool call and conversation.
func (r *request) callRows() (rows []ledger.Write) {
	if call := r.call(); call != (nhi.Digest{}) {
		rows = append(rows, ledger.Write{Table: TableByKey, Key: callKey(r.Agent, call), Value: requestKey(r.id)})
	}
	if conversation := r.conversation(); conversation != (nhi.Digest{}) {
		rows = append(rows, ledger.Write{Table: TableByKey, Key: conversationKey(r.Agent, conversation), Value: requestKey(r.status.Claim)})
	}
	return rows
}
