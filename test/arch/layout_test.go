package arch

import (
	"fmt"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// goFile returns a documented source file of a package that imports packages of the module.
func goFile(pkg string, imported ...string) string {
	var paths []string
	for _, dir := range imported {
		paths = append(paths, Module+"/"+dir)
	}
	name := path.Base(pkg)
	return "// Package " + name + " is commented.\n" + imports(name, paths...)
}

// graph returns one source file for each package, with the given imports.
func graph(packages map[string][]string) map[string]string {
	files := map[string]string{}
	for pkg, imported := range packages {
		files[pkg+"/a.go"] = goFile(pkg, imported...)
	}
	return files
}

func wantViolations(t *testing.T, files map[string]string, want ...string) {
	t.Helper()
	found, err := Check(soundTree(files))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range found {
		got = append(got, v.String())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("violations (-want +got):\n%s", diff)
	}
}

func TestLayers(t *testing.T) {
	const later = ", which is in a later layer and links the store, Raft or the SDK: move the code, or declare an interface"
	packages := map[string][]string{
		"billing/heavy": {"ledger"}, "billing/client": {"sdk/go"}, "billing/indirect": {"billing/heavy"}, "billing/light": {"nhi"},
	}
	for _, c := range []struct{ from, to, broken string }{
		{"gateway/api", "billing/heavy", ""},
		{"billing/api", "billing/heavy", ""},
		{"access/api", "billing/light", ""},
		{"access/api", "billing/heavy", later},
		{"access/api", "billing/client", later},
		{"access/api", "billing/indirect", later},
		{"internal/table", "internal/textfile", ""},
		{"internal/table", "nhi", ": internal has only general libraries"},
	} {
		t.Run(c.from+" imports "+c.to, func(t *testing.T) {
			files := graph(packages)
			files[c.from+"/a_test.go"] = goFile(c.from, c.to)
			wantViolations(t, files)

			var want []string
			if c.broken != "" {
				want = []string{c.from + ": must not import " + c.to + c.broken}
			}
			files[c.from+"/a.go"] = goFile(c.from, c.to)
			wantViolations(t, files, want...)
		})
	}
	wantViolations(t, graph(map[string][]string{"access/signin": {"oversight"}}),
		"access/signin: no longer imports sandbox: remove the exception from test/arch/layers.go")
}

func TestEveryLayerSaysWhatItImports(t *testing.T) {
	for _, layer := range layers {
		files, _ := filepath.Glob(filepath.Join(root, layer, "*.go")) // the pattern is valid
		saysImports := func(name string) bool {
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
			return err == nil && strings.Contains(strings.Join(strings.Fields(f.Doc.Text()), " "), "may import")
		}
		if !slices.ContainsFunc(files, saysImports) {
			t.Errorf("the package comment of %s must say what belongs there and what it may import", layer)
		}
	}
}

func TestServerDependency(t *testing.T) {
	const advice = ": move the code that it needs to its product"
	wantViolations(t, graph(map[string][]string{
		"cli":         {"cli/server"},
		"cli/server":  {serverPackage},
		"cli/sandbox": {"server/sandboxnode"},
		"cli/billing": {envPackage, "server/datadir"},

		"server/sandboxnode": {serverPackage},
	}))
	wantViolations(t, graph(map[string][]string{"cli/billing": {envPackage}, envPackage: {serverPackage}}),
		"cli/billing: must not depend on the server, but imports cli/cmdenv, which imports server"+advice,
		"cli/cmdenv: must not depend on the server, but imports server"+advice)
	wantViolations(t, graph(map[string][]string{envPackage: {"server/offline"}, "server/offline": {raftPackage}}),
		"cli/cmdenv: must not depend on the server, but imports server/offline, which imports consensus"+advice)
	wantViolations(t, graph(map[string][]string{"cli/meter": {envPackage}}),
		"cli/meter: no longer depends on the server: remove it from serverCommands in test/arch/server.go")
}

func TestTypeSizes(t *testing.T) {
	const uncounted = "type other struct{ a int }\nfunc (other) m() {}\nfunc _() *T { return nil }\nfunc _(x *other.T) {}\n"
	for pkg, limit := range sizeLimits {
		if limit.typeName == everyType {
			limit.typeName = "newPlanner"
		}
		files := func(size typeSize) map[string]string {
			code := "type T struct {\n" + strings.Repeat("_ int\n", size.fields) + "}\n" + uncounted +
				strings.Repeat("func (*T) _(x *T) {}\n", size.methods) + strings.Repeat("func (other) _(a, b T) {}\n", size.functions)
			return map[string]string{
				pkg + "/a.go":      goFile(pkg) + strings.ReplaceAll(code, "T", limit.typeName),
				pkg + "/a_test.go": goFile(pkg) + "func (x *" + limit.typeName + ") forTests() {}\n",
			}
		}
		wantViolations(t, files(limit.max))

		grow := func(count func(*typeSize) *int, message string) {
			size := limit.max
			n := count(&size)
			if *n == 0 {
				return
			}
			*n++
			wantViolations(t, files(size), fmt.Sprintf("%[3]s: "+message+", and the limit is %[4]d: %[5]s", limit.typeName, *n, pkg, *n-1, limit.advice))
		}
		grow(func(s *typeSize) *int { return &s.fields }, "%[1]s has %[2]d fields")
		grow(func(s *typeSize) *int { return &s.methods }, "%[1]s has %[2]d methods")
		grow(func(s *typeSize) *int { return &s.functions }, "%[2]d functions take %[1]s")
	}
}
