package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/ledger"
)

const (
	skipDir    = "skip" // orders that the admins have signed, one file for each entry
	skipSuffix = ".skip"
)

// Skips reads the orders that a node was given.
func Skips(dataDir string) ([][]byte, error) {
	entries, err := os.ReadDir(filepath.Join(dataDir, skipDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read orders to skip: %w", err)
	}
	var out [][]byte
	for _, e := range entries {
		if filepath.Ext(e.Name()) != skipSuffix {
			continue
		}
		b, err := ReadFile(filepath.Join(dataDir, skipDir, e.Name()), ledger.MaxSignedSkip)
		if err != nil {
			return nil, fmt.Errorf("read order to skip: %w", err)
		}
		out = append(out, b)
	}
	return out, nil
}

// KeepSkip writes the order to step over an entry where the node looks for it at its start.
func KeepSkip(dataDir string, index uint64, raw []byte) (path string, err error) {
	dir := filepath.Join(dataDir, skipDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("create directory: %w", err)
	}
	path = filepath.Join(dir, fmt.Sprintf("%020d%s", index, skipSuffix))
	return path, CreateFile(path, raw, 0o600)
}
