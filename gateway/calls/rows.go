package calls

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The tables of model calls.
const (
	TableCall     ledger.Table = 0x88 // call ID → Call
	TableDisabled ledger.Table = 0x89 // see disabledKey and estimatesKey → ID of the call that overran
	TableCount    ledger.Table = 0x8a // agent ‖ slot → key ‖ tokens
)

// Call is a model call that is reserved and not settled.
type Call struct {
	// Reservation has the cost and bounds that are still held, which a settlement can lower.
	Reservation kind.CallReserveBody `cbor:"1,keyasint"`
	Agent       nhi.ID               `cbor:"2,keyasint"`
	Link        nhi.LinkID           `cbor:"3,keyasint,omitzero"`
	Account     nhi.ID               `cbor:"4,keyasint"`
	Token       nhi.Digest           `cbor:"5,keyasint"`
	Gateway     nhi.ID               `cbor:"6,keyasint"`
	Reserved    int64                `cbor:"7,keyasint"` // commit time
	Hold        meter.Hold           `cbor:"8,keyasint,omitempty"`
	Unresolved  bool                 `cbor:"9,keyasint,omitempty"` // as reported by the gateway
	Reason      string               `cbor:"10,keyasint,omitempty"`
	RequestID   string               `cbor:"11,keyasint,omitempty"`

	// The following fields require level.CallLeases.

	Renewed  int64             `cbor:"12,keyasint,omitempty"` // commit time of the last progress event
	Reported map[string]uint64 `cbor:"13,keyasint,omitempty"` // the provider's usage so far
	// HoldCost and HoldBounds are what a settlement can shrink the hold to if the gateway dies.
	HoldCost   uint64            `cbor:"14,keyasint,omitempty"`
	HoldBounds map[string]uint64 `cbor:"15,keyasint,omitempty"`
}

// Deadline is the time after which the call counts as unresolved.
func (c *Call) Deadline() int64 { return max(c.Reserved, c.Renewed) + c.Reservation.Timeout }

func callKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func (c *Call) write(id uint64) ledger.Write {
	return ledger.Write{Table: TableCall, Key: callKey(id), Value: canon.MustMarshal(c)}
}

func readCall(key, value []byte) *Call {
	c := new(Call)
	if len(key) != 8 || canon.Unmarshal(value, c) != nil {
		panic(&rows.CorruptError{Table: TableCall, Key: bytes.Clone(key)})
	}
	return c
}

// LookupCall returns an open call.
func LookupCall(v ledger.View, id uint64) (*Call, bool) {
	key := callKey(id)
	value, ok := v.Get(TableCall, key)
	if !ok {
		return nil, false
	}
	return readCall(key, value), true
}

// EachCall calls fn for the open calls from an ID on, until it returns false.
func EachCall(v ledger.View, from uint64, fn func(id uint64, c *Call) (more bool)) {
	v.Scan(TableCall, nil, callKey(from), false, func(key, value []byte) bool {
		c := readCall(key, value)
		return fn(binary.BigEndian.Uint64(key), c)
	})
}

// Disabled reports whether an overrun has disabled the model on the reservation's deployment.
func Disabled(v ledger.View, b *kind.CallReserveBody) bool {
	_, disabled := v.Get(TableDisabled, disabledKey(b))
	return disabled
}

// disabledKey identifies one model of one revision of a deployment.
func disabledKey(b *kind.CallReserveBody) []byte {
	sum := sha256.Sum256([]byte(string(b.Revision[:]) + b.Deployment + "\x00" + b.Model))
	return sum[:]
}

// estimatesKey identifies the estimated calls of one agent to one revision of a deployment.
func estimatesKey(agent nhi.ID, b *kind.CallReserveBody) []byte {
	sum := sha256.Sum256([]byte(string(b.Revision[:]) + b.Deployment))
	return append(agent[:], sum[:]...)
}
