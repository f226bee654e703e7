package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// searchBuffer is the number of bytes that a search reads at a time.
const searchBuffer = 1 << 20

type searchResult struct {
	files   int
	matches []string // paths
}

// searchFiles searches the regular files in or below roots for a short text.
func searchFiles(ctx context.Context, text []byte, roots ...string) (searchResult, error) {
	var result searchResult
	buf := make([]byte, searchBuffer)
	for _, root := range roots {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err = errors.Join(err, ctx.Err()); err != nil || !entry.Type().IsRegular() {
				return err
			}
			found, err := fileContains(path, text, buf)
			if result.files++; found {
				result.matches = append(result.matches, path)
			}
			return err
		})
		if err != nil {
			return result, fmt.Errorf("search %s: %w", root, err)
		}
	}
	return result, nil
}

// fileContains reads a file in overlapping parts, so that it finds text across their boundaries.
func fileContains(path string, text, buf []byte) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	for offset := int64(0); ; offset += int64(len(buf) - len(text)) {
		n, err := f.ReadAt(buf, offset)
		switch {
		case bytes.Contains(buf[:n], text):
			return true, nil
		case errors.Is(err, io.EOF):
			return false, nil
		case err != nil:
			return false, err
		}
	}
}
