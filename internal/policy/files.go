package policy

import (
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// The files of a policy directory. Only TestsFile is optional, so that a misnamed file cannot
// publish a more permissive policy.
const (
	HardFile   = "hard.cedar"
	SoftFile   = "soft.cedar"
	ChainsFile = "chains.yaml"
	TestsFile  = "tests.yaml"
)

// Source is the text of a policy.
type Source struct {
	Hard, Soft, Chains string
	ChainsName         string // the chain file's name in errors
}

// ReadDir reads a policy directory.
func ReadDir(dir string) (*Source, error) {
	hard, hardErr := textfile.Read(filepath.Join(dir, HardFile), kind.MaxPolicyBytes)
	soft, softErr := textfile.Read(filepath.Join(dir, SoftFile), kind.MaxPolicyBytes)
	chains, chainsErr := textfile.Read(filepath.Join(dir, ChainsFile), kind.MaxChainsBytes)
	if err := cmp.Or(hardErr, softErr, chainsErr); err != nil {
		return nil, err
	}
	return &Source{string(hard), string(soft), string(chains), filepath.Join(dir, ChainsFile)}, nil
}

// WriteDir creates a policy directory, which must not exist.
func (s *Source) WriteDir(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	files := map[string]string{HardFile: s.Hard, SoftFile: s.Soft, ChainsFile: s.Chains}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// Encode returns the policy as it is published. It does not check the Cedar text.
func (s *Source) Encode(resolve Resolver) (*kind.PublishBody, error) {
	chains, err := ParseChains([]byte(s.Chains), resolve)
	if err != nil {
		return nil, fmt.Errorf("read chains %s: %w", s.ChainsName, err)
	}
	b := &kind.PublishBody{Hard: s.Hard, Soft: s.Soft}
	if b.Chains, err = kind.EncodeChains(chains); err != nil {
		return nil, fmt.Errorf("check chains: %w", err)
	}
	return b, nil
}

// Body is Encode with the checks that the server makes. Errors in the Cedar text are an
// authz.PolicyErrors.
func (s *Source) Body(resolve Resolver) (*kind.PublishBody, error) {
	b, err := s.Encode(resolve)
	if err != nil {
		return nil, err
	}
	if err := oversight.CheckPolicy(b); err != nil {
		return nil, fmt.Errorf("check policy: %w", err)
	}
	return b, nil
}

//go:embed starters
var starters embed.FS

// Starters returns the names of the starter policies.
func Starters() []string {
	entries, _ := starters.ReadDir("starters") // embedded, so it exists
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names
}

// WriteStarter writes a starter policy and its tests to a new or empty directory.
func WriteStarter(name, dir string) error {
	if !slices.Contains(Starters(), name) {
		return fmt.Errorf("unknown starter policy %q: choose one of %s", name, strings.Join(Starters(), ", "))
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("write starter policy to %s: %w", dir, fs.ErrExist)
	}
	files, err := fs.Sub(starters, "starters/"+name)
	if err != nil {
		return err
	}
	return os.CopyFS(dir, files)
}
