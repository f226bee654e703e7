package authz

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// The cache may forget, but never answers what was not the last answer to this very question under these epochs.
func TestCacheIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := NewCache[int](rapid.IntRange(0, 40).Draw(t, "size"))
		type entry struct {
			value  int
			epochs Epochs
			until  int64
		}
		last := make(map[string]entry)
		now := int64(0)
		for i := range rapid.IntRange(1, 200).Draw(t, "steps") {
			now += rapid.Int64Range(0, 3).Draw(t, "time")
			key := fmt.Sprint(rapid.IntRange(0, 60).Draw(t, "key"))
			e := Epochs{Policy: rapid.Uint64Range(0, 1).Draw(t, "epoch")}
			if rapid.Bool().Draw(t, "put") {
				last[key] = entry{i, e, now + 5}
				c.Put([]byte(key), i, e, now, now+5)
				if got, ok := c.Get([]byte(key), e, now); !ok || got != i {
					t.Fatalf("got %d, %v right after %d was put", got, ok, i)
				}
				continue
			}
			got, ok := c.Get([]byte(key), e, now)
			if want := last[key]; ok && (got != want.value || e != want.epochs || now >= want.until) {
				t.Fatalf("got %d at %d, want %+v or nothing", got, now, want)
			}
		}
	})
}

// An entry is put where another key would stand, under that key's tag, as if their hashes were the same.
func TestCacheComparesWholeKeys(t *testing.T) {
	for _, size := range []int{1, inlineKey, inlineKey + 1, 2 * inlineKey} {
		key := make([]byte, size)
		for _, other := range [][]byte{key[1:], make([]byte, size+1), append(make([]byte, size-1), 1)} {
			c := NewCache[int](1)
			c.Put(key, 1, Epochs{}, 0, 1)
			table := c.table.Load()
			from, _, _ := table.find(key)
			to, tag, _ := table.find(other)
			table.entries[to] = table.entries[from]
			table.tags[to].Store(tag)
			if _, ok := c.Get(other, Epochs{}, 0); ok {
				t.Errorf("got the answer to %x for %x", key, other)
			}
		}
	}
}

func TestCacheKeepsNoHugeQuestion(t *testing.T) {
	c := NewCache[int](10)
	for size, want := range map[int]bool{maxKey: true, maxKey + 1: false} {
		key := make([]byte, size)
		c.Put(key, 1, Epochs{}, 0, 1)
		if _, got := c.Get(key, Epochs{}, 0); got != want {
			t.Errorf("key of %d bytes: got kept %v, want %v", size, got, want)
		}
	}
}

func TestValueAppendIsTheDigestsEncoding(t *testing.T) {
	for _, v := range []Value{Long(-7), Bool(true), Bool(false), String("a\x00b"), String(""), Set(Long(2), Long(1)), Record(map[string]Value{"x": String("y")})} {
		var e encoder
		e.value(v)
		if got := v.Append([]byte("before")); string(got) != "before"+string(e) {
			t.Errorf("%+v: got %x, want %x", v, got, e)
		}
	}
}

func TestCacheKeepsWhatItHasRoomFor(t *testing.T) {
	c := NewCache[int](10_000)
	for i := range 10_000 {
		c.Put(fmt.Append(nil, i), i, Epochs{}, 0, 1)
	}
	found := 0
	for i := range 10_000 {
		if _, ok := c.Get(fmt.Append(nil, i), Epochs{}, 0); ok {
			found++
		}
	}
	if found != 10_000 {
		t.Errorf("got %d of 10000 entries, want all", found)
	}
}

// Readers never see half an entry, and no number of questions makes the cache larger than its bound.
func TestCacheUnderChurn(t *testing.T) {
	const size = 50
	c := NewCache[int](size)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 2000 {
				n := rand.IntN(4 * size)
				key := fmt.Appendf(nil, "%*d", n, n)
				if got, ok := c.Get(key, Epochs{}, 0); ok && got != n {
					t.Errorf("got %d, want %d", got, n)
				}
				c.Put(key, n, Epochs{}, 0, 1)
			}
		})
	}
	wg.Wait()
	if got := len(c.table.Load().entries); got > 2*size+minPlaces {
		t.Errorf("got %d places, want at most %d", got, 2*size+minPlaces)
	}
}

func BenchmarkCache(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		c := NewCache[*Decision](n)
		keys := make([][]byte, n)
		for i := range keys {
			keys[i] = make([]byte, 96) // operation, account, two attributes
			binary.BigEndian.PutUint64(keys[i][40:], uint64(i))
			c.Put(keys[i], &Decision{Outcome: Allow}, Epochs{1, 2, 3}, 0, 1)
		}
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				i := rand.IntN(n)
				for pb.Next() {
					if i += 7919; i >= n {
						i %= n
					}
					c.Get(keys[i], Epochs{1, 2, 3}, 0)
				}
			})
		})
	}
}
