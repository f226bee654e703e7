package store

import (
	"encoding/binary"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestScanLimit(t *testing.T) {
	const rows, rowSize, floor = 4096, 4 << 10, 4 << 20
	const all = rows * rowSize
	var limit ScanLimit
	db, err := Open(Options{FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler), CacheBytes: 64 << 20, MemTableSize: 4 << 20, Scans: &limit})
	Must(err)
	defer func() { Must(db.Close()) }()
	limit.floor = floor
	write := func() {
		for i := range uint64(rows) {
			Must(db.Set(binary.BigEndian.AppendUint64([]byte{TableLeaves}, i), make([]byte, rowSize), pebble.NoSync))
		}
		Must(db.Flush())
	}
	scan := func() (cached int64) {
		r := NewReader(db, new(RowCache), func(err error) error { return err })
		defer func() { Must(r.Close()) }()
		Must(r.Each(nil, nil, func(_, _ []byte) error { return nil }))
		return db.Metrics().BlockCache.Size
	}
	write()

	end := BeginScan(db, &limit, rows)
	recent := limit.reserved
	end()
	limit.flushedAt = time.Time{}
	end = BeginScan(db, &limit, rows)
	if recent >= limit.reserved {
		t.Errorf("after a recent flush: got %d bytes reserved, want less than the %d without one", recent, limit.reserved)
	}
	BeginScan(db, &limit, rows)() // the end of another scan does not lift the limit
	end2 := BeginScan(db, &limit, rows)
	end()
	for range 3 {
		if got := scan(); got > floor+1<<20 {
			t.Fatalf("during a long scan: got %d cached bytes, want about %d", got, floor)
		}
		end2()
		end2 = BeginScan(db, &limit, rows)
	}
	end2()

	end = BeginScan(db, &limit, longScanRows-1)
	if got := scan(); got < all {
		t.Errorf("during a short scan: got %d cached bytes, want at least %d", got, all)
	}
	end()

	defer BeginScan(db, &limit, rows)()
	if got := db.Metrics().BlockCache.Size; got < all-scanLimitStep {
		t.Errorf("when a long scan begins: got %d cached bytes, want it to keep about %d", got, all)
	}
	write()
	if limit.reserved != 0 {
		t.Errorf("after writes: got %d bytes reserved, want none", limit.reserved)
	}
}
