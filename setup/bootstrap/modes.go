package bootstrap

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/server/datadir"
)

// RestrictKeys removes group access from a node's keys. Kubernetes adds that access to every file
// on a volume when it applies fsGroup, and a node refuses such keys.
func RestrictKeys(dir string) error {
	for _, sub := range []string{datadir.KeysDir, datadir.SVIDDir, datadir.CADir} {
		err := filepath.WalkDir(filepath.Join(dir, sub), func(name string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			return os.Chmod(name, 0o600)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Chmod(dir, 0o700)
}

// CopySecrets copies the files of a mounted Secret to a directory, for their owner only. Mounted
// files belong to root, so a pod can read them only if its group can.
func CopySecrets(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "..") { // the kubelet's directories; the files link into them
			continue
		}
		data, err := boundedfile.Read(filepath.Join(from, e.Name()), maxArchive)
		if err != nil {
			return err
		}
		if err := datadir.ReplaceFile(filepath.Join(to, e.Name()), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
