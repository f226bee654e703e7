package hosts

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/tartree"
	"github.com/creto-systems/creto/server/datadir"
)

// A run with --ssh can fail before a new node has reached its host. The node's keys then wait for the
// next run under the recovery file's passphrase.

const (
	sealedSuffix  = ".encrypted"
	maxSealedSize = 256 << 20
)

// keyDirs returns the paths of the nodes' directories that hold keys, each with a suffix.
// A run without the recovery file has no passphrase, so it gets none.
func (s *Set) keyDirs(suffix string) (paths []string) {
	if !s.Recovery.HasKeys() {
		return nil
	}
	for _, sub := range []string{datadir.KeysDir, datadir.CADir, datadir.SVIDDir} {
		names, _ := fs.Glob(os.DirFS(s.Dir), "node*/"+sub+suffix) // the pattern is valid
		for _, name := range names {
			paths = append(paths, filepath.Join(s.Dir, name))
		}
	}
	return paths
}

// sealKeys leaves no unencrypted key in setup's directory, except those of a node that runs there.
func (s *Set) sealKeys() error {
	for _, dir := range s.keyDirs("") {
		if Exists(filepath.Join(dir, "..", datadir.GatewayDir)) {
			continue
		}
		if err := s.sealDir(dir); err != nil {
			return fmt.Errorf("encrypt the keys in %s: %w", dir, err)
		}
	}
	return os.RemoveAll(filepath.Join(s.Dir, "update"))
}

func (s *Set) sealDir(dir string) error {
	if Exists(dir + sealedSuffix) { // unsealing has failed, so dir can be incomplete
		return os.RemoveAll(dir)
	}
	var archive bytes.Buffer
	if err := tartree.Pack(&archive, dir, nil); err != nil {
		return err
	}
	sealed, err := s.Recovery.Encrypt(archive.Bytes())
	if err != nil {
		return err
	}
	if err := durable.ReplaceAndSync(dir+sealedSuffix, sealed, 0o600); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// UnsealKeys undoes sealKeys.
func (s *Set) UnsealKeys() error {
	for _, path := range s.keyDirs(sealedSuffix) {
		sealed, err := datadir.ReadFile(path, maxSealedSize)
		if err != nil {
			return err
		}
		archive, err := s.Recovery.Decrypt(sealed)
		if err != nil {
			return fmt.Errorf("decrypt %s: %w", path, err)
		}
		dir, options := strings.TrimSuffix(path, sealedSuffix), tartree.Options{MaxBytes: maxSealedSize, Replace: true}
		if err := errors.Join(os.MkdirAll(dir, 0o700), tartree.Extract(bytes.NewReader(archive), dir, options)); err != nil {
			return err
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
