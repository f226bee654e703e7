package store

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// What a sync or a close vouches for has left the buffer, or it says that it could not.
func TestBufferedFileHoldsNothingBack(t *testing.T) {
	for name, end := range map[string]func(vfs.File) error{
		"Sync": vfs.File.Sync, "SyncData": vfs.File.SyncData, "Close": vfs.File.Close,
		"SyncTo": func(f vfs.File) error { _, err := f.SyncTo(5); return err },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "000001.sst")
			written := func() *bufferedFile {
				f, err := bufferedFS{vfs.Default}.Create(path, vfs.WriteCategoryUnspecified)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = f.Close() })
				if _, err := f.Write([]byte("block")); err != nil {
					t.Fatal(err)
				}
				return f.(*bufferedFile)
			}
			if err := end(written()); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); string(got) != "block" {
				t.Errorf("got %q, %v, want what was written", got, err)
			}

			f := written()
			f.w.Reset((*os.File)(nil)) // takes nothing
			if _, err := f.Write([]byte("block")); err != nil {
				t.Fatal(err)
			}
			if err := end(f); err == nil {
				t.Error("got no error about bytes that were not written")
			}
		})
	}
}
