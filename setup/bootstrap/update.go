package bootstrap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

// Update copies an archive of settings from `creto setup` over a node's directory. Its node.yaml
// becomes the original that [Configure] starts from.
func Update(dir, archive, address string) error {
	data, err := boundedfile.Read(archive, maxArchive)
	if err != nil {
		return fmt.Errorf("%w; run `creto setup`, and apply the Secrets that it writes", err)
	}
	tmp := dir + ".update"
	defer os.RemoveAll(tmp)
	if err := errors.Join(os.RemoveAll(tmp), unpack(data, tmp, datadir.ConfigFile)); err != nil {
		return fmt.Errorf("%s: %w", archive, err)
	}
	next, err := loadOriginal(filepath.Join(tmp, datadir.ConfigFile), address)
	if err != nil {
		return err
	}
	current, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		return err
	}
	if next.Inference.Tenant != current.Inference.Tenant {
		return fmt.Errorf("%s is for another cluster than the node on this volume; apply this cluster's Secret, or delete the old volume", archive)
	}
	if err := updateKeys(tmp, dir); err != nil {
		return fmt.Errorf("%s: %w", archive, err)
	}
	return filepath.WalkDir(tmp, func(from string, d fs.DirEntry, err error) error {
		name := from[len(tmp):]
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(dir+name, 0o700)
		case from == filepath.Join(tmp, datadir.ConfigFile):
			return durable.Rename(from, filepath.Join(dir, originalConfig))
		}
		return durable.Rename(from, dir+name)
	})
}

// updateKeys refuses an update with keys from before a rotation, and deletes the keys that it has retired.
func updateKeys(update, dir string) (err error) {
	keys := nodeupdate.Files{}
	names, _ := fs.Glob(os.DirFS(update), datadir.KeysDir+"/*") // the pattern is valid
	for _, name := range names {
		if keys[name], err = boundedfile.Read(filepath.Join(update, name), maxArchive); err != nil {
			return err
		}
	}
	if err := keys.CheckRotations(dir); err != nil {
		return err
	}
	return keys.RemoveUnused(dir)
}
