package policy

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// The files of a policy directory. Only TotalsFile and TestsFile are optional, so that a misnamed
// file cannot publish a more permissive policy.
const (
	HardFile   = "hard.cedar"
	SoftFile   = "soft.cedar"
	ChainsFile = "chains.yaml"
	TotalsFile = "totals.yaml"
	TestsFile  = "tests.yaml"
)

// Source is the text of a policy.
type Source struct {
	Hard, Soft, Chains, Totals string
	// The names of the files, for errors.
	HardName, SoftName, ChainsName, TotalsName string
}

// ReadDir reads a policy directory.
func ReadDir(dir string) (*Source, error) {
	s := &Source{HardName: filepath.Join(dir, HardFile), SoftName: filepath.Join(dir, SoftFile), ChainsName: filepath.Join(dir, ChainsFile)}
	hard, hardErr := textfile.Read(s.HardName, kind.MaxPolicyBytes)
	soft, softErr := textfile.Read(s.SoftName, kind.MaxPolicyBytes)
	chains, chainsErr := textfile.Read(s.ChainsName, kind.MaxChainsBytes)
	s.TotalsName = filepath.Join(dir, TotalsFile)
	totals, totalsErr := textfile.Read(s.TotalsName, kind.MaxPolicyBytes)
	if errors.Is(totalsErr, fs.ErrNotExist) {
		totalsErr = checkNoMisnamedTotals(dir)
	}
	if err := cmp.Or(hardErr, softErr, chainsErr, totalsErr); err != nil {
		return nil, err
	}
	s.Hard, s.Soft, s.Chains, s.Totals = string(hard), string(soft), string(chains), string(totals)
	return s, s.AddGroupChains()
}

func checkNoMisnamedTotals(dir string) error {
	for _, name := range []string{"totals.yml", "total.yaml"} {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%s is not read; rename it to %s", filepath.Join(dir, name), TotalsFile)
		}
	}
	return nil
}

// HasFiles reports whether dir contains at least one of the files that ReadDir reads.
func HasFiles(dir string) bool {
	return slices.ContainsFunc([]string{HardFile, SoftFile, ChainsFile}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	})
}

// HasRules reports whether valid Cedar text contains more than comments.
func HasRules(text string) bool {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
			return true
		}
	}
	return false
}

// WriteDir creates a policy directory, which must not exist.
func (s *Source) WriteDir(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	files := map[string]string{HardFile: s.Hard, SoftFile: s.Soft, ChainsFile: s.Chains}
	if s.Totals != "" {
		files[TotalsFile] = s.Totals
	}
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
	if b.Totals, err = EncodeTotals(s.Totals); err != nil {
		return nil, fmt.Errorf("read totals %s: %w", s.TotalsName, err)
	}
	return b, nil
}

// Body is Encode with the checks that the server makes. Errors in the Cedar text are an
// authz.PolicyErrors, with the name of the file in place of the set.
func (s *Source) Body(resolve Resolver) (*kind.PublishBody, error) {
	b, err := s.Encode(resolve)
	if err != nil {
		return nil, err
	}
	if err := oversight.CheckPolicy(b); err != nil {
		list, _ := errors.AsType[authz.PolicyErrors](err)
		files := map[string]string{authz.SetHard: s.HardName, authz.SetSoft: s.SoftName}
		for _, e := range list {
			e.Set = cmp.Or(files[e.Set], e.Set)
		}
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

// Starter returns the text of a starter policy.
func Starter(name string) (*Source, error) {
	if !slices.Contains(Starters(), name) {
		return nil, fmt.Errorf("unknown starter policy %q: choose one of %s", name, strings.Join(Starters(), ", "))
	}
	s := &Source{Hard: starterFile(name, HardFile), Soft: starterFile(name, SoftFile), Chains: starterFile(name, ChainsFile), Totals: starterFile(name, TotalsFile)}
	if name == "engineering" {
		s.Hard, s.Soft = engineeringRules()
	}
	return s, nil
}

// starterFile returns "" if the starter has no such file.
func starterFile(starter, name string) string {
	text, _ := starters.ReadFile("starters/" + starter + "/" + name)
	return string(text)
}

// WriteStarter writes a starter policy and its tests to a new or empty directory.
func WriteStarter(name, dir string) error {
	if _, err := Starter(name); err != nil {
		return err
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("write starter policy to %s: %w", dir, fs.ErrExist)
	}
	files, err := fs.Sub(starters, "starters/"+name)
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, files); err != nil || name != "engineering" {
		return err
	}
	hard, soft := engineeringRules()
	return errors.Join(os.WriteFile(filepath.Join(dir, HardFile), []byte(hard), 0o666), os.WriteFile(filepath.Join(dir, SoftFile), []byte(soft), 0o666))
}

// engineeringRules completes the engineering starter with the hard rules of coding-agents, and with
// its rules for files and tools, which then ask the owner, except in a run.
func engineeringRules() (hard, soft string) {
	strict := starterFile("coding-agents", SoftFile)
	shared := strings.ReplaceAll(strict[strings.Index(strict, "// Names are"):], `@oversight("tools")`, `@oversight("owner")`)
	shared = strings.ReplaceAll(shared, "\n};", "\n}\n"+`unless { principal in Group::"`+authz.GroupSandbox+`" };`)
	return starterFile("coding-agents", HardFile), starterFile("engineering", SoftFile) + "\n" + shared
}
