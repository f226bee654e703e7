// Package rows reads and writes the CBOR rows of a handler's tables.
package rows

import (
	"bytes"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/canon"
)

// CorruptError is the panic of a row that cannot be read. The store is damaged or was written by another
// program, so the ledger stops the node.
type CorruptError struct {
	Table ledger.Table
	Key   []byte
	Err   error // may be nil
}

func (e *CorruptError) Error() string {
	text := fmt.Sprintf("row %x of table %#02x is corrupt", e.Key, byte(e.Table))
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Get reads and decodes a row. It returns nil and false if there is none.
func Get[T any](v ledger.View, t ledger.Table, key []byte) (*T, bool) {
	value, ok := v.Get(t, key)
	if !ok {
		return nil, false
	}
	return Decode[T](t, key, value), true
}

// Value is like Get, but returns the zero value if there is no row.
func Value[T any](v ledger.View, t ledger.Table, key []byte) (zero T, ok bool) {
	if row, ok := Get[T](v, t, key); ok {
		return *row, true
	}
	return zero, false
}

// Decode decodes a row, or panics with a *CorruptError.
func Decode[T any](t ledger.Table, key, value []byte) *T {
	row := new(T)
	if err := canon.Unmarshal(value, row); err != nil {
		panic(&CorruptError{t, bytes.Clone(key), err})
	}
	return row
}

// Put returns the write that stores a row.
func Put[T any](t ledger.Table, key []byte, row *T) ledger.Write {
	return ledger.Write{Table: t, Key: key, Value: canon.MustMarshal(row)}
}
