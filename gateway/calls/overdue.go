package calls

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi/canon"
)

// The keys in a row that decide whether its call is overdue.
const (
	keyReservation, keyReserved, keyUnresolved, keyRenewed = 1, 7, 9, 12

	keyTimeout = 13 // in the reservation
)

// Overdue returns the IDs of the first open calls that a gateway has reported as unresolved, or whose
// [Call.Deadline] has passed. Every active session has an open call or a spare, so this decodes none.
func Overdue(v ledger.View, now int64, limit int) (ids []uint64) {
	v.Scan(TableCall, nil, nil, false, func(key, value []byte) bool {
		var c Call
		if r := canon.NewReader(value); len(key) != 8 || c.readDeadline(&r) != nil {
			panic(&rows.CorruptError{Table: TableCall, Key: bytes.Clone(key)})
		}
		if c.Unresolved || now >= c.Deadline() {
			ids = append(ids, binary.BigEndian.Uint64(key))
		}
		return len(ids) < limit
	})
	return ids
}

// readDeadline reads only Unresolved and the fields of Deadline.
func (c *Call) readDeadline(r *canon.Reader) error {
	return eachKey(r, func(key uint64) (err error) {
		switch key {
		case keyReservation:
			return eachKey(r, func(key uint64) (err error) {
				if key != keyTimeout {
					return errSkip
				}
				c.Reservation.Timeout, err = r.Int()
				return err
			})
		case keyReserved:
			c.Reserved, err = r.Int()
		case keyUnresolved:
			c.Unresolved, err = r.Bool()
		case keyRenewed:
			c.Renewed, err = r.Int()
		default:
			return errSkip
		}
		return err
	})
}

var errSkip = errors.New("skip the value")

// eachKey reads a map. For each key, read either reads the value or returns errSkip.
func eachKey(r *canon.Reader, read func(key uint64) error) error {
	pairs, err := r.Map()
	for ; pairs > 0 && err == nil; pairs-- {
		var key uint64
		if key, err = r.Uint(); err != nil {
			break
		}
		if err = read(key); errors.Is(err, errSkip) {
			_, err = r.Item(canon.Limits{})
		}
	}
	return err
}
