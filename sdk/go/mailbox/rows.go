package mailbox

import (
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
)

// Buckets of the store. Times in rows are Unix nanoseconds of the ledger's clock, unless noted.
const (
	bucketMeta        = "meta"        // keyHeader, keyIdentity, keyOutbox
	bucketPrekeys     = "prekeys"     // digest of the event's body → []oneTimePrekey
	bucketPeers       = "peers"       // agent → peer
	bucketSessions    = "sessions"    // index → session
	bucketInbox       = "inbox"       // message ID → inboxEntry
	bucketRecords     = "records"     // message ID → record
	bucketIdempotency = "idempotency" // SHA-256 of the key → message ID
)

var keyHeader, keyIdentity, keyOutbox = []byte("header"), []byte("identity"), []byte("outbox")

// identity holds the agent's own long-term keys.
type identity struct {
	Secret         ratchet.Secret `cbor:"1,keyasint"`
	Signed         []signedPrekey `cbor:"2,keyasint,omitempty"`
	RequireOneTime bool           `cbor:"3,keyasint"`
	Replaces       nhi.Digest     `cbor:"4,keyasint"` // directory entry that a reset may overwrite
}

// signedPrekey keeps its messaging key, so that queued messages still decrypt after a reset.
type signedPrekey struct {
	Generation     uint64               `cbor:"1,keyasint"`
	Identity       ratchet.Secret       `cbor:"2,keyasint"`
	Secret         ratchet.PrekeySecret `cbor:"3,keyasint"`
	RequireOneTime bool                 `cbor:"4,keyasint"`
	Digest         nhi.Digest           `cbor:"5,keyasint"` // of the event's body
	Created        int64                `cbor:"6,keyasint"` // local clock
	Retired        int64                `cbor:"7,keyasint"` // when it was first seen replaced, or 0
	Index          uint64               `cbor:"8,keyasint"` // of the event, once the directory has shown it
}

type oneTimePrekey struct {
	Secret  *ratchet.PrekeySecret `cbor:"1,keyasint,omitempty"` // nil once it is used or deleted
	Retired int64                 `cbor:"2,keyasint"`           // when it was first seen claimed, or 0
}

// peer holds another agent's pinned keys.
type peer struct {
	Identity   [32]byte  `cbor:"1,keyasint"`
	Signer     nhi.KeyID `cbor:"2,keyasint"` // the key that first signed Identity
	Generation uint64    `cbor:"3,keyasint"`
	Accepted   string    `cbor:"4,keyasint,omitempty"` // fingerprint given to AcceptKeys
	Session    uint64    `cbor:"5,keyasint"`           // for sending, or 0
	// Opening is an Open event whose session is not stored yet. A retry claims no second prekey.
	Opening *nhi.Envelope `cbor:"6,keyasint,omitempty"`
}

type session struct {
	Peer nhi.ID `cbor:"1,keyasint"`
	// Ratchet is nil after the session has drained. A responder keeps the row while it has the signed
	// prekey, to reject a replay of the first message.
	Ratchet   *ratchet.Session `cbor:"2,keyasint,omitempty"`
	Opened    kind.Opened      `cbor:"3,keyasint"`
	Responder bool             `cbor:"4,keyasint"`
	Sent      uint32           `cbor:"5,keyasint"` // last sequence numbers
	Received  uint32           `cbor:"6,keyasint"`
	SendUntil int64            `cbor:"7,keyasint"` // local clock
}

// outbox is the one batch of messages whose outcome is not stored yet.
type outbox struct {
	Envelope nhi.Envelope     `cbor:"1,keyasint"`
	Addenda  [][]nhi.Addendum `cbor:"2,keyasint"`
	Records  []record         `cbor:"3,keyasint"`
}

// record describes a sent or received message, without its content.
type record struct {
	Peer        nhi.ID         `cbor:"1,keyasint"`
	Outgoing    bool           `cbor:"2,keyasint"`
	Event       nhi.Digest     `cbor:"3,keyasint"` // payload digest
	Opening     kind.Plaintext `cbor:"4,keyasint"` // opens the commitment, with the content
	Commitment  nhi.Digest     `cbor:"5,keyasint"`
	Time        int64          `cbor:"6,keyasint"`
	Session     uint64         `cbor:"7,keyasint"`
	Size        uint32         `cbor:"8,keyasint"`
	LastResort  bool           `cbor:"9,keyasint,omitzero"`
	Idempotency nhi.Digest     `cbor:"10,keyasint,omitzero"`
	Stored      int64          `cbor:"11,keyasint"`          // local clock
	Unreadable  bool           `cbor:"12,keyasint,omitzero"` // only Event and Stored are set
}

// inboxEntry is a message that the application has not acknowledged.
type inboxEntry struct {
	From        nhi.ID     `cbor:"1,keyasint"`
	Link        nhi.LinkID `cbor:"2,keyasint"`
	Time        int64      `cbor:"3,keyasint"`
	ContentType string     `cbor:"4,keyasint,omitempty"`
	ReplyTo     uint64     `cbor:"5,keyasint,omitzero"`
	Content     []byte     `cbor:"6,keyasint,omitempty"`
	LastResort  bool       `cbor:"7,keyasint,omitzero"`
	Problem     Reason     `cbor:"8,keyasint,omitempty"`
	Fingerprint string     `cbor:"9,keyasint,omitempty"` // with ErrKeyChanged or ErrStaleKeys
	Event       nhi.Digest `cbor:"10,keyasint"`          // payload digest
}
