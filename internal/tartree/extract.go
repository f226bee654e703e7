package tartree

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Limits of one archive.
const (
	MaxEntries = 1_000_000
	MaxDepth   = 256
)

// maxNamedLinks is how many external links an error names.
const maxNamedLinks = 5

// Errors that an option can prevent. An existing file gives fs.ErrExist.
var (
	ErrTooLarge      = errors.New("the size limit was reached")
	ErrExternalLinks = errors.New("symbolic links that can lead outside the directory")
)

var errTooMany = fmt.Errorf("the directory has more than %d entries or %d levels", MaxEntries, MaxDepth)

// Options say what an archive may do.
type Options struct {
	MaxBytes uint64 // of all files together
	Replace  bool   // replace existing files and links
	// ExternalLinks allows symbolic links that can lead outside the destination. Without it, Extract
	// copies everything else and then returns ErrExternalLinks.
	ExternalLinks bool
	// Trusted allows hard links, ignores the umask and sets the modes of existing directories.
	Trusted bool
	// Skipped, if not nil, is called for each FIFO or device.
	Skipped func(name string)
}

// Extract merges an archive into dir, which it creates. It writes nothing outside dir, and never
// writes through a symbolic link below it. After an error, the files that were complete remain.
func Extract(r io.Reader, dir string, o Options) (err error) {
	archive := tar.NewReader(r)
	h, next := archive.Next()
	if next != nil && next != io.EOF {
		return next // before dir is created
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	x := &extractor{Options: o, root: root, buf: make([]byte, bufferSize)}
	defer func() { err = cmp.Or(err, x.leave(0)) }()
	for ; next == nil; h, next = archive.Next() {
		if err := x.extract(h, archive); err != nil {
			return fmt.Errorf("%.512q: %w", h.Name, withoutPath(err))
		}
	}
	if next != io.EOF {
		return next
	}
	if x.externalCount > 0 {
		return fmt.Errorf("copied all except %w: %.512q (%d in total)", ErrExternalLinks, x.external, x.externalCount)
	}
	return nil
}

// withoutPath drops the file name from a system error. It is temporary, or untrusted and unquoted.
func withoutPath(err error) error {
	switch e := err.(type) {
	case *fs.PathError:
		return e.Err
	case *os.LinkError:
		return e.Err
	}
	return err
}

type extractor struct {
	Options
	root *os.Root
	open []*directory // from below root down to the current directory
	buf  []byte

	entries, directories int
	external             []string
	externalCount        int
}

// A directory stays writable while it is open, and gets its final mode when it is closed.
type directory struct {
	*os.Root
	name            string
	mode, finalMode fs.FileMode
}

func (x *extractor) extract(h *tar.Header, content io.Reader) error {
	if x.entries++; x.entries > MaxEntries {
		return errTooMany
	}
	if h.Typeflag == tar.TypeXGlobalHeader { // git archive writes one
		return nil
	}
	names, err := split(h.Name)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		if h.Typeflag != tar.TypeDir {
			return errInvalidName
		}
		return nil
	}
	depth, mode := len(names)-1, fs.FileMode(h.Mode).Perm()
	if err := x.enter(names[:depth]); err != nil {
		return err
	}
	name := names[depth]
	switch h.Typeflag {
	case tar.TypeDir:
		if err = x.descend(name, mode); err == nil && x.Trusted {
			x.open[depth].finalMode = mode
		}
		return err
	case tar.TypeReg, tar.TypeGNUSparse:
		return x.install(name, func(temp string) error { return x.writeFile(temp, h, content) })
	case tar.TypeSymlink:
		if !x.ExternalLinks && isExternal(h.Linkname, depth) {
			if x.externalCount++; x.externalCount <= maxNamedLinks {
				x.external = append(x.external, h.Name)
			}
			return nil
		}
		return x.install(name, func(temp string) error { return x.current().Symlink(h.Linkname, temp) })
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock:
		if x.Skipped != nil {
			x.Skipped(h.Name)
		}
		return nil
	case tar.TypeLink:
		if x.Trusted {
			return x.link(h.Linkname, filepath.Join(names...))
		}
	}
	return fmt.Errorf("unsupported entry type %q", h.Typeflag)
}

var errInvalidName = errors.New("invalid file name")

// split returns the elements of a relative path.
func split(name string) ([]string, error) {
	names := slices.DeleteFunc(strings.Split(name, "/"), func(s string) bool { return s == "" || s == "." })
	invalid := func(s string) bool { return !filepath.IsLocal(s) || strings.ContainsRune(s, filepath.Separator) }
	switch {
	case strings.HasPrefix(name, "/"), slices.ContainsFunc(names, invalid):
		return nil, errInvalidName
	case len(names) > MaxDepth:
		return nil, errTooMany
	}
	return names, nil
}

// isExternal reports whether a link that is depth directories below the root can lead outside it.
// A ".." after a name always can, because that name may be another link.
func isExternal(target string, depth int) bool {
	target = filepath.ToSlash(target)
	if strings.HasPrefix(target, "/") || filepath.VolumeName(target) != "" {
		return true
	}
	for name := range strings.SplitSeq(target, "/") {
		switch name {
		case "", ".":
		case "..":
			if depth--; depth < 0 {
				return true
			}
		default:
			depth = 0
		}
	}
	return false
}

func (x *extractor) current() *os.Root {
	if len(x.open) == 0 {
		return x.root
	}
	return x.open[len(x.open)-1].Root
}

// enter makes a directory the current one, and creates it if the archive has not.
func (x *extractor) enter(names []string) error {
	shared := 0
	for shared < min(len(names), len(x.open)) && x.open[shared].name == names[shared] {
		shared++
	}
	err := x.leave(shared)
	for i := shared; i < len(names) && err == nil; i++ {
		err = x.descend(names[i], 0o755)
	}
	return err
}

// descend opens a child of the current directory. If it is missing, it is created with mode.
func (x *extractor) descend(name string, mode fs.FileMode) error {
	const owner = 0o700
	parent := x.current()
	err := parent.Mkdir(name, mode|owner)
	created := err == nil
	info, statErr := parent.Lstat(name)
	if statErr != nil {
		return cmp.Or(err, statErr)
	}
	if !info.IsDir() {
		return fmt.Errorf("%q exists and is not a directory", name)
	}
	d := &directory{name: name, mode: info.Mode(), finalMode: info.Mode()}
	if created {
		if x.directories++; x.directories > MaxEntries {
			return errTooMany
		}
		d.finalMode &^= owner &^ mode
	} else if x.Replace && d.mode&owner != owner {
		d.mode |= owner
		if err := parent.Chmod(name, d.mode); err != nil {
			return err
		}
	}
	if d.Root, err = parent.OpenRoot(name); err == nil {
		x.open = append(x.open, d)
	}
	return err
}

// leave closes the directories below a depth.
func (x *extractor) leave(depth int) (err error) {
	for i := len(x.open) - 1; i >= depth; i-- {
		d := x.open[i]
		x.open = x.open[:i]
		d.Close()
		if d.finalMode.Perm() != d.mode.Perm() {
			err = cmp.Or(err, x.current().Chmod(d.name, d.finalMode))
		}
	}
	return err
}

// install creates an entry under a temporary name and renames it, so that a failure leaves neither
// a partial file nor a damaged old one.
func (x *extractor) install(name string, create func(temp string) error) error {
	dir := x.current()
	if info, err := dir.Lstat(name); err == nil {
		if info.IsDir() {
			return errors.New("a directory of that name exists")
		}
		if !x.Replace {
			return fs.ErrExist
		}
	}
	temp := fmt.Sprintf(".creto-%016x", rand.Uint64())
	err := create(temp)
	if err == nil {
		err = dir.Rename(temp, name)
	}
	if err != nil {
		_ = dir.Remove(temp) // it may not have been created
	}
	return err
}

func (x *extractor) writeFile(name string, h *tar.Header, content io.Reader) error {
	if uint64(h.Size) > x.MaxBytes {
		return ErrTooLarge
	}
	x.MaxBytes -= uint64(h.Size)
	mode := fs.FileMode(h.Mode).Perm()
	f, err := x.current().OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, content, x.buf) // File.ReadFrom would allocate a buffer
	if err == nil && x.Trusted {
		err = f.Chmod(mode)
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	return x.current().Chtimes(name, h.ModTime, h.ModTime)
}

// link creates a hard link in the current directory. Both paths are relative to the root.
func (x *extractor) link(target, name string) error {
	source, err := x.root.Lstat(target)
	if err != nil {
		return err
	}
	if existing, err := x.root.Lstat(name); err == nil && os.SameFile(source, existing) {
		return nil // a rename would leave the temporary name behind
	}
	dir, base := filepath.Split(name)
	return x.install(base, func(temp string) error { return x.root.Link(target, dir+temp) })
}
