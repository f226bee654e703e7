package image

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
)

const maxArchiveEntries = 1 << 16

// archive reads the files of a tar file in any order.
type archive struct {
	files map[string]*io.SectionReader
	links map[string]string // `docker save` stores a repeated layer as a link
	temp  *os.File
}

func openArchive(ctx context.Context, f *os.File, tempDir string, maxBytes int64) (_ *archive, err error) {
	a := &archive{files: map[string]*io.SectionReader{}, links: map[string]string{}}
	defer func() {
		if err != nil {
			_ = a.Close()
			err = asCorrupt("not a complete tar file", err)
		}
	}()
	plain, compressed, err := decompress(f)
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	if compressed {
		if a.temp, err = os.CreateTemp(tempDir, "creto-image-"); err != nil {
			return nil, err
		}
		if _, err := io.Copy(a.temp, &boundedReader{ctx: ctx, r: plain, limit: maxBytes}); err != nil {
			return nil, err
		}
		f = a.temp
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	r := tar.NewReader(f)
	for range maxArchiveEntries {
		h, err := r.Next()
		if err == io.EOF {
			return a, nil
		} else if err != nil {
			return nil, err
		}
		switch name := path.Clean(h.Name); h.Typeflag {
		case tar.TypeReg:
			offset, err := f.Seek(0, io.SeekCurrent)
			if err != nil {
				return nil, err
			}
			a.files[name] = io.NewSectionReader(f, offset, h.Size)
		case tar.TypeSymlink:
			a.links[name] = path.Join(path.Dir(name), h.Linkname)
		case tar.TypeLink:
			a.links[name] = path.Clean(h.Linkname)
		}
	}
	return nil, fmt.Errorf("%w: the archive has more than %d entries", ErrTooLarge, maxArchiveEntries)
}

func (a *archive) open(name string) (io.ReadCloser, error) {
	file := a.files[name]
	if file == nil {
		file = a.files[a.links[name]]
	}
	if file == nil {
		return nil, fmt.Errorf("%s %w in the archive", name, ErrNotFound)
	}
	return io.NopCloser(io.NewSectionReader(file, 0, file.Size())), nil
}

func (a *archive) Close() error {
	if a.temp == nil {
		return nil
	}
	return errors.Join(a.temp.Close(), os.Remove(a.temp.Name()))
}

// asCorrupt blames the image for an error, unless a limit, the disk or the context caused it.
func asCorrupt(what string, err error) error {
	_, disk := errors.AsType[*fs.PathError](err)
	for _, other := range []error{ErrCorrupt, ErrTooLarge, context.Canceled, context.DeadlineExceeded} {
		if disk || errors.Is(err, other) {
			return err
		}
	}
	return corrupt("%s: %w", what, err)
}
