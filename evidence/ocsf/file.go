package ocsf

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/nhi"
)

const (
	// linePrefix starts every line that a File writes.
	linePrefix = `{"activity_id":`
	// maxLine is far above the size of any event.
	maxLine = 16 << 20
)

// File appends events to a file, one per line and each exactly once. It syncs the file before it
// moves the cursor, and at startup it reads the lines that were written after the cursor.
type File struct {
	path   string
	file   *os.File
	cursor *cursor.Cursor
	batch  []byte
	last   cursor.Mark // of the batch
}

// OpenFile opens or creates the output file and finds the position to resume from.
func OpenFile(path, cursorPath string, tenant nhi.ID) (*File, error) {
	if filepath.Clean(path) == filepath.Clean(cursorPath) {
		return nil, fmt.Errorf("%s cannot be both the output and the cursor", path)
	}
	c, err := cursor.Open(cursorPath, LogName(tenant), cursor.File)
	if err != nil {
		return nil, err
	}
	f := &File{path: path, cursor: c}
	if err := f.open(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Next implements [Destination].
func (f *File) Next() uint64 { return f.cursor.Next }

// Last implements [Destination].
func (f *File) Last() (cursor.Mark, bool) { return f.cursor.Delivered() }

// Close implements [Destination].
func (f *File) Close() error {
	defer f.cursor.Close()
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

func (f *File) linger() time.Duration { return 200 * time.Millisecond }

func (f *File) open() error {
	if info, err := os.Stat(f.path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file, so delivery could not be resumed", f.path)
	}
	var err error
	if f.file, err = os.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o640); err != nil {
		return err
	}
	// The file's name must be durable before a cursor refers to it. Not every system can sync a
	// directory.
	if dir, err := os.Open(filepath.Dir(f.path)); err == nil {
		_, _ = dir.Sync(), dir.Close()
	}
	if err := f.recover(); err != nil {
		return err
	}
	return f.save()
}

// recover moves the cursor past the complete lines that follow it, and removes what an interrupted
// write left. It refuses a file with other content.
func (f *File) recover() error {
	c, last := f.cursor, make([]byte, 1)
	if _, err := f.file.ReadAt(last, max(0, c.Offset-1)); err != nil || last[0] != '\n' {
		c.Offset = 0 // the file was rotated
	}
	lines := bufio.NewScanner(io.NewSectionReader(f.file, c.Offset, 1<<62))
	lines.Buffer(nil, maxLine)
	lines.Split(splitAfterNewline)
	offset, whole := c.Offset, c.Offset // after the last line, and after the last entry with all its events
	for lines.Scan() {
		line := lines.Bytes()
		if index, ok := indexOf(line, c.Log); ok {
			if offset += int64(len(line)); !hasSecond(line) {
				c.Next, whole = max(c.Next, index+1), offset
			}
			continue
		}
		n := min(len(line), len(linePrefix))
		torn := line[len(line)-1] != '\n' && string(line[:n]) == linePrefix[:n]
		// After a power failure, blocks that were not synced can read as zeros.
		if c.Stored() && (torn || bytes.IndexByte(line, 0) >= 0) {
			return os.Truncate(f.path, whole)
		}
		return fmt.Errorf("%s has content at byte %d that is not an event of log %s; use another file", f.path, offset, c.Log)
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read %s: %w", f.path, err)
	}
	if whole < offset {
		return os.Truncate(f.path, whole)
	}
	return nil
}

// hasSecond reports whether a line has the first of an entry's two events.
func hasSecond(line []byte) bool {
	var e struct{ Metadata metadata }
	return json.Unmarshal(line, &e) == nil && e.Metadata.CorrelationUID != "" && e.Metadata.CorrelationUID == e.Metadata.UID
}

func splitAfterNewline(data []byte, atEOF bool) (int, []byte, error) {
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		return i + 1, data[:i+1], nil
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}

// indexOf returns the index of the entry in a complete line with an event of the given log.
func indexOf(line []byte, log string) (uint64, bool) {
	var e struct {
		Metadata struct {
			LogName string `json:"log_name"`
		}
		Unmapped struct{ Entry struct{ Index *uint64 } }
	}
	if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &e) != nil || e.Metadata.LogName != log || e.Unmapped.Entry.Index == nil {
		return 0, false
	}
	return *e.Unmapped.Entry.Index, true
}

// save syncs the file, then stores its size and the next index.
func (f *File) save() error {
	if err := f.file.Sync(); err != nil {
		return err
	}
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	f.cursor.Offset = info.Size()
	return f.cursor.Save()
}

func (f *File) add(_ context.Context, e *Event) (int, error) {
	for _, e := range e.all() {
		line, err := e.encode(0)
		if err != nil {
			return 0, err
		}
		f.batch = append(append(f.batch, line...), '\n')
	}
	f.last = cursor.Mark{Index: e.index, UID: e.Metadata.UID}
	return len(f.batch), nil
}

func (f *File) commit(context.Context) error {
	opened, err := f.file.Stat()
	if err != nil {
		return err
	}
	if current, err := os.Stat(f.path); err != nil || !os.SameFile(opened, current) { // rotated
		f.cursor.Offset = 0
		if err := errors.Join(f.file.Close(), f.open()); err != nil {
			return err
		}
	}
	if _, err := f.file.Write(f.batch); err != nil { // such as a full disk: leave no torn line
		return errors.Join(err, f.recover())
	}
	f.batch = f.batch[:0]
	f.cursor.Advance(f.last)
	return f.save()
}
