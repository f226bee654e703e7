package served

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/access/upstream"
)

// A host that joins while a change request waits gets only the new entries, because setup no longer has
// the old keys. It takes its copies of the old ones from another node.

// Copy has the files of one entry, including its keys, by name.
type Copy map[string][]byte

// Missing returns the ledger's entries that the node would serve if it had their copies.
func (s *Selector) Missing() []upstream.Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Selects() || s.file == nil {
		return nil
	}
	list, err := s.cfg.List()
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(named(list, s.file), func(e upstream.Entry) bool { return !s.lacks(s.file, e) })
}

// Export returns the copy of an entry that the node serves.
func (s *Selector) Export(e upstream.Entry) (Copy, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Selects() || !slices.Contains(s.served, e) {
		return nil, fs.ErrNotExist
	}
	files := Copy{}
	for _, name := range copyFiles() {
		data, err := readOptional(filepath.Join(s.store.dir, s.store.nameOf(e), name))
		if err != nil {
			return nil, err
		}
		if data != nil {
			files[name] = data
		}
	}
	return files, nil
}

// Import stores another node's copy of an entry, unless the node has its own. Follow then serves it.
func (s *Selector) Import(e upstream.Entry, files Copy) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if files[entryFile] == nil {
		return errors.New("the copy lacks the entry's settings")
	}
	if s.store.has(e) {
		return nil
	}
	dir := filepath.Join(s.store.dir, s.store.nameOf(e))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, name := range copyFiles() {
		if err := replace(filepath.Join(dir, name), files[name]); err != nil {
			return err
		}
	}
	return nil
}

// copyFiles ends with entryFile, so that a crash leaves no entry without its keys.
func copyFiles() []string { return slices.Concat(fileFields, []string{entryFile}) }
