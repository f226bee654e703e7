package ledger

import (
	"context"
	"encoding/binary"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// PutMinSuite sets the least suite of a class from the system log's first leaf on, which the lockout guard would refuse.
func (l *Log) PutMinSuite(class registry.ObjectClass, suite nhi.Suite) error {
	key := binary.BigEndian.AppendUint64([]byte{byte(class)}, 0)
	row := canon.MustMarshal(map[uint64]uint64{1: uint64(suite), 2: 0})
	return l.writeRows(func(x *store.Txn) { x.Blind(store.RowKey(nil, registry.TableMinSuite, SystemSlot, key), row) })
}

// CompactAll moves every row down to the lowest level.
func (l *Log) CompactAll(ctx context.Context) error {
	if err := l.Sync(); err != nil {
		return err
	}
	return dbOf(l).Compact(ctx, []byte{0}, []byte{0xff}, false)
}

// Rows returns every row of the state store but where the Raft log stands, for comparing two stores key by key.
func (l *Log) Rows() (map[string]string, error) {
	it, err := dbOf(l).NewIter(nil)
	if err != nil {
		return nil, err
	}
	out := make(map[string]string)
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		out[string(it.Key())] = string(v)
	}
	return out, it.Close()
}

// CountRows returns the number of rows of a table.
func (l *Log) CountRows(t Table) (int, error) {
	rows, err := l.Rows()
	n := 0
	for k := range rows {
		if Table(k[0]) == t {
			n++
		}
	}
	return n, err
}

// CountSlot is CountRows of one slot.
func (l *Log) CountSlot(t Table, slot uint32) (int, error) {
	rows, err := l.Rows()
	n := 0
	for k := range rows {
		if Table(k[0]) == t && binary.BigEndian.Uint32([]byte(k[1:5])) == slot {
			n++
		}
	}
	return n, err
}

// Tables that tests count.
const (
	TableLeaves   = store.TableLeaves
	TableRequests = store.TableRequests
	TableTimers   = store.TableTimers
	TablePayloads = store.TablePayloads
	TableSigs     = store.TableSigs
	TableCites    = store.TableCites
	TableKeyring  = store.TableKeyring
	TableAddenda  = store.TableAddenda
	TablePostings = store.TablePostings
)

// ParseCursor is what List does with a page cursor.
func ParseCursor(s string, newest bool) (uint64, error) { return parseCursor(s, newest) }

// EncodeCursor is the inverse of ParseCursor.
func EncodeCursor(newest bool, index uint64) string { return encodeCursor(newest, index) }

// WithSteps returns the query with another bound than MaxPageSteps.
func (q Query) WithSteps(n int) Query {
	q.steps = n
	return q
}

// Steps returns how often a page has looked into a list.
func (p *Page) Steps() int { return p.steps }

// PutRow changes a row as nothing else does: at a leaf's index, of a log, in one of the ledger's own tables. A nil change deletes it.
func (l *Log) PutRow(t Table, slot uint32, key []byte, change func([]byte) []byte) error {
	raw := store.RowKey(nil, byte(t), slot, key)
	if change == nil {
		return l.writeRows(func(x *store.Txn) { x.BlindDel(raw) })
	}
	old, closer, err := dbOf(l).Get(raw)
	if err != nil {
		return err
	}
	b := change(append([]byte(nil), old...))
	if err := closer.Close(); err != nil {
		return err
	}
	return l.writeRows(func(x *store.Txn) { x.Blind(raw, b) })
}

func (l *Log) writeRows(write func(*store.Txn)) error {
	x := store.NewTxn(dbOf(l), l.rowCache, l.failure)
	defer x.Close()
	write(x)
	return x.Commit()
}
