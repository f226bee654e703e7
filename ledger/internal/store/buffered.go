package store

import (
	"bufio"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writeBytes is how much of a table or blob file is handed to the operating system at once.
const writeBytes = 256 << 10

// bufferedFS writes table and blob files in large pieces. Pebble buffers 4 KiB and so makes two calls for each block, and the
// kernel finds memory for each page by itself. These files are written once, from the beginning, and synced and closed before anybody reads them.
type bufferedFS struct{ vfs.FS }

func (fs bufferedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".blob") {
		return f, err
	}
	return &bufferedFile{f, bufio.NewWriterSize(f, writeBytes)}, nil
}

func (fs bufferedFS) Unwrap() vfs.FS { return fs.FS }

type bufferedFile struct {
	vfs.File
	w *bufio.Writer // keeps its first error, and returns it from then on
}

func (f *bufferedFile) Write(p []byte) (int, error) { return f.w.Write(p) }
func (f *bufferedFile) Sync() error                 { return errors.Join(f.w.Flush(), f.File.Sync()) }
func (f *bufferedFile) SyncData() error             { return errors.Join(f.w.Flush(), f.File.SyncData()) }
func (f *bufferedFile) Close() error                { return errors.Join(f.w.Flush(), f.File.Close()) }

func (f *bufferedFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.w.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}
