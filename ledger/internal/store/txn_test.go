package store

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/creto-systems/creto/nhi"
)

// A request that is taken for new is counted twice: whatever is looked up together, a row is found if and only if it was written.
func TestPrefetchChangesNoAnswer(t *testing.T) {
	db, err := Open(Options{FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler), CacheBytes: 8 << 20, MemTableSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	slot := uint32(0)
	rapid.Check(t, func(t *rapid.T) {
		slot++
		key := func(n int) []byte { return RequestKey(nil, slot, nhi.ID{byte(n / 24)}, [16]byte{15: byte(n)}) }
		number := rapid.IntRange(0, 47)
		written := make(map[string]bool)
		x := NewTxn(db, nil, NewFailure(nil))
		defer func() { Must(x.Close()) }()
		t.Repeat(map[string]func(*rapid.T){
			"set": func(t *rapid.T) {
				k := key(number.Draw(t, "n"))
				x.Set(k, []byte{1})
				written[string(k)] = true
			},
			"delete": func(t *rapid.T) {
				k := key(number.Draw(t, "n"))
				x.Del(k)
				delete(written, string(k))
			},
			"commit": func(*rapid.T) {
				Must(x.Commit())
				Must(x.Close())
				x = NewTxn(db, nil, NewFailure(nil))
			},
			"look": func(t *rapid.T) {
				var keys [][]byte
				first := number.Draw(t, "first")
				for i := range rapid.IntRange(minRun-1, 2*minRun).Draw(t, "keys") {
					keys = append(keys, key(first+i))
				}
				x.PrefetchRequests(keys)
				for _, k := range keys {
					if _, got := x.Get(k); got != written[string(k)] {
						t.Fatalf("row %x: got found = %v", k, got)
					}
				}
			},
		})
	})
}

func TestSetKeepsItsOwnCopy(t *testing.T) {
	x := NewTxn(nil, nil, nil)
	key, value := RowKey(nil, FirstForeignTable, 1, nil), []byte("first")
	x.Set(key, value)
	copy(value, "other")
	if got, _ := x.Get(key); string(got) != "first" {
		t.Errorf("got %q, want what was set", got)
	}
}
