package store

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func newCachedStore(t *testing.T) (*pebble.DB, *RowCache) {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	Must(err)
	t.Cleanup(func() { Must(db.Close()) })
	return db, new(RowCache)
}

func randomRowKey(rng *rand.Rand) []byte {
	return RowKey(nil, FirstForeignTable+byte(rng.IntN(8)), 1, []byte{byte(rng.IntN(2)), byte(rng.IntN(14))})
}

// compareReads makes one random lookup and one random scan in both states.
func compareReads(t *testing.T, rng *rand.Rand, cached, plain State) {
	key, reverse, limit := randomRowKey(rng), rng.IntN(2) == 0, 1+rng.IntN(12)
	prefix, from := key[:RowPrefix+rng.IntN(3)], [][]byte{nil, key, randomRowKey(rng)}[rng.IntN(3)]
	read := func(s State) string {
		rows := []string{fmt.Sprint(s.Get(key))}
		s.Scan(prefix, from, reverse, func(key, value []byte) bool {
			rows = append(rows, fmt.Sprint(key, value))
			return len(rows) <= limit
		})
		return fmt.Sprint(rows)
	}
	if got, want := read(cached), read(plain); got != want {
		t.Errorf("key %x, prefix %x from %x, reverse %t: got %s, want %s", key, prefix, from, reverse, got, want)
	}
}

// Readers open during commits and stay open across them.
func TestRowCacheNeverChangesAResult(t *testing.T) {
	db, cache := newCachedStore(t)
	var readers sync.WaitGroup
	defer readers.Wait()
	rng := rand.New(rand.NewPCG(3, 0))
	for step := 0; step < 1000 && !t.Failed(); step++ {
		old := NewReader(db, cache, func(err error) error { return err })
		x, plain := NewTxn(db, cache, NewFailure(nil)), NewTxn(db, nil, nil)
		key, op := randomRowKey(rng), rng.IntN(10)
		for _, x := range []*Txn{x, plain} {
			switch op {
			case 0, 1:
				x.Del(key)
			case 2:
				x.Blind(key, []byte{byte(step)})
			case 3:
				x.DropRange(key, PrefixEnd(key))
			default:
				x.Set(key, []byte{byte(step)})
			}
		}
		for range 10 {
			compareReads(t, rng, x, plain)
		}
		check := func(r *Reader, rng *rand.Rand) {
			for range 10 {
				compareReads(t, rng, r, &Reader{db: db, snap: r.snap, damaged: r.damaged})
			}
			Must(r.Close())
		}
		readers.Go(func() { check(NewReader(db, cache, old.damaged), rand.New(rand.NewPCG(4, uint64(step)))) })
		if rng.IntN(10) > 0 {
			Must(x.Commit())
		}
		Must(x.Close())
		Must(plain.Close())
		check(old, rng)
	}
	readers.Wait()
	rows, ranges := 0, 0
	for _, table := range cache.tables {
		rows, ranges = rows+table.rowBytes, ranges+table.rangeBytes
	}
	if rows == 0 || ranges == 0 || rows+ranges != cache.bytes {
		t.Errorf("got %d bytes of rows and %d of ranges, want some of each and %d in all", rows, ranges, cache.bytes)
	}
}

func TestRowCacheIsBounded(t *testing.T) {
	cache, value := new(RowCache), make([]byte, maxCachedValue+1)
	v, hot := cache.view(), []byte{TableTenants, 1}
	v.put(hot, nil, false)
	for i := range uint64(2 * rowCacheBytes / maxCachedValue) {
		v.put(IndexKey(nil, FirstForeignTable, 1, i), value[1:], true)
	}
	if _, hit := v.get(hot); !hit || len(cache.tables[FirstForeignTable].rows) > rowCacheBytes/maxCachedValue {
		t.Errorf("got %d rows, and the other table's row kept: %t", len(cache.tables[FirstForeignTable].rows), hit)
	}
	v.put(hot, value, true)
	if row, hit := v.get(hot); hit {
		t.Errorf("got a cached row of %d bytes after a large one replaced it", len(row.value))
	}
}
