package changepreview

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
)

// mapView has the rows of one table.
type mapView struct {
	ledger.View
	rows map[string]string
}

func (v mapView) Get(_ ledger.Table, key []byte) ([]byte, bool) {
	value, ok := v.rows[string(key)]
	return []byte(value), ok
}

func (v mapView) Scan(_ ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	keys := slices.Sorted(maps.Keys(v.rows))
	if reverse {
		slices.Reverse(keys)
	}
	for _, key := range keys {
		reached := from == nil || reverse && key <= string(from) || !reverse && key >= string(from)
		if reached && strings.HasPrefix(key, string(prefix)) && !fn([]byte(key), []byte(v.rows[key])) {
			return
		}
	}
}

func TestOverlayReadsLikeAppliedWrites(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(most int) []byte {
		b := make([]byte, random.IntN(most+1))
		for i := range b {
			b[i] = "abc"[random.IntN(3)]
		}
		return b
	}
	for range 2000 {
		stored := make(map[string]string)
		for range 12 {
			stored[string(text(3))] = "stored"
		}
		got := newOverlay(mapView{rows: stored})
		want := mapView{rows: maps.Clone(stored)}
		for range 12 {
			w := ledger.Write{Key: text(3), Value: text(4), Delete: random.IntN(3) == 0}
			got.write([]ledger.Write{w})
			want.rows[string(w.Key)] = string(w.Value)
			if w.Delete {
				delete(want.rows, string(w.Key))
			}
		}
		prefix := text(1)
		var from []byte
		if random.IntN(2) == 0 {
			from = append(append([]byte{}, prefix...), text(2)...)
		}
		key := text(3)
		reverse := random.IntN(2) == 0
		limit := 1 + random.IntN(12)
		read := func(v ledger.View) (rows []string) {
			v.Scan(0, prefix, from, reverse, func(key, value []byte) bool {
				rows = append(rows, string(key)+"="+string(value))
				return len(rows) < limit
			})
			if value, ok := v.Get(0, key); ok {
				rows = append(rows, "get="+string(value))
			}
			return rows
		}
		if !slices.Equal(read(got), read(want)) {
			t.Fatalf("prefix %q, from %q, reverse %t: got %q, want %q", prefix, from, reverse, read(got), read(want))
		}
	}
}
