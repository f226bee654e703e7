package served

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/yamlfile"
)

const (
	entryFile   = "entry.yaml"
	limitsField = "model_limits"
	maxFileSize = 64 << 20 // above any list of model limits
)

// listKeys has the key of the entries in each type's file.
var listKeys = map[string]string{upstream.Provider: "deployments", upstream.MCPServer: "servers"}

// fileFields are the settings of an entry that name a file. Each copy has its setting's name.
var fileFields = []string{"key_file", limitsField, "google.credentials_file", "guardrail.key_file", "oauth.client_secret_file"}

// settings is a gateway's file as it was loaded.
type settings struct {
	path    string
	entries []upstream.Entry

	// store.add sets the rest.
	text   []byte
	values map[string]any
	keys   map[string]string // the source of each copied key, by the copy's path
}

// store keeps the copies of one type's entries. dir has a directory for each, and the composed file.
type store struct{ dir, entryType string }

// nameOf returns the name of an entry's directory.
func (s store) nameOf(e upstream.Entry) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", e.Name, e.Address, e.Settings))
	return fmt.Sprintf("%s-%x", s.entryType, sum[:16])
}

func (s store) has(e upstream.Entry) bool {
	_, err := os.Stat(filepath.Join(s.dir, s.nameOf(e), entryFile))
	return err == nil
}

// add copies each entry of a file.
func (s store) add(file *settings) (err error) {
	if file.text, err = yamlfile.Read(file.path); err != nil {
		return err
	}
	if err := yaml.Unmarshal(file.text, &file.values); err != nil {
		return fmt.Errorf("%s: %w", file.path, err)
	}
	list, _ := file.values[listKeys[s.entryType]].([]any)
	list = slices.DeleteFunc(list, func(entry any) bool { return entry == nil })
	file.keys = map[string]string{}
	for i, e := range file.entries {
		var values map[string]any
		if len(list) == len(file.entries) {
			values, _ = list[i].(map[string]any)
		}
		if values == nil {
			return fmt.Errorf("%s changed while it was read; reload the node", file.path)
		}
		if err := s.addEntry(file, e, values); err != nil {
			return fmt.Errorf("copy %s: %w", upstream.Label(e.Type, e.Name), err)
		}
	}
	return os.MkdirAll(s.dir, 0o700)
}

// addEntry writes entryFile last, so that a crash leaves no entry without its keys.
func (s store) addEntry(file *settings, e upstream.Entry, values map[string]any) error {
	dir := filepath.Join(s.dir, s.nameOf(e))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, field := range fileFields {
		parent, key := values, field
		if section, rest, nested := strings.Cut(field, "."); nested {
			parent, _ = values[section].(map[string]any)
			key = rest
		}
		source, _ := parent[key].(string)
		target := filepath.Join(dir, field)
		if source != "" {
			if !filepath.IsAbs(source) {
				source = filepath.Join(filepath.Dir(file.path), source)
			}
			parent[key] = s.nameOf(e) + "/" + field
			if field != limitsField {
				file.keys[target] = source
			}
		}
		data, err := readOptional(source)
		if err != nil {
			return err
		}
		if err := replace(target, data); err != nil { // the gateway reports a key that is missing
			return err
		}
	}
	text, err := yamlfile.MarshalConfig(values)
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, entryFile), text)
}

// compose writes a gateway's file with the copies of some entries, and returns its path.
func (s store) compose(file *settings, entries []upstream.Entry) (string, error) {
	list := []any{}
	for _, e := range entries {
		var values map[string]any
		text, err := yamlfile.Read(filepath.Join(s.dir, s.nameOf(e), entryFile))
		if err == nil {
			err = yaml.Unmarshal(text, &values)
		}
		if err != nil {
			return "", err
		}
		list = append(list, values)
	}
	values := map[string]any{}
	maps.Copy(values, file.values)
	values[listKeys[s.entryType]] = list
	text, err := yamlfile.MarshalConfig(values)
	if err != nil {
		return "", err
	}
	path := filepath.Join(s.dir, filepath.Base(file.path))
	return path, replace(path, text)
}

// prune deletes the copies of all other entries. The next call deletes what this one could not.
func (s store) prune(keep []upstream.Entry) {
	names, _ := fs.Glob(os.DirFS(s.dir), s.entryType+"-*") // the pattern is valid
	for _, name := range names {
		if !slices.ContainsFunc(keep, func(e upstream.Entry) bool { return s.nameOf(e) == name }) {
			_ = os.RemoveAll(filepath.Join(s.dir, name))
		}
	}
}

// refresh copies the keys that have changed without their entries. An update of the host can write a
// key just before the file that gives it another address. A key is therefore copied only if the last
// call has seen it too, and the file is still as it was loaded. seen and the result have the digests of
// the keys that wait for this.
func (s store) refresh(file *settings, seen map[string]string) (waiting map[string]string, errs error) {
	waiting = map[string]string{}
	for target, source := range file.keys {
		data, err := readOptional(source)
		if errs = errors.Join(errs, err); err != nil || hasContent(target, data) {
			continue
		}
		if text, err := yamlfile.Read(file.path); err != nil || !bytes.Equal(text, file.text) {
			return nil, errs
		}
		if digest := fmt.Sprintf("%x", sha256.Sum256(data)); seen[target] != digest {
			waiting[target] = digest
		} else {
			errs = errors.Join(errs, replace(target, data))
		}
	}
	return waiting, errs
}

// readOptional returns nil without a path or a file.
func readOptional(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	data, err := boundedfile.Read(path, maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, data...), err
}

func hasContent(path string, data []byte) bool {
	old, err := readOptional(path)
	return err == nil && (old == nil) == (data == nil) && bytes.Equal(old, data)
}

// replace deletes the file if data is nil. It writes only a change, so a node with a full disk still starts.
func replace(path string, data []byte) error {
	switch {
	case hasContent(path, data):
		return nil
	case data == nil:
		return os.Remove(path)
	}
	return durable.ReplaceAndSync(path, data, 0o600)
}
