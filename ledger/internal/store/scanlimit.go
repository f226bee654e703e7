package store

import (
	"runtime"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// Shorter scans are not limited.
	longScanRows = 1024
	// A scan may fill this much per processor. Pebble makes four shards for each, and a shard must
	// hold whole filter blocks.
	scanBytesPerCPU = 8 << 20
	maxScanBytes    = 128 << 20
	// The limit is rounded, so that it does not drift when each scan overshoots it by a few blocks.
	scanLimitStep = 4 << 20
	// For flushCreditTime after a flush, the cache may grow by flushCredit times the flushed bytes.
	// That covers the next memtable, and lifts the limit on a node that fills whole memtables.
	flushCredit     = 5
	flushCreditTime = time.Minute
)

// ScanLimit keeps long scans from growing the block cache with blocks that they read only once.
// Without cgo, those cost twice their size, because the cache is on the Go heap.
//
// Pebble's iterators cannot bypass the cache, so ScanLimit reserves its unused part while any long
// scan runs. It limits nothing until Open attaches it. It is safe for concurrent use.
type ScanLimit struct {
	cache blockCache
	floor int64 // bytes that scans may always fill

	mu        sync.Mutex
	scans     int
	reserved  int64
	release   func() // of reserved; nil if that is zero
	credit    int64  // of the last flush
	flushedAt time.Time
}

// blockCache is implemented by *pebble.Cache.
type blockCache interface {
	MaxSize() int64
	Reserve(bytes int) (release func())
}

func attachScanLimit(o *pebble.Options, l *ScanLimit) {
	l.cache, l.floor = o.Cache, min(scanBytesPerCPU*int64(runtime.GOMAXPROCS(0)), maxScanBytes)
	o.EventListener.FlushBegin = func(info pebble.FlushInfo) { l.flushed(int64(info.InputBytes)) }
}

func (l *ScanLimit) flushed(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.credit, l.flushedAt = flushCredit*bytes, time.Now()
	l.reserve(l.reserved - l.credit)
}

// BeginScan announces a scan of a number of rows. The caller must call end when the scan is over.
func BeginScan(db *pebble.DB, l *ScanLimit, rows uint64) (end func()) {
	if l.cache == nil || rows < longScanRows {
		return func() {}
	}
	m := db.Metrics() // before locking: Pebble calls flushed under the lock that Metrics takes
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.scans++; l.scans == 1 {
		limit := l.floor
		if time.Since(l.flushedAt) < flushCreditTime {
			limit += l.credit
		}
		limit = max(limit, (m.BlockCache.Size+scanLimitStep/2)/scanLimitStep*scanLimitStep)
		l.reserve(l.cache.MaxSize() - int64(m.MemTable.Size+m.MemTable.ZombieSize) - limit)
	}
	return l.end
}

func (l *ScanLimit) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.scans--; l.scans == 0 {
		l.reserve(0)
	}
}

// reserve replaces the reservation.
func (l *ScanLimit) reserve(bytes int64) {
	if l.release != nil {
		l.release()
	}
	if l.reserved, l.release = max(bytes, 0), nil; l.reserved > 0 {
		l.release = l.cache.Reserve(int(l.reserved))
	}
}
