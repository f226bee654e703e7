package savedwork

import (
	"archive/tar"
	"archive/zip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// maxFiles limits the files that are compared in a directory.
const maxFiles = 500_000

// A file is a regular file or a symbolic link.
type file struct {
	size    int64
	mode    fs.FileMode
	content digest
	isNew   bool // it was written after the start
}

// walk calls visit for each file and link in the working directory. A link's content is its target.
func (w *Workspace) walk(ctx context.Context, visit func(h *tar.Header, content io.Reader) error) error {
	r, archive := io.Pipe()
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		archive.CloseWithError(w.Sandbox.Archive(ctx, w.Dir, archive))
	}()
	defer func() {
		r.Close()
		<-packed
	}()
	for entries := tar.NewReader(r); ; {
		h, err := entries.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
		case !fs.ValidPath(strings.ToValidUTF8(h.Name, "?")):
		case w.isRepository && slices.Contains(strings.Split(h.Name, "/"), ".git"):
		case h.Typeflag == tar.TypeReg:
			err = visit(h, entries)
		case h.Typeflag == tar.TypeSymlink:
			err = visit(h, strings.NewReader(h.Linkname))
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", w.Dir, err)
		}
	}
}

// scan describes the files in the working directory. After an error, it returns those that it has read.
func (w *Workspace) scan(ctx context.Context) (map[string]file, error) {
	files := make(map[string]file)
	room := maxOutput // for names
	return files, w.walk(ctx, func(h *tar.Header, content io.Reader) error {
		if room -= len(h.Name); len(files) == maxFiles || room < 0 {
			return errors.New("it has too many files")
		}
		hash := sha256.New()
		size, err := io.Copy(hash, content)
		if err == nil {
			files[h.Name] = file{size, h.FileInfo().Mode(), digest(hash.Sum(nil)), h.ModTime.Unix() >= w.started.Unix()}
		}
		return err
	})
}

// planDirectory adds the files that differ from those at the start. In a repository, that is all of them.
func (s *saver) planDirectory(ctx context.Context) {
	now, err := s.scan(ctx)
	s.report(err)
	recent, older := make(map[string]int64), make(map[string]int64)
	for name, f := range now {
		switch before, ok := s.files[name]; {
		case ok && before.content == f.content && before.mode == f.mode:
		case f.isNew:
			recent[name] = f.size
		default:
			older[name] = f.size
		}
	}
	s.archived = make(map[string]file)
	for _, name := range slices.Concat(s.fitting(s.Dir, recent), s.fitting(s.Dir, older)) {
		s.archived[name] = now[name]
	}
	// The archive has the files of the working directory that would be copied one by one.
	s.downloads = slices.DeleteFunc(s.downloads, func(d download) bool {
		name, isFile := strings.CutPrefix(d.name, FilesDir+"/")
		_, isArchived := s.archived[name]
		if isFile && isArchived {
			s.Files--
		}
		return isFile && isArchived
	})
	s.Files += len(s.archived)
	for name := range s.files {
		if _, kept := now[name]; !kept && err == nil {
			s.Deleted = append(s.Deleted, name)
		}
	}
	slices.Sort(s.Deleted)
}

func (s *saver) writeArchived(ctx context.Context, z *zip.Writer) error {
	errComplete := errors.New("complete")
	written := make(map[string]bool)
	err := s.walk(ctx, func(h *tar.Header, content io.Reader) error {
		if _, wanted := s.archived[h.Name]; !wanted || written[h.Name] {
			return nil
		}
		entry, err := s.create(z, path.Join(FilesDir, h.Name), h.FileInfo().Mode(), zip.Deflate)
		if err == nil {
			_, err = io.Copy(&limitedWriter{w: entry, left: s.limit}, content)
		}
		if written[h.Name] = true; err == nil && len(written) == len(s.archived) {
			return errComplete
		}
		return err
	})
	if errors.Is(err, errComplete) {
		return nil
	}
	return err
}

// planCopies adds files of a checkout for which git has no room in the sandbox.
func (s *saver) planCopies(dir string, names []string, sizes map[string]int64) {
	s.uncertain = true
	for _, name := range names {
		source := path.Join(dir, name)
		inside, isInside := strings.CutPrefix(source, strings.TrimSuffix(s.Dir, "/")+"/")
		switch {
		case sizes[name] < 0 && isInside:
			s.Deleted = append(s.Deleted, inside)
		case sizes[name] < 0:
		case isInside:
			s.downloads = append(s.downloads, download{path.Join(FilesDir, inside), source})
			s.Files++
		default:
			s.downloads = append(s.downloads, download{path.Join("other-files", path.Join("/", source)), source})
			s.Files++
		}
	}
}
