package outbox

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
)

// The outbox's tables. Values are canonical CBOR.
const (
	TableChannel  ledger.Table = 0x70 // name → Channel
	TableMessage  ledger.Table = 0x71 // channel ‖ 0 ‖ Ref → Message
	TableStatus   ledger.Table = 0x72 // channel → Status; outlives a removed channel while it has a backlog
	TableReceipts ledger.Table = 0x73 // SHA-256(channel)[:16] ‖ subject → receiptsRow
	TableCallback ledger.Table = 0x74 // digest → nothing
)

// Tables returns the tables that the outbox writes.
func Tables() []ledger.Table {
	return []ledger.Table{TableChannel, TableMessage, TableStatus, TableReceipts, TableCallback}
}

// Channel is a tenant's destination for messages.
type Channel struct {
	Name   string     `cbor:"1,keyasint"`
	Type   string     `cbor:"2,keyasint"`
	Config nhi.Digest `cbor:"3,keyasint"` // addendum of the event at Index
	Index  uint64     `cbor:"4,keyasint"`
	// ConnectionError is why the leader has not received callbacks since ConnectionFailed.
	ConnectionError  string `cbor:"5,keyasint,omitempty"`
	ConnectionFailed int64  `cbor:"6,keyasint,omitzero"`
}

// Status is a channel's delivery status. Times are in nanoseconds.
type Status struct {
	Backlog      uint64 `cbor:"1,keyasint,omitzero"`
	Dropped      uint64 `cbor:"2,keyasint,omitzero"` // messages given up on this channel
	LastDelivery int64  `cbor:"3,keyasint,omitzero"`
	LastFailure  int64  `cbor:"4,keyasint,omitzero"`
	LastError    string `cbor:"5,keyasint,omitempty"`
	Test         uint64 `cbor:"6,keyasint,omitzero"` // index of the last finished channel.test
	TestError    string `cbor:"7,keyasint,omitempty"`
	// LimitedUntil is when the provider's last rate limit ends or ended.
	LimitedUntil int64 `cbor:"8,keyasint,omitzero"`
	// Disabled is when the endpoint reported that it is gone. While it is set, only tests are sent.
	Disabled int64 `cbor:"9,keyasint,omitzero"`
}

// Message is a queued notification.
type Message struct {
	Topic string `cbor:"1,keyasint"`
	// Subject is the index of the event that the message is about. Its messages share receipts.
	Subject uint64   `cbor:"2,keyasint,omitzero"`
	Data    []byte   `cbor:"3,keyasint,omitempty"` // for the sender; no personal data
	To      []nhi.ID `cbor:"4,keyasint,omitempty"`
	Until   int64    `cbor:"5,keyasint"`          // ns: dropped afterwards; 0 means in 24 hours
	Last    bool     `cbor:"6,keyasint,omitzero"` // the subject's receipts are deleted after it
	// Required reports the message to Config.Undeliverable if it reaches nobody.
	Required bool `cbor:"7,keyasint,omitzero"`

	// The outbox sets the remaining fields.

	ID       [16]byte `cbor:"10,keyasint"` // the same on every attempt
	Created  int64    `cbor:"11,keyasint"`
	Route    []string `cbor:"12,keyasint"`           // the channels to try, in order
	Rounds   uint32   `cbor:"13,keyasint,omitzero"`  // how often the whole route has failed
	Reached  []nhi.ID `cbor:"14,keyasint,omitempty"` // by earlier attempts
	Take     uint64   `cbor:"15,keyasint,omitzero"`  // index of the take that has no result yet
	TakeTime int64    `cbor:"16,keyasint,omitzero"`

	FailingSince int64 `cbor:"17,keyasint,omitzero"` // start of the patience
	Diverted     int64 `cbor:"18,keyasint,omitzero"` // when it last left a rate-limited channel
	Limited      bool  `cbor:"19,keyasint,omitzero"` // it has left one in the current round

	Former *Channel `cbor:"20,keyasint,omitempty"` // see QueueFormer
}

// Ref is a message's position in a channel's queue: its due time (8 bytes), then its ID.
type Ref [24]byte

func newRef(due int64, id [16]byte) (r Ref) {
	binary.BigEndian.PutUint64(r[:], uint64(due))
	copy(r[8:], id[:])
	return r
}

func (r Ref) due() int64 { return int64(binary.BigEndian.Uint64(r[:])) }

type receiptsRow struct {
	Receipts []string `cbor:"1,keyasint"`
	Expires  int64    `cbor:"2,keyasint"`
}

func queuePrefix(channel string) []byte { return append([]byte(channel), 0) }

func messageKey(channel string, r Ref) []byte { return append(queuePrefix(channel), r[:]...) }

// GetChannel returns a channel by name.
func GetChannel(v ledger.View, name string) (Channel, bool) {
	return rows.Value[Channel](v, TableChannel, []byte(name))
}

// Channels returns all channels, sorted by name.
func Channels(v ledger.View) (channels []Channel) {
	v.Scan(TableChannel, nil, nil, false, func(_, value []byte) bool {
		channels = append(channels, *rows.Decode[Channel](TableChannel, nil, value))
		return true
	})
	return channels
}

// GetStatus returns a channel's delivery status.
func GetStatus(v ledger.View, channel string) Status {
	status, _ := rows.Value[Status](v, TableStatus, []byte(channel))
	return status
}

// SeenCallback reports whether an outbox.callback has recently recorded the digest.
func SeenCallback(v ledger.View, digest nhi.Digest) bool {
	_, ok := v.Get(TableCallback, digest[:])
	return ok
}
