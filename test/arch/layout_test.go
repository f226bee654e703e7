package arch

import (
	"fmt"
	"path"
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
	const (
		library  = "a library may import only other libraries within internal, because lower layers import it"
		shared   = "a shared package may import only other shared packages and libraries within internal"
		product  = "a product may import only itself and shared packages; move the code that both need to a shared package"
		evidence = "activity, evidence, team and timeline may import only products and shared packages"
		spanning = "a package that spans products may import only activity, evidence, team, timeline, products and shared packages"
	)
	for _, c := range []struct{ from, to, broken string }{
		{"lib/table", "lib/textfile", ""},
		{"lib/table", "names", library},
		{"lib/table", "inference", library},
		{"names", "lib/paging", ""},
		{"inference", "lib/textfile", ""},
		{"refusal", "names", ""},
		{"pricebook", "billing/invoicing", shared},
		{"names", "evidence", shared},
		{"billing/invoiceapi", "billing/invoicing", ""},
		{"inference", "pricebook", ""},
		{"inference", "billing/invoicing", product},
		{"sandbox/sandboxapi", "sandboxd", product},
		{"sandbox/sandboxapi", "oversight/approvalapi", ""},
		{"oversight/policy", "sandboxd/egress/target", ""},
		{"sandbox/sandboxspec", "oversight/approvalapi", product},
		{"oversight/policy", "sandboxd/egress", product},
		{"oversight/approvalapi", "sandbox/sandboxapi", product},
		{"oversight/notify", "evidence/approval", product},
		{"oversight/notify", "console", product},
		{"evidence", "billing/chaincost", ""},
		{"evidence/approval", "audit", evidence},
		{"ops/backups", "evidence", ""},
		{"manifest", "oversight/policy", ""},
		{"console", "manifest", spanning},
	} {
		t.Run(c.from+" imports "+c.to, func(t *testing.T) {
			from, to := "internal/"+c.from, "internal/"+c.to
			var want []string
			if c.broken != "" {
				want = []string{from + "/a.go: must not import " + to + ": " + c.broken}
			}
			wantViolations(t, map[string]string{from + "/a.go": goFile(from, to), from + "/a_test.go": goFile(from, to)}, want...)
		})
	}
	wantViolations(t, graph(map[string][]string{"internal/payroll/api": nil}),
		`internal/payroll/api: is in no layer: move it into a product's directory, or add "payroll" to a layer in test/arch/layers.go`)
}

func TestServerDependency(t *testing.T) {
	const (
		cmdenv = cliRoot + "/cmdenv"
		advice = ": move the code that it needs to a package in internal"
	)
	wantViolations(t, graph(map[string][]string{
		cliRoot:              {cliRoot + "/server"},
		cliRoot + "/server":  {serverPackage},
		cliRoot + "/sandbox": {"cmd/creto/sandboxnode"},
		cliRoot + "/billing": {cmdenv, serverPackage + "/datadir"},

		"cmd/creto/sandboxnode": {serverPackage},
	}))
	wantViolations(t, graph(map[string][]string{
		cliRoot + "/billing":    {cmdenv},
		cmdenv:                  {"cmd/creto/sandboxnode"},
		"cmd/creto/sandboxnode": {serverPackage},
	}),
		cliRoot+"/billing: must not depend on the server, but imports "+cmdenv+", which imports cmd/creto/sandboxnode, which imports cmd/creto/node"+advice,
		cmdenv+": must not depend on the server, but imports cmd/creto/sandboxnode, which imports cmd/creto/node"+advice)
	wantViolations(t, graph(map[string][]string{cmdenv: {serverPackage + "/offline"}, serverPackage + "/offline": {raftPackage}}),
		cmdenv+": must not depend on the server, but imports cmd/creto/node/offline, which imports consensus"+advice)
	wantViolations(t, graph(map[string][]string{cliRoot + "/meter": {cmdenv}}),
		cliRoot+"/meter: no longer depends on the server: remove it from serverGroups in test/arch/server.go")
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

func TestPublicPackages(t *testing.T) {
	library := func(pkg string) string { return goFile(pkg) + "func F() {}\n" }
	wantViolations(t, map[string]string{
		"meter/price/a.go":           library("price"),
		"meter/internal/rates/a.go":  library("rates"),
		"test/internal/harness/a.go": library("harness"),
		"cmd/tool/a.go":              library("main"),
		"test/suite/doc.go":          goFile("suite"),
		"test/suite/a_test.go":       library("suite"),
		"meter/rates/a.go":           library("rates"),
		"test/harness/a.go":          library("harness"),
	},
		"meter/rates: is a new package that other modules can import: move it to an internal directory, or add it to test/arch/public.txt if users need it",
		"test/harness: is a new test harness that other modules can import: move it to test/internal")
}
