package versions

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi/canon"
)

// Latest is the index of whoever asks for what holds now.
const Latest = math.MaxUint64

// Table keeps versions of rows of type T, in canonical CBOR. Its keys are id ‖ 0 ‖ index. The ids of one table are either of one
// length or without zero bytes.
type Table[T any] ledger.Table

// tail is what a key has behind its id.
const tail = 1 + 8

func key(id []byte, index uint64) []byte {
	k := make([]byte, 0, len(id)+tail)
	return binary.BigEndian.AppendUint64(append(append(k, id...), 0), index)
}

// Put returns the write of a version that holds from index on.
func (t Table[T]) Put(id []byte, index uint64, row *T) ledger.Write {
	return ledger.Write{Table: ledger.Table(t), Key: key(id, index), Value: canon.MustMarshal(row)}
}

// At returns the version that held at an index, and the index of its leaf; false if there was none.
func (t Table[T]) At(v ledger.View, id []byte, index uint64) (row *T, since uint64, ok bool) {
	t.Back(v, id, index, func(r *T, i uint64) bool {
		row, since, ok = r, i, true
		return false
	})
	return row, since, ok
}

// Back calls fn with the versions up to an index, the newest first, until it returns false.
func (t Table[T]) Back(v ledger.View, id []byte, index uint64, fn func(row *T, since uint64) (more bool)) {
	k := key(id, index)
	v.Scan(ledger.Table(t), k[:len(id)+1], k, true, func(k, value []byte) bool {
		return fn(t.read(k, value), binary.BigEndian.Uint64(k[len(k)-8:]))
	})
}

// Leaves calls fn with the leaves of an id's versions from an index on, the oldest first, until it returns false.
func (t Table[T]) Leaves(v ledger.View, id []byte, from uint64, fn func(index uint64) (more bool)) {
	k := key(id, from)
	v.Scan(ledger.Table(t), k[:len(id)+1], k, false, func(k, _ []byte) bool { return fn(binary.BigEndian.Uint64(k[len(k)-8:])) })
}

// List calls fn with the latest version of each id, ascending, of those that begin with prefix and lie behind after (nil = from the
// first), until fn returns false. Older versions cost nothing.
func (t Table[T]) List(v ledger.View, prefix, after []byte, fn func(id []byte, since uint64, row *T) (more bool)) {
	var from []byte
	if after != nil {
		from = key(after, Latest)
	}
	for {
		var id []byte
		v.Scan(ledger.Table(t), prefix, from, false, func(k, value []byte) bool {
			if bytes.Equal(k, from) {
				return true // the very last index of the id before
			}
			id = bytes.Clone(k[:max(len(k)-tail, 0)])
			return false
		})
		if id == nil {
			return
		}
		row, since, ok := t.At(v, id, Latest)
		if !ok || !fn(id, since, row) {
			return
		}
		from = key(id, Latest)
	}
}

// Each calls fn with the latest version of every id, ascending. It goes through all versions once, which takes a small part of List's time where ids have
// few. id holds during the call.
func (t Table[T]) Each(v ledger.View, fn func(id []byte, since uint64, row *T)) {
	var k, value []byte // the newest of an id so far
	end := func() {
		if k != nil {
			row := t.read(k, value)
			fn(k[:len(k)-tail], binary.BigEndian.Uint64(k[len(k)-8:]), row)
		}
	}
	v.Scan(ledger.Table(t), nil, nil, false, func(next, row []byte) bool {
		if len(next) < tail || len(next) != len(k) || !bytes.Equal(next[:len(next)-8], k[:len(k)-8]) {
			end()
		}
		k, value = append(k[:0], next...), append(value[:0], row...)
		return true
	})
	end()
}

func (t Table[T]) read(k, value []byte) *T {
	row := new(T)
	if len(k) < tail || canon.Unmarshal(value, row) != nil {
		panic(&rows.CorruptError{Table: ledger.Table(t), Key: bytes.Clone(k)})
	}
	return row
}
