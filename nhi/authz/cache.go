package authz

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	inlineKey = 128  // bytes of a key that stand in its entry
	maxKey    = 2048 // bytes of the longest key that is kept: callers choose keys, and must not choose the cache's size
	minPlaces = 8

	// Tags. That of an entry in use is a part of its key's hash, with the bit tagUsed.
	tagFree       = 0
	tagSuperseded = 1
	tagUsed       = 2
)

// Cache remembers what was decided, by everything that the decision depends on: the whole question is compared, not a digest of it,
// and an answer counts only under the epochs it was made in and until its time is over. It grows up to a bound and is safe for concurrent
// use; Get takes no lock.
//
// With many keys the time of a lookup is that of waiting for memory. So entries stand in the table itself, keys included, and a hit waits once.
// An entry is written once, before its tag shows it to readers; a table that has filled up is replaced by a copy of what still holds.
type Cache[V any] struct {
	size  int
	table atomic.Pointer[cacheTable[V]]
	mu    sync.Mutex // of those who write
}

// cacheTable is a hash table with linear probing. The hash alone says where an entry most likely is, so the processor loads it and its tag at once.
type cacheTable[V any] struct {
	seed    maphash.Seed
	tags    []atomic.Uint32 // by entry
	entries []cached[V]
	used    int // guarded by Cache.mu; at most three quarters, so every search ends
}

type cached[V any] struct {
	value  V
	epochs Epochs
	until  int64
	size   int // of the key
	head   [inlineKey]byte
	tail   string
}

func (p *cached[V]) is(key []byte) bool {
	n := min(len(key), inlineKey)
	return string(p.head[:n]) == string(key[:n]) && p.size == len(key) && (n == len(key) || p.tail == string(key[n:]))
}

func (p *cached[V]) holds(e Epochs, now int64) bool { return p.epochs == e && now < p.until }

// NewCache returns a cache that keeps size answers, and has at most about twice as many places.
func NewCache[V any](size int) *Cache[V] {
	c := &Cache[V]{size: size}
	c.table.Store(newCacheTable[V](0))
	return c
}

// newCacheTable returns a table that n entries fill by half.
func newCacheTable[V any](n int) *cacheTable[V] {
	places := 2*n + minPlaces
	return &cacheTable[V]{seed: maphash.MakeSeed(), tags: make([]atomic.Uint32, places), entries: make([]cached[V], places)}
}

// Get returns the answer to a question that was given under the same epochs and still holds at now. It allocates nothing.
func (c *Cache[V]) Get(key []byte, e Epochs, now int64) (v V, ok bool) {
	t := c.table.Load()
	if at, _, found := t.find(key); found && t.entries[at].holds(e, now) {
		return t.entries[at].value, true
	}
	return v, false
}

// Put remembers an answer, in place of an older one to the same question, unless the question is longer than 2 KiB.
func (c *Cache[V]) Put(key []byte, v V, e Epochs, now, until int64) {
	if len(key) > maxKey {
		return
	}
	p := cached[V]{value: v, epochs: e, until: until, size: len(key)}
	p.tail = string(key[copy(p.head[:], key):])
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.table.Load()
	if t.used >= len(t.entries)/4*3 {
		t = t.renewed(c.size, e, now)
		c.table.Store(t)
	}
	t.put(key, &p)
}

// find returns the place of a key, or else the free one that it would take.
func (t *cacheTable[V]) find(key []byte) (at uint64, tag uint32, found bool) {
	h, places := maphash.Bytes(t.seed, key), uint64(len(t.tags))
	tag = uint32(h) | tagUsed
	for at, _ = bits.Mul64(h, places); ; {
		switch have := t.tags[at].Load(); {
		case have == tag && t.entries[at].is(key):
			return at, tag, true
		case have == tagFree:
			return at, tag, false
		}
		if at++; at == places {
			at = 0
		}
	}
}

func (t *cacheTable[V]) put(key []byte, p *cached[V]) {
	at, tag, found := t.find(key)
	if found {
		t.tags[at].Store(tagSuperseded)
		at, _, _ = t.find(key)
	}
	t.entries[at] = *p
	t.tags[at].Store(tag)
	t.used++
}

// renewed returns a table with at most so many of the answers that still hold. Each table has its own seed, so those left out are a random choice.
func (t *cacheTable[V]) renewed(most int, e Epochs, now int64) *cacheTable[V] {
	var kept []*cached[V]
	for at := 0; at < len(t.entries) && len(kept) < most; at++ {
		if t.tags[at].Load()&tagUsed != 0 && t.entries[at].holds(e, now) {
			kept = append(kept, &t.entries[at])
		}
	}
	next := newCacheTable[V](len(kept))
	var key []byte
	for _, p := range kept {
		key = append(append(key[:0], p.head[:min(p.size, inlineKey)]...), p.tail...)
		next.put(key, p)
	}
	return next
}

// Append appends the value in the encoding of the decision digest. Integers, strings and booleans allocate nothing.
func (v Value) Append(b []byte) []byte {
	switch v.kind {
	case kindLong:
		return binary.BigEndian.AppendUint64(append(b, 'l'), uint64(v.long))
	case kindBool:
		return binary.BigEndian.AppendUint64(append(b, 'b'), uint64(v.long))
	case kindString:
		return append(binary.BigEndian.AppendUint64(append(b, 's'), uint64(len(v.str))), v.str...)
	}
	var e encoder // not b, which would escape
	e.value(v)
	return append(b, e...)
}
