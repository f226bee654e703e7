package nodeupdate

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	// maxArchive is far above the settings with several price lists.
	maxArchive = 256 << 20

	// RotationsFile has the number of rotations of the recovery file, if there was one.
	RotationsFile = "keys/rotations"
	// RetiredKEKPrefix begins the name of a key-encryption key that a rotation still needs.
	RetiredKEKPrefix = "keys/retired-kek-"
	// ProviderPrefix begins the names of a provider's files.
	ProviderPrefix = "keys/provider-"
	// OtherTenantPrefix begins the secrets of other tenants' identity providers.
	OtherTenantPrefix = "keys/other-tenant-"
	// WitnessesPrefix begins the name of the witness policy.
	WitnessesPrefix = "keys/witnesses-"
)

// Files are a node's settings, by their slash-separated path in its directory.
type Files map[string][]byte

// ReadArchive reads the settings in a tar archive.
func ReadArchive(r io.Reader) (Files, error) {
	files, archive := Files{}, tar.NewReader(io.LimitReader(r, maxArchive))
	for room := int64(maxArchive); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read the tar archive: %w", err)
		}
		name := path.Clean(h.Name)
		switch room -= h.Size; {
		case h.Typeflag == tar.TypeDir:
			continue
		case h.Typeflag != tar.TypeReg || !filepath.IsLocal(name):
			return nil, fmt.Errorf("the archive's entry %q is not a file in the node's directory", h.Name)
		case name == datadir.NodeKeyFile:
			return nil, errors.New("the archive is a whole node; pass one of the directories in cluster/update")
		case room < 0:
			return nil, fmt.Errorf("the archive is larger than %d MiB", maxArchive>>20)
		}
		if files[name], err = io.ReadAll(archive); err != nil {
			return nil, fmt.Errorf("read %q from the archive: %w", name, err)
		}
	}
	if files[datadir.ConfigFile] == nil {
		return nil, errors.New("the archive has no node.yaml; pass one of the directories that `creto setup` writes to cluster/update")
	}
	return files, nil
}

// names returns node.yaml last. It has the hash of the other files, so it must not arrive without them.
// The gateways' files come first, so that a running node never takes a new key for that of the old address.
func (f Files) names() []string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(name string) bool { return name == datadir.ConfigFile })
	isKey := func(name string) bool { return strings.HasPrefix(name, datadir.KeysDir+"/") }
	keys := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isKey(name) })
	names = append(slices.DeleteFunc(names, isKey), keys...)
	return append(names, datadir.ConfigFile)
}

// Archive returns the input of ReadArchive.
func (f Files) Archive() (*bytes.Buffer, error) {
	out := new(bytes.Buffer)
	w := tar.NewWriter(out)
	for _, name := range f.names() {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(f[name]))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f[name]); err != nil {
			return nil, err
		}
	}
	return out, w.Close()
}

// Write replaces the files in dir. It deletes those whose content is nil.
func (f Files) Write(dir string) error {
	for _, name := range f.names() {
		file := filepath.Join(dir, name)
		var err error
		if f[name] == nil {
			err = os.RemoveAll(file)
		} else {
			err = durable.ReplaceAndSync(file, f[name], 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// current returns what Write would replace in dir. Writing the result undoes that.
func (f Files) current(dir string) (Files, error) {
	before := Files{}
	for name := range f {
		data, err := boundedfile.Read(filepath.Join(dir, name), maxArchive)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		before[name] = data
	}
	return before, nil
}

// RemoveUnused deletes the keys in dir that earlier settings had, and these do not.
func (f Files) RemoveUnused(dir string) (err error) {
	for _, prefix := range []string{RetiredKEKPrefix, ProviderPrefix, OtherTenantPrefix, WitnessesPrefix} {
		names, _ := fs.Glob(os.DirFS(dir), prefix+"*") // the pattern is valid
		for _, name := range names {
			if _, used := f[name]; !used {
				err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
			}
		}
	}
	return err
}

// CheckRotations refuses settings from an outdated recovery file, which would bring old keys back.
func (f Files) CheckRotations(dir string) error {
	text, err := boundedfile.Read(filepath.Join(dir, RotationsFile), 32)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	onNode, _ := strconv.Atoi(string(text)) // 0 without the file
	if inUpdate, _ := strconv.Atoi(string(f[RotationsFile])); inUpdate < onNode {
		return errors.New("these settings have keys that a rotation has replaced; run setup with the current recovery file")
	}
	return nil
}
