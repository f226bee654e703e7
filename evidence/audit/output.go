package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/creto-systems/creto/evidence/continuity"
)

// output receives the derived files. Its writers never fail: it remembers the first error, so that
// an invalid log is reported in preference to the differences that it causes.
type output interface {
	create(name string) io.WriteCloser
	err() error
}

// directory reads the regular files of an audit directory and remembers which were read.
type directory struct {
	root *os.Root
	used map[string]bool
}

func openDirectory(path string) (*directory, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	return &directory{root: root, used: map[string]bool{}}, nil
}

func (d *directory) has(name string) bool {
	_, err := d.root.Lstat(name)
	return err == nil
}

func (d *directory) open(name string) (*os.File, error) {
	info, err := d.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s is missing", name)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	d.used[name] = true
	return d.root.Open(name)
}

func (d *directory) read(name string, parse func(io.Reader) error) error {
	f, err := d.open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := parse(f); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// errAdded marks a file that is no part of the directory.
var errAdded = errors.New("was added")

// checkUnused refuses files that were not verified, because a reader would take them for evidence.
// It ignores those that file managers and spreadsheets leave behind.
func (d *directory) checkUnused() error {
	return fs.WalkDir(d.root.FS(), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || d.used[name] || name == continuity.FileName {
			return err
		}
		base := e.Name()
		if strings.HasPrefix(base, ".") || strings.HasPrefix(base, "~$") || base == "Thumbs.db" || base == "desktop.ini" {
			return nil
		}
		return fmt.Errorf("%s %w", visible(name), errAdded)
	})
}

// writer creates the derived files.
type writer struct {
	root  *os.Root
	first error
}

func (w *writer) err() error { return w.first }

func (w *writer) create(name string) io.WriteCloser {
	w.first = cmp.Or(w.first, w.root.MkdirAll(path.Dir(name), 0o700))
	f, err := w.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		w.first = cmp.Or(w.first, err)
		return discard{}
	}
	return &writtenFile{w, f, bufio.NewWriterSize(f, 64<<10)}
}

type writtenFile struct {
	w *writer
	f *os.File
	b *bufio.Writer
}

func (f *writtenFile) Write(p []byte) (int, error) {
	_, err := f.b.Write(p)
	f.w.first = cmp.Or(f.w.first, err)
	return len(p), nil
}

func (f *writtenFile) Close() error {
	f.w.first = cmp.Or(f.w.first, f.b.Flush(), f.f.Sync(), f.f.Close())
	return nil
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Close() error                { return nil }

// comparer checks the derived files against those on disk.
type comparer struct {
	dir   *directory
	files int
	first error
}

func (c *comparer) err() error { return c.first }

func (c *comparer) create(name string) io.WriteCloser {
	f, err := c.dir.open(name)
	if err != nil {
		c.first = cmp.Or(c.first, err)
		return discard{}
	}
	c.files++
	return &comparedFile{c: c, name: name, f: f, r: bufio.NewReaderSize(f, 64<<10), line: 1}
}

type comparedFile struct {
	c    *comparer
	name string
	f    *os.File
	r    *bufio.Reader
	line int
}

func (f *comparedFile) Write(p []byte) (int, error) {
	for want := p; len(want) > 0 && f.c.first == nil; {
		n := min(len(want), f.r.Size())
		got, err := f.r.Peek(n)
		same := n
		if !bytes.Equal(got, want[:n]) {
			for same = 0; same < len(got) && got[same] == want[same]; {
				same++
			}
		}
		if f.line += bytes.Count(got[:same], []byte("\n")); same < n {
			f.differs(err)
		}
		_, _ = f.r.Discard(same) // already buffered
		want = want[n:]
	}
	return len(p), nil
}

func (f *comparedFile) Close() error {
	if _, err := f.r.ReadByte(); !errors.Is(err, io.EOF) {
		f.differs(err)
	}
	return f.f.Close()
}

func (f *comparedFile) differs(readErr error) {
	if readErr == nil || errors.Is(readErr, io.EOF) {
		readErr = fmt.Errorf("%s, line %d, differs from what the log yields", f.name, f.line)
	}
	f.c.first = cmp.Or(f.c.first, readErr)
}
