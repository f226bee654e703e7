// Package rows reads and writes the CBOR rows of the billing tables. See package versions for rows
// that keep their history.
package rows

import (
	"bytes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi/canon"
)

// Get reads and decodes a row. It returns nil and false if there is none.
func Get[T any](v ledger.View, t ledger.Table, key []byte) (*T, bool) {
	value, ok := v.Get(t, key)
	if !ok {
		return nil, false
	}
	return Decode[T](t, key, value), true
}

// Decode decodes a row. A corrupt row panics with *meter.CorruptRowError, which stops the node.
func Decode[T any](t ledger.Table, key, value []byte) *T {
	row := new(T)
	if canon.Unmarshal(value, row) != nil {
		panic(&meter.CorruptRowError{Table: t, Key: bytes.Clone(key)})
	}
	return row
}

// Put returns the write that stores a row.
func Put[T any](t ledger.Table, key []byte, row *T) ledger.Write {
	return ledger.Write{Table: t, Key: key, Value: canon.MustMarshal(row)}
}
