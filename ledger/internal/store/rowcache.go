package store

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	rowCacheBytes  = 16 << 20
	maxCachedValue = 8 << 10
	maxCachedRange = 8  // rows
	entryOverhead  = 96 // bytes
	// quietCommits is how long a table must be unchanged before its ranges are worth loading.
	quietCommits = 4
)

// RowCache keeps recently used rows of the tables that handlers read, for Apply and all readers.
// Every event reads the same identities, tokens and quotas as the one before it.
//
// It holds only the newest state of each table. A reader uses a table's entries only if no later commit
// than its own has written that table, so a cached result is always what the store would return.
// Only a Txn may write these tables. A nil RowCache caches nothing.
type RowCache struct {
	commits atomic.Uint64 // that are complete

	mu     sync.Mutex
	tables [256]cachedTable
	bytes  int
}

type cachedTable struct {
	written    uint64 // the last commit that wrote the table; it may be in progress
	rows       map[string]cachedRow
	ranges     map[string]cachedRange // by prefix
	rowBytes   int
	rangeBytes int
}

type cachedRow struct {
	value  []byte
	exists bool
}

// cachedRange has all rows with a prefix, unless they are too many or too large.
type cachedRange struct {
	rows     []keyValue
	complete bool
}

type keyValue struct{ key, value []byte }

func cacheable(table byte) bool {
	switch table {
	case TableTenants, TableTenantID, TableEpochs, TableTokens, TableMembers, TableRoles, TableRetention:
		return true
	}
	return table >= FirstForeignTable
}

// cacheView is a RowCache as seen by a reader whose state includes a number of commits.
type cacheView struct {
	cache   *RowCache
	commits uint64
}

// view must be called before the reader's snapshot is taken.
func (c *RowCache) view() cacheView {
	if c == nil {
		return cacheView{}
	}
	return cacheView{c, c.commits.Load()}
}

// with calls fn under the lock, if the table of a key has not changed since age commits before the view.
func (v cacheView) with(key []byte, age uint64, fn func(*cachedTable)) {
	if v.cache == nil || len(key) == 0 || !cacheable(key[0]) {
		return
	}
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	if t := &v.cache.tables[key[0]]; t.written+age <= v.commits {
		fn(t)
	}
}

// get returns a copy of a cached row.
func (v cacheView) get(key []byte) (row cachedRow, hit bool) {
	v.with(key, 0, func(t *cachedTable) { row, hit = t.rows[string(key)] })
	row.value = bytes.Clone(row.value)
	return row, hit
}

// put records what the store returned.
func (v cacheView) put(key, value []byte, exists bool) {
	v.with(key, 0, func(t *cachedTable) { v.cache.setRow(t, string(key), value, exists) })
}

// scan serves a scan of a small range, such as the versions of one identity, and reports whether it
// did. iterate must call its argument with the reader's iterator over the prefix.
func (v cacheView) scan(prefix, from []byte, reverse bool, fn func(key, value []byte) bool, iterate func(func(Iterator))) bool {
	if len(prefix) < RowPrefix {
		return false
	}
	var r cachedRange
	var quiet, hit bool
	v.with(prefix, quietCommits, func(t *cachedTable) {
		r, hit = t.ranges[string(prefix)]
		quiet = true
	})
	if quiet && !hit {
		iterate(func(it Iterator) { r = loadRange(it) })
		v.with(prefix, 0, func(t *cachedTable) { v.cache.setRange(t, string(prefix), r) })
	}
	for i, row := range r.rows {
		before := -1
		if reverse {
			row, before = r.rows[len(r.rows)-1-i], 1
		}
		if skip := from != nil && bytes.Compare(row.key, from) == before; !skip && !fn(row.key, row.value) {
			break
		}
	}
	return r.complete
}

func loadRange(it Iterator) cachedRange {
	r := cachedRange{complete: true}
	scanForward(it, nil, nil, nil, func(key, value []byte) bool {
		if len(r.rows) == maxCachedRange || len(value) > maxCachedValue {
			r = cachedRange{}
			return false
		}
		r.rows = append(r.rows, keyValue{slices.Clip(bytes.Clone(key)), slices.Clip(bytes.Clone(value))})
		return true
	})
	return r
}

// begin applies a transaction's writes before the store has them. They stay hidden until end.
func (c *RowCache) begin(x *Txn) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for table, o := range &x.overlay {
		blind := handlesOf(x).blinds[table] != nil
		if !blind && (o == nil || len(o.sorted()) == 0) || !cacheable(byte(table)) {
			continue
		}
		t := &c.tables[table]
		t.written = c.commits.Load() + 1
		c.dropRanges(t)
		if blind {
			c.dropRows(t)
			continue
		}
		for _, key := range o.sorted() {
			if r := o.rows[key]; r.absent {
				c.dropRow(t, key)
			} else {
				c.setRow(t, key, r.value, true)
			}
		}
	}
}

// end follows a successful commit. After a failed one the store takes no more.
func (c *RowCache) end() {
	if c != nil {
		c.commits.Add(1)
	}
}

// The remaining methods need the lock.

func (c *RowCache) setRow(t *cachedTable, key string, value []byte, exists bool) {
	if c.dropRow(t, key); len(value) > maxCachedValue {
		return
	}
	size := len(key) + len(value) + entryOverhead
	if c.reserve(size); t.rows == nil {
		t.rows = make(map[string]cachedRow)
	}
	t.rows[key] = cachedRow{bytes.Clone(value), exists}
	t.rowBytes += size
}

func (c *RowCache) setRange(t *cachedTable, prefix string, r cachedRange) {
	size := len(prefix) + entryOverhead
	for _, row := range r.rows {
		size += len(row.key) + len(row.value) + entryOverhead
	}
	if c.reserve(size); t.ranges == nil {
		t.ranges = make(map[string]cachedRange)
	}
	t.ranges[prefix] = r
	t.rangeBytes += size
}

// reserve makes room by emptying the largest table, so that one long query does not evict the others.
func (c *RowCache) reserve(size int) {
	for c.bytes += size; c.bytes > rowCacheBytes; {
		largest := &c.tables[0]
		for i := range c.tables {
			if t := &c.tables[i]; t.rowBytes+t.rangeBytes > largest.rowBytes+largest.rangeBytes {
				largest = t
			}
		}
		c.dropRows(largest)
		c.dropRanges(largest)
	}
}

func (c *RowCache) dropRow(t *cachedTable, key string) {
	if old, ok := t.rows[key]; ok {
		size := len(key) + len(old.value) + entryOverhead
		t.rowBytes -= size
		c.bytes -= size
		delete(t.rows, key)
	}
}

func (c *RowCache) dropRows(t *cachedTable) {
	c.bytes -= t.rowBytes
	t.rows, t.rowBytes = nil, 0
}

func (c *RowCache) dropRanges(t *cachedTable) {
	c.bytes -= t.rangeBytes
	t.ranges, t.rangeBytes = nil, 0
}
