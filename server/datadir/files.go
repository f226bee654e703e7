package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/secretfile"
)

// WriteSecret creates a file that only its owner can read and that must not exist, synced.
func WriteSecret(path string, data []byte) error { return CreateFile(path, data, 0o600) }

func CreateFile(path string, data []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("create %s: %w", filepath.Base(path), err)
	}
	if err := durable.WriteAndClose(f, data); err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// ReadSecret reads a file of exactly size bytes that others cannot read, where the system has modes.
func ReadSecret(path string, size int) ([]byte, error) {
	b, err := secretfile.ReadPrefix(path, size+1, secretfile.Owner)
	if err != nil {
		return nil, fmt.Errorf("load secret: %w", err)
	}
	if len(b) != size {
		return nil, fmt.Errorf("load secret %s: not %d bytes", path, size)
	}
	return b, nil
}

// ReadWords is ReadSecret for secrets that are text, one a line.
func ReadWords(path string) ([]string, error) {
	text, err := readText(path, false)
	return strings.Fields(text), err
}

// readText reads a secret that is text, from a file that others cannot read.
func readText(path string, keepSpaces bool) (string, error) {
	text, err := secretfile.Read(path, secretfile.Options{Limit: 4096, Access: secretfile.Owner, AnyEncoding: true, KeepSpaces: keepSpaces})
	if err != nil {
		return "", fmt.Errorf("load secret: %w", err)
	}
	return text, nil
}

// ReplaceFile writes a file whole or not at all.
func ReplaceFile(path string, data []byte, mode os.FileMode) error {
	if err := durable.Replace(path, data, mode); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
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

// ReadFile reads a file of at most limit bytes.
func ReadFile(name string, limit int64) ([]byte, error) { return boundedfile.Read(name, limit) }

// ClearDir removes what is in a directory, which was empty when this process began with it.
func ClearDir(dir string) error {
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	for _, e := range entries {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return errors.Join(errs...)
}
