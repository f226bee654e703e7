package update

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/update"
)

// PreviousSuffix is appended to the path of a replaced binary.
const PreviousSuffix = ".previous"

func fileMode(executable bool) fs.FileMode {
	if executable {
		return 0o755
	}
	return 0o644
}

// Find returns the first of the named files that the release has.
func (r *Release) Find(names ...string) (update.File, error) {
	for _, name := range names {
		if i := slices.IndexFunc(r.Files, func(f update.File) bool { return f.Name == name }); i >= 0 {
			return r.Files[i], nil
		}
	}
	var all []string
	for _, f := range r.Files {
		all = append(all, f.Name)
	}
	return update.File{}, fmt.Errorf("the bundle has no file %s; it has %s", strings.Join(names, " or "), strings.Join(all, ", "))
}

// Extract writes files of the bundle to a new directory, which appears only after the whole bundle
// has been verified.
func (r *Reader) Extract(dir string, files []update.File) error {
	dir = filepath.Clean(dir)
	if _, err := os.Lstat(dir); err == nil {
		return fmt.Errorf("%s: %w", dir, fs.ErrExist)
	}
	return r.stage(dir, files, func(staged string) error {
		if err := os.Chmod(staged, 0o755); err != nil {
			return err
		}
		return os.Rename(staged, dir)
	})
}

// Replace verifies the bundle and atomically puts one of its executables at path. It keeps the file
// that was there at path+PreviousSuffix. If path already has the new content, nothing changes, so
// a repeated call does not lose the previous binary.
func (r *Reader) Replace(path string, f update.File) (changed bool, err error) {
	if !f.Executable {
		return false, fmt.Errorf("%s in the bundle is not an executable", f.Name)
	}
	old, err := os.Lstat(path)
	exists := err == nil
	if !exists && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if exists && !old.Mode().IsRegular() {
		return false, fmt.Errorf("%s is a directory, link or device; give the path of the binary itself", path)
	}
	if exists && uint64(old.Size()) == f.Size {
		if digest, err := copyFile(io.Discard, path, f.Size); err == nil && digest == f.SHA256 {
			return false, r.readFiles(func(update.File, io.Reader) error { return nil })
		}
	}
	err = r.stage(path, []update.File{f}, func(staged string) error {
		if exists {
			// With a hard link, path never disappears. No file in a bundle starts with a dot.
			link := filepath.Join(staged, PreviousSuffix)
			if err := os.Link(path, link); err != nil {
				return err
			}
			if err := os.Rename(link, path+PreviousSuffix); err != nil {
				return err
			}
		}
		return os.Rename(filepath.Join(staged, f.Name), path)
	})
	return err == nil, err
}

// stage writes files to a private directory beside target, and calls commit if the bundle is intact.
func (r *Reader) stage(target string, files []update.File, commit func(staged string) error) error {
	staged, err := os.MkdirTemp(filepath.Dir(target), ".creto-update-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(staged)
	err = r.readFiles(func(f update.File, content io.Reader) error {
		if !slices.Contains(files, f) {
			return nil
		}
		out, err := os.OpenFile(filepath.Join(staged, f.Name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, content)
		return errors.Join(err, out.Chmod(fileMode(f.Executable)), out.Sync(), out.Close())
	})
	if err != nil {
		return err
	}
	return commit(staged)
}
