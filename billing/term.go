package billing

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// BookTerm is the time in which one version of a price book is in force.
type BookTerm struct {
	ID, Currency string
	Hash         nhi.Digest
	From, Until  int64 // ns, half-open; Until is Forever if no version follows
	Stored       bool  // the cluster has the book's text
	Sales        bool  // see IsSalesBook
	NoKind       bool  // nobody has stated its kind, and another book can have the tenant's costs
}

// BooksInForce returns the versions of price books that are in force at some time in [from, to),
// ordered by ID and then by time.
func BooksInForce(v ledger.View, from, to int64) []BookTerm {
	return BooksInForceBefore(v, from, to, versions.Latest)
}

// BooksInForceBefore is BooksInForce without the versions that leaf end or a later one activated.
func BooksInForceBefore(v ledger.View, from, to int64, end uint64) []BookTerm {
	var all []BookTerm
	var values [][]byte
	v.Scan(TableForce, nil, nil, false, func(key, value []byte) bool {
		const tail = 1 + 8 + 8
		if len(key) <= tail {
			panic(&rows.CorruptError{Table: TableForce, Key: append([]byte(nil), key...)})
		}
		if binary.BigEndian.Uint64(key[len(key)-8:]) >= end {
			return true
		}
		t := BookTerm{ID: string(key[:len(key)-tail]), From: int64(binary.BigEndian.Uint64(key[len(key)-16:])), Until: Forever}
		if n := len(all); n > 0 && all[n-1].ID == t.ID {
			all[n-1].Until = t.From
		}
		all, values = append(all, t), append(values, append([]byte(nil), value...))
		return true
	})
	var out []BookTerm
	for i, t := range all {
		if max(t.From, from) >= min(t.Until, to) {
			continue
		}
		t.Hash = *rows.Decode[nhi.Digest](TableForce, []byte(t.ID), values[i])
		b, _, ok := books.At(v, t.Hash[:], versions.Latest)
		if !ok {
			panic(&rows.CorruptError{Table: TableBook, Key: t.Hash[:]})
		}
		t.Currency, t.Stored, t.Sales = b.Currency, bookStored(v, t.Hash), IsSalesBook(v, t.ID)
		t.NoKind = !hasKind(v, t.ID) && slices.ContainsFunc(all, func(o BookTerm) bool { return o.ID != t.ID && !IsSalesBook(v, o.ID) })
		out = append(out, t)
	}
	return out
}

// Approvals returns the hashes of all approved versions, by the index of their approval.
func Approvals(v ledger.View) map[uint64]nhi.Digest {
	all := make(map[uint64]nhi.Digest)
	v.Scan(TableForce, nil, nil, false, func(key, value []byte) bool {
		all[binary.BigEndian.Uint64(key[len(key)-8:])] = *rows.Decode[nhi.Digest](TableForce, key, value)
		return true
	})
	return all
}
