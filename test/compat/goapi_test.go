package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/creto-systems/creto/test/lane"
)

const modulePath = "github.com/creto-systems/creto"

// TestGoAPI fails on an incompatible change to the release's Go API, or if a program is gone that
// its docs run.
func TestGoAPI(t *testing.T) {
	lane.E2E(t)
	d := releaseDocs(t) + " keyfile.Read" // how a program gets the SDK's nhi.Signer
	breaks := goBreaks(loadAPI(t, releaseSource(t)), loadAPI(t, moduleRoot), d)
	programs := goProgram.FindAllStringSubmatch(string(d), -1)
	if len(programs) == 0 {
		t.Error("cannot find the Go programs in the release's docs")
	}
	for _, m := range programs {
		if _, err := os.Stat(filepath.Join(moduleRoot, m[1])); err != nil {
			breaks = append(breaks, m[1]+": removed")
		}
	}
	failOnBreaks(t, slices.Compact(slices.Sorted(slices.Values(breaks))))
}

func TestGoAPIDetectsBreaks(t *testing.T) {
	const released = `package verify; type Trust struct{ Keys int }; type Report struct{ OK bool }; func Parse() {}; func Other() {}
-- ledger/verify
package creto; import "ledger/verify"; type Client struct{ Addr string }; func (*Client) Check(verify.Trust) {}
-- sdk/go
package cretov1; type LedgerServiceClient interface{ Get() }; type Stream interface{ Recv() }
-- proto/creto/v1
package ledger; func Open() {}
-- ledger
`
	for _, e := range []edit{
		{"Addr string", "Addr, Name string", ""},
		{"Addr string", "Host string", "Client.Addr: removed"},
		{"Check(", "Check(int, ", "Check: changed"},
		{"-- sdk/go", "-- sdk/moved", "sdk/go: removed"},
		{"Get()", "Get(); Put()", ""},
		{"Get()", "Put()", "Get: removed"},
		{"Recv()", "Recv(); Send()", "Send: added"},
		{"Parse", "Read", "Parse: removed"},
		{"Keys", "Roots", "Trust.Keys: removed"},
		{"Other", "Renamed", ""},
		{"OK", "Valid", ""},
		{"-- ledger\n", "-- internal/ledger\n", ""},
	} {
		e.expect(t, goBreaks(compileSample(t, released), compileSample(t, e.apply(t, released)), "verify.Parse"))
	}
}

// compileSample compiles packages of one line, each followed by "-- PATH". All can import the first.
func compileSample(t *testing.T, text string) (pkgs []*types.Package) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(.*)\n-- (.*)`).FindAllStringSubmatch(text, -1) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, "sample.go", m[1], 0)
		check(t, err)
		pkg, err := (&types.Config{Importer: firstPackage(pkgs)}).Check(modulePath+"/"+m[2], fset, []*ast.File{f}, nil)
		check(t, err)
		pkgs = append(pkgs, pkg)
	}
	return pkgs
}

type firstPackage []*types.Package

func (p firstPackage) Import(string) (*types.Package, error) { return p[0], nil }

var (
	goProgram   = regexp.MustCompile(`go (?:run|install) (\./[\w/-]+)`)
	wholePaths  = regexp.MustCompile(`^` + modulePath + `/(sdk/go|proto)(/|$)`)
	changedName = regexp.MustCompile(`\w+`)
	// addedRPC is no break, because users call a generated client and do not implement it.
	addedRPC = regexp.MustCompile(`^\w+ServiceClient\.\w+: added$`)
)

// goBreaks compares all of sdk/go and proto. In other packages, it compares the names that the docs
// or the SDK's signatures show, such as verify.Trust, with their fields and methods.
func goBreaks(released, current []*types.Package, d docs) (breaks []string) {
	signatures := sdkSignatures(released)
	for _, old := range released {
		whole := wholePaths.MatchString(old.Path())
		promised := slices.DeleteFunc(old.Scope().Names(), func(name string) bool {
			isShown := d.show(old.Name()+"."+name) || signatures.show(old.Path()+"."+name)
			return !token.IsExported(name) || !whole && !isShown // invoice.issue is an event, not a Go name
		})
		if len(promised) == 0 {
			continue
		}
		path := strings.TrimPrefix(old.Path(), modulePath+"/")
		i := slices.IndexFunc(current, func(p *types.Package) bool { return p.Path() == old.Path() })
		if i < 0 {
			breaks = append(breaks, path+": removed")
			continue
		}
		for _, c := range apidiff.Changes(old, current[i]).Changes {
			isPromised := whole || slices.Contains(promised, changedName.FindString(c.Message))
			if isPromised && !c.Compatible && !addedRPC.MatchString(c.Message) {
				breaks = append(breaks, path+"."+c.Message)
			}
		}
	}
	return breaks
}

// sdkSignatures returns the types of the SDK's exported names, fields and methods.
func sdkSignatures(pkgs []*types.Package) docs {
	var text strings.Builder
	var add func(types.Object)
	add = func(o types.Object) {
		if !o.Exported() {
			return
		}
		text.WriteString("\n" + types.TypeString(o.Type(), nil))
		named, ok := types.Unalias(o.Type()).(*types.Named)
		if _, isType := o.(*types.TypeName); !isType || !ok {
			return
		}
		for m := range named.Methods() {
			add(m)
		}
		if s, ok := named.Underlying().(*types.Struct); ok {
			for f := range s.Fields() {
				add(f)
			}
		} else {
			text.WriteString("\n" + types.TypeString(named.Underlying(), nil))
		}
	}
	for _, p := range pkgs {
		if strings.HasPrefix(p.Path(), modulePath+"/sdk/go") {
			for _, name := range p.Scope().Names() {
				add(p.Scope().Lookup(name))
			}
		}
	}
	return docs(text.String())
}

// loadAPI loads the types of the public packages of the module in dir.
func loadAPI(t *testing.T, dir string) (pkgs []*types.Package) {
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
	for _, p := range loaded {
		pkgs = append(pkgs, p.Types)
	}
	return pkgs
}
