package ledger

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// StoreStats is what the state store holds, and what it has done since it was opened. Sizes are in bytes.
type StoreStats struct {
	Size      uint64 // on disk, files that wait to be deleted included
	MemTables uint64 // rows that are not in files yet
	Flushed   uint64 // written from memory to files
	Compacted uint64 // written again by compactions
	Debt      uint64 // still to be compacted, estimated
	Levels    int    // files that a lookup may have to look into one after another
	Hits      int64  // blocks that were found in the cache
	Misses    int64  // blocks that were read from files
	CacheSize int64
}

// StoreStats returns the numbers of the state store; the error is ErrClosed once the log is closed.
func (l *Log) StoreStats() (StoreStats, error) {
	var s StoreStats
	err := withStore(l, func(db *pebble.DB) error {
		m := db.Metrics()
		s = StoreStats{
			Size: m.DiskSpaceUsage(), MemTables: m.MemTable.Size, Debt: m.Compact.EstimatedDebt, Levels: m.ReadAmp(),
			Hits: m.BlockCache.Hits, Misses: m.BlockCache.Misses, CacheSize: m.BlockCache.Size,
		}
		for i := range m.Levels {
			v := &m.Levels[i]
			s.Flushed += v.TableBytesFlushed + v.BlobBytesFlushed
			s.Compacted += v.TableBytesCompacted + v.BlobBytesCompacted
		}
		return nil
	})
	return s, err
}

// TableSize returns about how much of the disk one table of the store takes, of all slots; the error is ErrClosed once the log is
// closed.
func (l *Log) TableSize(t Table) (size uint64, err error) {
	err = withStore(l, func(db *pebble.DB) error {
		if size, err = db.EstimateDiskUsage([]byte{byte(t)}, []byte{byte(t) + 1}); err != nil {
			return fmt.Errorf("size of table %#x: %w", byte(t), err)
		}
		return nil
	})
	return size, err
}

// withStore calls fn while the store cannot be closed.
func withStore(l *Log, fn func(*pebble.DB) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	return fn(dbOf(l))
}
