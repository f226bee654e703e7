// Package durable writes, replaces and renames files so that a crash cannot leave partial content.
// To lock a file, use github.com/gofrs/flock.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Private is the mode of a file that only its owner can read and write.
const Private fs.FileMode = 0o600

// WriteAndClose writes data to f, syncs it and closes it. It closes f even after an error.
func WriteAndClose(f *os.File, data []byte) error {
	_, err := f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// Replace creates or replaces a file atomically. The umask does not apply to mode. A crash leaves the
// old content or the new, and possibly a temporary file whose name begins with a dot. Use
// ReplaceAndSync if the old content must not return after a power failure.
func Replace(path string, data []byte, mode fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	if mode != Private { // CreateTemp's mode; some file systems refuse chmod
		err = f.Chmod(mode)
	}
	if err = errors.Join(err, WriteAndClose(f, data)); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// ReplaceAndSync calls Replace and then syncs the file's directory.
func ReplaceAndSync(path string, data []byte, mode fs.FileMode) error {
	if err := Replace(path, data, mode); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Rename renames a file or directory and syncs its old and new parent directories.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	if err := SyncDir(filepath.Dir(to)); err != nil || filepath.Dir(from) == filepath.Dir(to) {
		return err
	}
	return SyncDir(filepath.Dir(from))
}

// SyncDir makes a directory's entries durable. It does nothing on Windows, which cannot sync directories.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// CreateFile writes a file that must not exist, readable by its owner only.
func CreateFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return WriteAndClose(f, data)
}
