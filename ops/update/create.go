package update

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Create writes a bundle of the given files to w. Files are stored under their base names. The
// caller sets the manifest's Version, Created and Level. Equal inputs produce equal bundles.
func Create(w io.Writer, m update.Manifest, paths []string, key nhi.Signer) (*Release, error) {
	paths = slices.SortedFunc(slices.Values(paths), func(a, b string) int {
		return strings.Compare(filepath.Base(a), filepath.Base(b))
	})
	m.V, m.Files = 1, nil
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file", path)
		}
		m.Files = append(m.Files, update.File{Name: filepath.Base(path), Size: uint64(info.Size()), Executable: info.Mode()&0o100 != 0})
	}
	if err := m.Check(); err != nil { // before any file is read
		return nil, err
	}
	for i, path := range paths {
		var err error
		if m.Files[i].SHA256, err = copyFile(io.Discard, path, m.Files[i].Size); err != nil {
			return nil, err
		}
	}
	signed, err := update.Sign(m, key)
	if err != nil {
		return nil, err
	}
	m.ReleaseKey = key.Public().ID()
	encoded := canon.MustMarshal(signed)
	size := uint64(len(encoded))
	if _, err := w.Write(slices.Concat(header(update.ManifestName, size, false, m.Created), encoded, padding(size))); err != nil {
		return nil, err
	}
	for i, f := range m.Files {
		if err := writeEntry(w, paths[i], f, m.Created); err != nil {
			return nil, err
		}
	}
	if _, err := w.Write(trailer[:]); err != nil {
		return nil, err
	}
	return &Release{Manifest: &m, Signed: signed}, nil
}

func writeEntry(w io.Writer, path string, f update.File, created int64) error {
	if _, err := w.Write(header(f.Name, f.Size, f.Executable, created)); err != nil {
		return err
	}
	digest, err := copyFile(w, path, f.Size)
	if err != nil {
		return err
	}
	if digest != f.SHA256 {
		return changedError(path)
	}
	_, err = w.Write(padding(f.Size))
	return err
}

// copyFile copies a file of a known size to w and returns its SHA-256.
func copyFile(w io.Writer, path string, size uint64) (nhi.Digest, error) {
	f, err := os.Open(path)
	if err != nil {
		return nhi.Digest{}, err
	}
	defer f.Close()
	hash := sha256.New()
	n, err := io.Copy(io.MultiWriter(w, hash), io.LimitReader(f, int64(size)+1))
	if err == nil && uint64(n) != size {
		err = changedError(path)
	}
	return nhi.Digest(hash.Sum(nil)), err
}

func changedError(path string) error {
	return fmt.Errorf("%s changed while the bundle was being written", path)
}
