package savedwork

import (
	"archive/zip"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
)

// An Upload takes one save.
type Upload interface {
	io.Writer
	// Commit makes it replace the earlier save. Without any data, it says that there is no work.
	Commit(incomplete bool) error
}

// Options say what the run has done, and where to save.
type Options struct {
	// Pushed has the commits that have reached the git host, with their objects in Git LFS.
	Pushed []string
	// Always saves also if nothing has changed since the last save.
	Always bool
	// Open starts an upload. One that is not committed is dropped.
	Open func() Upload
}

// A saver is the state of one attempt to save.
type saver struct {
	*Workspace
	Options
	Manifest
	temporary string // a directory, which is removed at the end
	room      int64  // for files outside commits

	packs     []*pack
	downloads []download
	archived  map[string]file // the files to take from an archive of the directory
	uncertain bool            // a change to what is saved need not change its digest
}

// A download is a file that is copied from the sandbox.
type download struct{ name, source string }

// Save uploads the commits, stashes and uncommitted changes that the git host lacks. It leaves out
// ignored files. Where git cannot help, it saves the changed files. An error means that the earlier
// save still stands.
func (w *Workspace) Save(ctx context.Context, o Options) error {
	s := w.newSaver(o)
	defer w.Sandbox.RemoveAll(ctx, s.temporary) // the sandbox can be gone
	if !w.isRepository || !s.planRepositories(ctx) {
		s.planDirectory(ctx)
	}
	err := errTooLarge
	if planned := s.digest(); s.isEmpty() || planned != w.tooLarge {
		if err = s.upload(ctx); errors.Is(err, errTooLarge) {
			w.tooLarge = planned
		}
	}
	if !errors.Is(err, errTooLarge) && !errors.Is(err, errNoBundle) {
		return err
	}
	files := w.newSaver(o)
	if errors.Is(err, errTooLarge) {
		err = fmt.Errorf("the work exceeds %d MiB", w.limit>>20)
	}
	files.report(fmt.Errorf("only the files of the working directory are saved, because %w", err))
	files.planDirectory(ctx)
	return files.upload(ctx)
}

func (w *Workspace) newSaver(o Options) *saver {
	return &saver{Workspace: w, Options: o, room: w.limit / 2, temporary: path.Join(w.Scratch, ".creto-save-"+rand.Text())}
}

// report notes something that is left out. It ignores nil.
func (s *saver) report(err error) {
	const maxProblems = 100
	if err != nil && len(s.Problems) < maxProblems && !slices.Contains(s.Problems, err.Error()) {
		s.Problems = append(s.Problems, err.Error())
	}
}

// size returns -1 for a file that is missing, or that cannot be checked.
func (s *saver) size(ctx context.Context, path string) int64 {
	size, err := s.Sandbox.Size(ctx, path)
	if s.report(err); err != nil {
		return -1
	}
	return size
}

func (s *saver) exists(ctx context.Context, path string) bool { return s.size(ctx, path) >= 0 }

// fitting returns the files below dir for which there is room, and reports the others. Small ones go
// first, because large ones are rarely written by hand.
func (s *saver) fitting(dir string, sizes map[string]int64) (names []string) {
	const overhead = 256 // of an entry, apart from its name
	for name := range sizes {
		names = append(names, name)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(sizes[a], sizes[b]), cmp.Compare(a, b)) })
	for i, name := range names {
		need := min(max(sizes[name], 0), s.limit) + 2*int64(len(name)) + overhead
		if need > s.room {
			s.report(fmt.Errorf("files beyond the limit of %d MiB are left out: %d, of which the largest is %s",
				s.limit/2>>20, len(names)-i, path.Join(dir, names[len(names)-1])))
			return names[:i]
		}
		s.room -= need
	}
	return names
}

func (s *saver) isEmpty() bool {
	return len(s.packs)+len(s.downloads)+len(s.archived)+len(s.Deleted) == 0
}

// digest identifies what is to be saved. It is zero for nothing.
func (s *saver) digest() (d digest) {
	if s.isEmpty() {
		return d
	}
	h := sha256.New()
	fmt.Fprintln(h, s.Manifest, s.downloads, s.archived)
	for _, p := range s.packs {
		fmt.Fprintln(h, p.tips, p.excluded, p.Checkout)
	}
	if s.uncertain {
		fmt.Fprintln(h, rand.Text())
	}
	return digest(h.Sum(nil))
}

// upload sends what is planned, unless that was sent last.
func (s *saver) upload(ctx context.Context) error {
	planned := s.digest()
	switch {
	case s.isEmpty() && len(s.Problems) > 0:
		return errors.New(s.Problems[0])
	case planned == s.saved && (!s.Always || s.isEmpty()):
		return nil
	}
	u := s.Open()
	if !s.isEmpty() {
		if err := s.write(ctx, u); err != nil {
			return err
		}
	}
	// What a dying sandbox has given must not replace a good save.
	if _, err := s.Sandbox.Size(ctx, s.Dir); err != nil {
		return err
	}
	s.saved = digest{1} // a commit that fails can have reached a server
	if err := u.Commit(len(s.Problems) > 0); err != nil {
		return err
	}
	s.saved = planned
	return nil
}

// write returns an error if the file is not usable, and otherwise reports what it lacks.
func (s *saver) write(ctx context.Context, w io.Writer) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	z := zip.NewWriter(stoppingWriter{&limitedWriter{w: w, left: s.limit}, stop})
	for _, p := range s.packs {
		switch err := s.writeBundle(ctx, z, p); {
		case err == nil:
			s.Bundles = append(s.Bundles, p.Bundle)
		case p.isMain && ctx.Err() == nil:
			return fmt.Errorf("%w: %v", errNoBundle, err)
		default:
			s.report(err)
		}
	}
	for _, d := range s.downloads {
		entry, err := s.create(z, d.name, 0o644, zip.Deflate)
		if err == nil {
			err = s.Sandbox.Download(ctx, d.source, &limitedWriter{w: entry, left: s.limit})
		}
		if err != nil {
			s.report(fmt.Errorf("copy %s: %w", d.source, err))
		}
	}
	if len(s.archived) > 0 {
		s.report(s.writeArchived(ctx, z))
	}
	entry, err := s.create(z, ManifestFile, 0o644, zip.Deflate)
	if err == nil {
		encoder := json.NewEncoder(entry)
		encoder.SetIndent("", "  ")
		err = errors.Join(encoder.Encode(s.Manifest), z.Close())
	}
	return cmp.Or(context.Cause(ctx), err)
}

func (s *saver) create(z *zip.Writer, name string, mode fs.FileMode, method uint16) (io.Writer, error) {
	h := &zip.FileHeader{Name: name, Method: method, Modified: s.started}
	h.SetMode(mode)
	return z.CreateHeader(h)
}

// A stoppingWriter ends a save at its first failure, which the sandbox would ignore.
type stoppingWriter struct {
	io.Writer
	stop context.CancelCauseFunc
}

func (w stoppingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		w.stop(err)
	}
	return n, err
}
