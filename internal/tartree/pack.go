// Package tartree copies a directory tree through a tar stream. It keeps empty directories,
// symbolic links, permission bits and the modification times of files.
//
// creto-sandbox-init links this package, so it imports only the standard library.
package tartree

import (
	"archive/tar"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"
)

// Pack writes the contents of dir to w, parents first. Hard links become separate files. A socket,
// device or FIFO is recorded as a FIFO, which Extract skips, and is reported to special if that is
// not nil.
func Pack(w io.Writer, dir string, special func(name string)) error {
	return PackExcept(w, dir, special, nil)
}

// PackExcept is Pack without the files and directories for which exclude, if not nil, returns true.
func PackExcept(w io.Writer, dir string, special func(name string), exclude func(name string) bool) error {
	p := &packer{tar: tar.NewWriter(w), special: special, exclude: exclude, buf: make([]byte, bufferSize)}
	if err := p.addChildren(dir, ""); err != nil {
		return err
	}
	return p.tar.Close()
}

// bufferSize is the size of the one copy buffer that all files of a tree share.
const bufferSize = 64 << 10

type packer struct {
	tar     *tar.Writer
	special func(name string)
	exclude func(name string) bool
	buf     []byte
}

func (p *packer) addChildren(dir, prefix string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		// filepath.Join would resolve ".." in dir without regard to symbolic links.
		if err := p.add(dir+string(filepath.Separator)+e.Name(), path.Join(prefix, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (p *packer) add(file, name string) error {
	if p.exclude != nil && p.exclude(name) {
		return nil
	}
	info, err := os.Lstat(file)
	if err != nil {
		return err
	}
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime().Truncate(time.Second)}
	switch info.Mode().Type() {
	case 0:
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
		return p.addFile(file, h)
	case fs.ModeDir:
		h.Typeflag, h.Name = tar.TypeDir, name+"/"
		if err := p.tar.WriteHeader(h); err != nil {
			return err
		}
		return p.addChildren(file, name)
	case fs.ModeSymlink:
		target, err := os.Readlink(file)
		if err != nil {
			return err
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, filepath.ToSlash(target)
	default:
		h.Typeflag = tar.TypeFifo
		if p.special != nil {
			p.special(name)
		}
	}
	return p.tar.WriteHeader(h)
}

func (p *packer) addFile(file string, h *tar.Header) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := p.tar.WriteHeader(h); err != nil {
		return err
	}
	n, err := io.CopyBuffer(p.tar, io.LimitReader(f, h.Size), p.buf)
	if err == nil && n < h.Size {
		return fmt.Errorf("%q was truncated while it was being read", file)
	}
	return err
}
