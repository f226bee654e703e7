package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/verify"
)

// Format is the format version of new populations and packs. A sample has that of its population.
const Format = formatV4

// formatV2 adds the results of model calls and restores.
const formatV2 = "creto-audit/v2"

// formatV3 tells the confirmations of an agent's owner from approvals, and spare reservations from
// model calls.
const formatV3 = "creto-audit/v3"

// formatV1 is still verified and sampled. It has no results of model calls and no restores.
const formatV1 = "creto-audit/v1"

// The input files of a directory. All other files are derived from them, except a sample's evidence.
const (
	manifestFile    = "audit.json"
	logFile         = "log.creto-complete"
	delegationsFile = "delegations.txt"
	namesFile       = "names.json"
)

// Limits of a manifest.
const (
	MaxSampleSize   = 10_000
	maxSeedBytes    = 256
	maxKinds        = 64
	maxManifestSize = 64 << 10
)

// The types of directory.
const (
	TypePopulation = "population"
	TypeSample     = "sample"
	TypePack       = "pack"
)

// Manifest says what to derive from the log.
type Manifest struct {
	Format string    `json:"format"`
	Type   string    `json:"type"`
	From   time.Time `json:"from"`
	To     time.Time `json:"to"` // exclusive

	// A population or sample has the entries of Population. Kinds, if set, narrows them.
	Population string   `json:"population,omitempty"`
	Kinds      []string `json:"kinds,omitempty"`

	Size       int    `json:"size,omitempty"`
	Seed       string `json:"seed,omitempty"`
	SelectOnly bool   `json:"select_only,omitempty"` // the sample has no evidence files

	Frameworks []string `json:"frameworks,omitempty"`

	// Replay, if set in a pack, is filled by the builder.
	Replay *ReplayCounts `json:"replay_unproved,omitempty"`

	// Restores copies those that the builder's trust file shows, because the derived files must not
	// depend on the verifier's. Verification compares the two.
	Restores []KeyChange `json:"restores,omitempty"`
}

func (m *Manifest) v1() bool { return m.Format == formatV1 }

// hasOwners reports whether the format is v3 or later.
func (m *Manifest) hasOwners() bool { return m.Format == formatV3 || m.Format == formatV4 }

var kindPattern = regexp.MustCompile(`^[a-z][a-z0-9_.]{0,63}\*?$`)

// Check validates everything except the format and the period.
func (m *Manifest) Check() error {
	switch m.Type {
	case TypePack:
		if len(m.Frameworks) == 0 {
			return errors.New("a pack needs at least one framework")
		}
		for _, name := range m.Frameworks {
			if !slices.Contains(Frameworks(), name) {
				return fmt.Errorf("unknown framework %q; use %s", name, strings.Join(Frameworks(), ", "))
			}
		}
		return nil
	case TypeSample:
		if m.Size < 1 || m.Size > MaxSampleSize {
			return fmt.Errorf("the sample size is %d; use 1 to %d", m.Size, MaxSampleSize)
		}
		if m.Seed == "" || len(m.Seed) > maxSeedBytes || visible(m.Seed) != m.Seed {
			return fmt.Errorf("the seed must be 1 to %d bytes of text without control characters", maxSeedBytes)
		}
	case TypePopulation:
	default:
		return fmt.Errorf("unknown type %q", m.Type)
	}
	if !slices.Contains(Populations(), m.Population) {
		return fmt.Errorf("unknown population %q; use %s", m.Population, strings.Join(Populations(), ", "))
	}
	if len(m.Kinds) > maxKinds {
		return fmt.Errorf("%d kinds are too many; use at most %d", len(m.Kinds), maxKinds)
	}
	for _, kind := range m.Kinds {
		if !kindPattern.MatchString(kind) {
			return fmt.Errorf("%q is not an event kind; use a name such as policy.publish, or a prefix such as approval.*", kind)
		}
		if err := findList(m.Population).inV4().checkKind(kind); err != nil {
			return err
		}
	}
	return nil
}

// hasUnknownName reports whether the manifest names something that a newer release may have added.
func (m *Manifest) hasUnknownName() bool {
	unknown := func(name string, known ...string) bool { return name != "" && !slices.Contains(known, name) }
	return unknown(m.Type, TypePopulation, TypeSample, TypePack) || unknown(m.Population, Populations()...) ||
		slices.ContainsFunc(m.Frameworks, func(name string) bool { return unknown(name, Frameworks()...) })
}

func parseManifest(data []byte) (*Manifest, error) {
	var version struct {
		Format string `json:"format"`
	}
	if err := json.Unmarshal(data, &version); err != nil {
		return nil, errors.New("not a JSON object with a format")
	}
	if !slices.Contains([]string{formatV1, formatV2, formatV3, formatV4}, version.Format) {
		err := fmt.Errorf("the format is %q, and this release reads %s to %s", version.Format, formatV1, formatV4)
		if strings.HasPrefix(version.Format, "creto-audit/v") {
			err = fmt.Errorf("%w; it %w", err, verify.ErrNewerVersion)
		}
		return nil, err
	}
	m := new(Manifest)
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	err := d.Decode(m)
	switch {
	case err != nil && json.Unmarshal(data, new(Manifest)) == nil:
		return nil, fmt.Errorf("a field is unknown and %w", verify.ErrNewerVersion)
	case err != nil || m.v1() && m.Restores != nil || m.Replay != nil && m.Type != TypePack || len(m.Restores) > maxRestores:
		return nil, errors.New("a field is unknown or has an invalid value")
	case m.hasUnknownName():
		return nil, fmt.Errorf("its type, population or framework is unknown and %w", verify.ErrNewerVersion)
	}
	return m, m.Check()
}

// IsDirectory reports whether path is a directory with a manifest.
func IsDirectory(path string) bool {
	_, err := os.Lstat(filepath.Join(path, manifestFile))
	return err == nil
}

// Enclosing returns the audit directory that contains a file, or "".
func Enclosing(file string) string {
	dir := filepath.Dir(file)
	for _, d := range []string{dir, filepath.Join(dir, "..")} { // entries/ and items/ are one level down
		if IsDirectory(d) {
			return d
		}
	}
	return ""
}

// Inside returns the audit directories directly inside a directory.
func Inside(dir string) (found []string) {
	entries, _ := os.ReadDir(dir) // anything else has none
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); e.IsDir() && IsDirectory(path) {
			found = append(found, path)
		}
	}
	return found
}
