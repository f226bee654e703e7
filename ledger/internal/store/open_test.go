package store

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Every release's Pebble opens format 24 and nothing newer.
func TestStoreKeepsTheReleasedFormat(t *testing.T) {
	db, err := Open(Options{FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler), CacheBytes: 8 << 20, MemTableSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if got := db.FormatMajorVersion(); got != 24 {
		t.Errorf("got format %d, want 24", got)
	}
}
