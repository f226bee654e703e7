// Package bootstrap prepares the volumes of a Kubernetes pod for a node or an inference gateway.
//
// A node's directory reaches its volume through a seed: a Secret with an archive of the directory.
// A node that starts twice from the same seed has forgotten its votes and signatures, so [Seed]
// deletes the Secret before the directory becomes usable. A lost volume then finds no seed.
package bootstrap

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/server/datadir"
)

// archiveKey is the key of the archive in a seed.
const archiveKey = "node.tar.gz"

// maxArchive limits an archive's size after decompression.
const maxArchive = 8 << 20

// ErrNoSeed means that a volume has no node and that there is no seed for it.
var ErrNoSeed = errors.New("the volume is empty and its seed does not exist")

// Seed creates dir from the named Secret and deletes the Secret. After an interruption, a second
// call continues. If address is not empty, it must be the node's Raft address.
func Seed(ctx context.Context, api *Kubernetes, name, dir, address string) error {
	staged := dir + ".staged" // complete, but unusable while the Secret exists
	s, err := api.get(ctx, name)
	switch {
	case errors.Is(err, errNoSecret):
		if _, err := os.Stat(staged); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read Secret %s: %w", name, ErrNoSeed)
		}
	case err != nil:
		return err
	default:
		if err := stage(s.Data[archiveKey], staged, address); err != nil {
			return fmt.Errorf("read %s in Secret %s: %w", archiveKey, name, err)
		}
		err := api.delete(ctx, name, s.Metadata.UID)
		if errors.Is(err, errNoSecret) {
			// Another volume may have used it.
			return errors.Join(fmt.Errorf("the Secret %s was deleted while it was being copied: %w", name, ErrNoSeed), os.RemoveAll(staged))
		}
		if err != nil {
			return err
		}
	}
	return durable.Rename(staged, dir)
}

// stage replaces dir with the contents of an archive, if that is a node's directory.
func stage(archive []byte, dir, address string) error {
	tmp := dir + ".tmp"
	if err := errors.Join(os.RemoveAll(dir), os.RemoveAll(tmp), os.MkdirAll(tmp, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := unpack(archive, tmp, datadir.GenesisFile, datadir.NodeKeyFile); err != nil {
		return fmt.Errorf("%w; create it with `tar -czf %s -C NODE_DIRECTORY .`", err, archiveKey)
	}
	if address != "" {
		if _, err := loadOriginal(filepath.Join(tmp, datadir.ConfigFile), address); err != nil {
			return err
		}
	}
	return durable.Rename(tmp, dir)
}

// unpack writes the files of an archive to dir, durably and for their owner only.
func unpack(archive []byte, dir string, required ...string) error {
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return errors.New("missing, or not a gzip file")
	}
	raw, err := io.ReadAll(io.LimitReader(unzipped, maxArchive+1))
	if err != nil {
		return fmt.Errorf("damaged archive: %w", err)
	}
	if len(raw) > maxArchive {
		return fmt.Errorf("the archive holds more than %d MiB", maxArchive>>20)
	}
	for r := tar.NewReader(bytes.NewReader(raw)); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return fmt.Errorf("damaged archive: %w", err)
		}
		name, err := filepath.Localize(path.Clean(h.Name))
		if err != nil || h.Size > maxArchive || h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir {
			return fmt.Errorf("%q is not a small file or a directory below the archive's root", h.Name)
		}
		if name = filepath.Join(dir, name); h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(name, 0o700)
		} else if err = os.MkdirAll(filepath.Dir(name), 0o700); err == nil {
			var data []byte
			if data, err = io.ReadAll(r); err == nil {
				err = datadir.WriteSecret(name, data)
			}
		}
		if err != nil {
			return err
		}
	}
	for _, name := range required {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("the archive has no %s", name)
		}
	}
	return filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return durable.SyncDir(name)
	})
}
