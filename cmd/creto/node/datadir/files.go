package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lib/textfile"
)

// WriteSecret creates a file that only its owner can read and that must not exist, synced.
func WriteSecret(path string, data []byte) error { return CreateFile(path, data, 0o600) }

func CreateFile(path string, data []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("create %s: %w", filepath.Base(path), err)
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// ReadSecret reads a file of exactly size bytes that others cannot read, where the system has modes.
func ReadSecret(path string, size int) ([]byte, error) {
	b, err := readSecret(path, size)
	if err == nil && len(b) != size {
		return nil, fmt.Errorf("load secret %s: not %d bytes", path, size)
	}
	return b, err
}

// maxText bounds a secret that is text.
const maxText = 4096

// ReadWords is ReadSecret for secrets that are text, one a line.
func ReadWords(path string) ([]string, error) {
	b, err := readSecret(path, maxText)
	words := strings.Fields(string(textfile.DecodeOrKeep(b)))
	if err == nil && (len(words) == 0 || len(b) > maxText) {
		return nil, fmt.Errorf("load secret %s: it is empty, or larger than %d bytes", path, maxText)
	}
	return words, err
}

// readSecret reads a file that others cannot read, and at most one byte more than most.
func readSecret(path string, most int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("load secret: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("load secret: %w", err)
	}
	if info.Mode().Perm()&0o077 != 0 && os.PathSeparator == '/' {
		return nil, fmt.Errorf("load secret %s: mode %#o lets others read it", path, info.Mode().Perm())
	}
	b, err := io.ReadAll(io.LimitReader(f, int64(most)+1))
	if err != nil {
		return nil, fmt.Errorf("load secret %s: %w", path, err)
	}
	return b, nil
}

// ReplaceFile writes a file whole or not at all.
func ReplaceFile(path string, data []byte, mode os.FileMode) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	_, err = tmp.Write(data)
	if err := errors.Join(err, tmp.Chmod(mode), tmp.Sync(), tmp.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Join(err, os.Remove(tmp.Name())))
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Join(err, os.Remove(tmp.Name())))
	}
	return nil
}

// emptyDir makes a directory and refuses one that has something in it, but for these names.
func emptyDir(path string, but ...string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return fmt.Errorf("read directory: %w", err)
	}
	for _, e := range entries {
		if !slices.Contains(but, e.Name()) {
			return fmt.Errorf("directory %s is not empty: %w", path, fs.ErrExist)
		}
	}
	return nil
}

func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if int64(len(b)) > limit {
		return nil, fmt.Errorf("%s is longer than %d bytes", filepath.Base(name), limit)
	}
	return b, nil
}

// ClearDir removes what is in a directory, which was empty when this process began with it.
func ClearDir(dir string) error {
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	for _, e := range entries {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return errors.Join(errs...)
}
