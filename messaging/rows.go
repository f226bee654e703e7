package messaging

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const (
	tableKeys      ledger.Table = 0x78 // agent → Keys
	tablePrekeys   ledger.Table = 0x79 // agent → []PrekeyBatch
	tableSessions  ledger.Table = 0x7a // index → session
	tableMailboxes ledger.Table = 0x7b // recipient → Mailbox
	tableSenders   ledger.Table = 0x7c // recipient, sender → senderTotals
	tablePending   ledger.Table = 0x7d // recipient, index → Pending
	tableEnded     ledger.Table = 0x7e // recipient, index → ended
)

// Keys is an agent's directory entry.
type Keys struct {
	Index          uint64     `cbor:"1,keyasint"`
	Generation     uint64     `cbor:"2,keyasint"`
	Digest         nhi.Digest `cbor:"3,keyasint"` // SHA-256 of the body
	Identity       [32]byte   `cbor:"4,keyasint"`
	Since          uint64     `cbor:"5,keyasint"` // index that introduced Identity; older sessions have ended
	RequireOneTime bool       `cbor:"6,keyasint,omitzero"`
}

// PrekeyBatch is an event that has unclaimed one-time prekeys. The keys stay in its payload.
type PrekeyBatch struct {
	Index   uint64     `cbor:"1,keyasint"`
	Digest  nhi.Digest `cbor:"2,keyasint"` // SHA-256 of the body
	Count   uint32     `cbor:"3,keyasint"`
	Claimed uint32     `cbor:"4,keyasint"`
}

// session stays until it expires, even if it is closed, so that closing does not lift MaxUnanswered.
type session struct {
	Initiator nhi.ID      `cbor:"1,keyasint"`
	Responder nhi.ID      `cbor:"2,keyasint"`
	Opened    kind.Opened `cbor:"3,keyasint"`
	Sent      uint32      `cbor:"4,keyasint"` // the initiator's last sequence number
	Replied   uint32      `cbor:"5,keyasint"` // the responder's
	Answered  bool        `cbor:"6,keyasint,omitzero"`
	Closed    bool        `cbor:"7,keyasint,omitzero"`
}

// Mailbox holds the totals of a recipient's pending messages.
type Mailbox struct {
	Count uint64 `cbor:"1,keyasint"`
	Bytes uint64 `cbor:"2,keyasint"`
	// Floor is at most the index of the oldest message. Scans start there to skip deleted rows.
	Floor uint64 `cbor:"3,keyasint"`
}

// senderTotals is one sender's share of a mailbox.
type senderTotals struct {
	Count      uint64 `cbor:"1,keyasint"`
	Bytes      uint64 `cbor:"2,keyasint"`
	Unanswered uint64 `cbor:"3,keyasint"` // sessions
}

// Pending is a message in a mailbox.
type Pending struct {
	From    nhi.ID     `cbor:"1,keyasint"`
	Link    nhi.LinkID `cbor:"2,keyasint"`
	Key     nhi.KeyID  `cbor:"3,keyasint"`
	Session uint64     `cbor:"4,keyasint"`
	Size    uint32     `cbor:"5,keyasint"`
	Time    int64      `cbor:"6,keyasint"`
	Expires int64      `cbor:"7,keyasint"`
}

// ended replaces a Pending row until the message's leaf is pruned.
type ended struct {
	State kind.State `cbor:"1,keyasint"`
	By    uint64     `cbor:"2,keyasint"`
}

func sessionKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func senderKey(to, from nhi.ID) []byte { return append(to[:], from[:]...) }

func messageKey(to nhi.ID, index uint64) []byte { return binary.BigEndian.AppendUint64(to[:], index) }

func parseMessageKey(key []byte) (to nhi.ID, index uint64) {
	return nhi.ID(key[:len(to)]), binary.BigEndian.Uint64(key[len(to):])
}

// txn collects a decision. Its Get sees the writes so far; its Scan does not.
type txn struct {
	ledger.View
	ledger.Decision
	written map[rowID]int // position in Writes; never ranged over
}

type rowID struct {
	table ledger.Table
	key   string
}

func (t *txn) Get(table ledger.Table, key []byte) ([]byte, bool) {
	if i, ok := t.written[rowID{table, string(key)}]; ok {
		return t.Writes[i].Value, !t.Writes[i].Delete
	}
	return t.View.Get(table, key)
}

func (t *txn) write(w ledger.Write) {
	id := rowID{w.Table, string(w.Key)}
	if i, ok := t.written[id]; ok {
		t.Writes[i] = w
		return
	}
	if t.written == nil {
		t.written = make(map[rowID]int)
	}
	t.written[id] = len(t.Writes)
	t.Writes = append(t.Writes, w)
}

func (t *txn) put(table ledger.Table, key []byte, row any) {
	t.write(ledger.Write{Table: table, Key: key, Value: canon.MustMarshal(row)})
}

func (t *txn) delete(table ledger.Table, key []byte) {
	t.write(ledger.Write{Table: table, Key: key, Delete: true})
}

// putUnless deletes the row if it is empty, and otherwise stores it.
func (t *txn) putUnless(empty bool, table ledger.Table, key []byte, row any) {
	if empty {
		t.delete(table, key)
	} else {
		t.put(table, key, row)
	}
}
