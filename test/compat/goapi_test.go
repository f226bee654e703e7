package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/creto-systems/creto/test/lane"
)

const modulePath = "github.com/creto-systems/creto"

// TestGoAPI fails on an incompatible change to a package that users of the release can import.
func TestGoAPI(t *testing.T) {
	lane.E2E(t)
	for _, change := range goBreaks(loadAPI(t, releaseSource(t)), loadAPI(t, moduleRoot)) {
		t.Error(change)
	}
}

func TestGoAPIDetectsBreaks(t *testing.T) {
	const released = `package ledger
		const SupportedLevel = 7
		const MaxBatch = 10
		type View interface{ Get() }
		type Config struct{ Dir string }
		func Open(Config) {}`
	compile := func(src string) *apidiff.Module {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, "ledger.go", src, 0)
		check(t, err)
		pkg, err := new(types.Config).Check(modulePath+"/"+f.Name.Name, fset, []*ast.File{f}, nil)
		check(t, err)
		return &apidiff.Module{Path: modulePath, Packages: []*types.Package{pkg}}
	}
	for _, e := range []edit{
		{"Dir string", "Dir, Name string", ""},
		{"= 7", "= 8", ""},
		{"= 7", "= 6", "SupportedLevel"},
		{"= 7", "uint32 = 8", "SupportedLevel"},
		{"= 10", "= 11", "MaxBatch"},
		{"Get()", "Get(); Put()", "Put"},
		{"Dir string", "Path string", "Dir"},
		{"Open(Config)", "Open(Config, int)", "Open"},
		{"package ledger", "package moved", "removed"},
	} {
		e.expect(t, goBreaks(compile(released), compile(e.apply(t, released))))
	}
}

func goBreaks(released, current *apidiff.Module) (breaks []string) {
	allowed := []string{
		"./ledger.SupportedLevel: value changed from 7 to 8",
		"./ledger/level.Supported: value changed from 7 to 8",
		"./ledger/verify.MaxFeatureLevel: value changed from 7 to 8",
	}
	for _, c := range apidiff.ModuleChanges(released, current).Changes {
		if !c.Compatible && !slices.Contains(allowed, c.Message) {
			breaks = append(breaks, c.Message)
		}
	}
	return breaks
}

// loadAPI loads the types of the public packages of the module in dir.
func loadAPI(t *testing.T, dir string) *apidiff.Module {
	t.Helper()
	// The flags are those of the binary, so the two builds share the cache.
	cfg := &packages.Config{
		Context: t.Context(), Dir: dir, Mode: packages.NeedName,
		BuildFlags: []string{"-trimpath"}, Env: append(os.Environ(), "CGO_ENABLED=0"),
	}
	all, err := packages.Load(cfg, "./...")
	check(t, err)
	var public []string
	for _, p := range all {
		parts := strings.Split(strings.TrimPrefix(p.PkgPath, modulePath+"/"), "/")
		if p.Name != "main" && parts[0] != "test" && !slices.Contains(parts, "internal") {
			public = append(public, p.PkgPath)
		}
	}
	cfg.Mode |= packages.NeedTypes
	loaded, err := packages.Load(cfg, public...)
	check(t, err)
	if packages.PrintErrors(loaded) > 0 || len(public) == 0 {
		t.Fatalf("cannot load the packages in %s", dir)
	}
	m := &apidiff.Module{Path: modulePath}
	for _, p := range loaded {
		m.Packages = append(m.Packages, p.Types)
	}
	t.Logf("%d public packages in %s", len(loaded), dir)
	return m
}
