package oversight

import (
	"bytes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
)

// forgetPruned deletes the rows of a request that needed no second person, when retention prunes its
// leaf. Other requests keep theirs, and with them their idempotency keys.
func forgetPruned(v ledger.View, leaf *verify.Leaf) []ledger.Write {
	r, ok := load(v, leaf.Index)
	if !ok {
		return nil
	}
	leftToOwner := v.Active() >= level.OwnerCallPrune && !r.Owner.IsZero() && isCodingAction(r.Action.Operation)
	if r.status.Allowed == nil && !leftToOwner {
		return nil
	}
	writes := append([]ledger.Write{deletion(TableStatus, requestKey(r.id))}, r.forgetKeys(v)...)
	if leftToOwner {
		writes = append(writes, r.forgetDecision(v)...)
	}
	return writes
}

// forgetFinished lets the leaf of a coding client's allowed call leave the nodes, and deletes the
// rows that find it by its keys. A client repeats such a key only within seconds. Any other caller
// can repeat its key at any time, and the action must not run twice.
func forgetFinished(v ledger.View, leaf *verify.Leaf) ([]ledger.Write, bool) {
	if c := loadCompact(v, leaf.Index); c == nil || !c.Hooked {
		return nil, false
	}
	r, ok := load(v, leaf.Index)
	if !ok {
		return nil, false
	}
	return r.forgetKeys(v), true
}

// forgetEvicted deletes the compact rows of [from, to), once retention has removed those leaves.
func forgetEvicted(v ledger.View, from, to uint64) (writes []ledger.Write) {
	v.Scan(TableStatus, nil, requestKey(from), false, func(key, value []byte) bool {
		id := keyIndex(key)
		if id < to && isCompact(value) {
			writes = append(writes, deletion(TableStatus, requestKey(id)))
		}
		return id < to
	})
	return writes
}

// forgetKeys deletes a request's rows in TableByKey.
func (r *request) forgetKeys(v ledger.View) (writes []ledger.Write) {
	for _, row := range append(r.keyRows(r.id), r.callRows()...) {
		// A later action may have replaced the row of the call or the conversation.
		if value, _ := v.Get(row.Table, row.Key); bytes.Equal(value, row.Value) {
			writes = append(writes, deletion(row.Table, row.Key))
		}
	}
	return writes
}

// forgetDecision deletes the rows that a request has because somebody was asked about it.
func (r *request) forgetDecision(v ledger.View) []ledger.Write {
	writes := []ledger.Write{
		deletion(TableRequest, requestKey(r.id)),
		deletion(TableByState, stateKey(r.status.State, r.id)),
		deletion(TableByAgent, agentKey(r.Agent, r.id)),
	}
	for _, human := range r.queues() {
		writes = append(writes, deletion(TableByHuman, humanKey(human, phasePast, r.id)))
	}
	for _, table := range []ledger.Table{TableVote, TableComment} {
		v.Scan(table, requestKey(r.id), nil, false, func(key, _ []byte) bool {
			writes = append(writes, deletion(table, bytes.Clone(key)))
			return true
		})
	}
	return writes
}

func deletion(table ledger.Table, key []byte) ledger.Write {
	return ledger.Write{Table: table, Key: key, Delete: true}
}
