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

func TestServerSize(t *testing.T) {
	server := func(fields, methods int) map[string]string {
		return map[string]string{
			serverPackage + "/a.go": goFile(serverPackage) + "type Server struct {\nembedded\na, b int\n" + strings.Repeat("_ int\n", fields-3) + "}\n" +
				"type other struct{ a int }\nfunc (other) m() {}\nfunc (Server) m() {}\n",
			serverPackage + "/b.go":      "package node\n" + strings.Repeat("func (s *Server) _() {}\n", methods-1),
			serverPackage + "/a_test.go": "package node\nfunc (s *Server) forTests() {}\n",
		}
	}
	const message = "cmd/creto/node: Server has %d %s, and the limit is %d: " +
		"give the service its own type and Config; raise the limit in test/arch/server.go only for its wiring"
	wantViolations(t, server(maxServerFields, maxServerMethods))
	wantViolations(t, server(maxServerFields+1, maxServerMethods), fmt.Sprintf(message, maxServerFields+1, "fields", maxServerFields))
	wantViolations(t, server(maxServerFields, maxServerMethods+1), fmt.Sprintf(message, maxServerMethods+1, "methods", maxServerMethods))
}

func TestEnvSize(t *testing.T) {
	env := func(methods int) map[string]string {
		return map[string]string{envPackage + "/a.go": goFile(envPackage) + strings.Repeat("func (env *Env) _() {}\n", methods)}
	}
	wantViolations(t, env(maxEnvMethods))
	wantViolations(t, env(maxEnvMethods+1), envPackage+": Env has 71 methods, and the limit is 70: move the code into the command group that uses it")
}

func TestFunctionsThatTakeServerOrEnv(t *testing.T) {
	for _, c := range []struct {
		pkg, name, message string
		limit              int
	}{
		{serverPackage, "Server", "take a Server, and the limit is %d: " +
			"give the service its own type and Config; raise the limit in test/arch/server.go only for its wiring", maxServerFunctions},
		{envPackage, "Env", "take an Env, and the limit is %d: move the code into the command group that uses it", maxEnvFunctions},
	} {
		files := func(functions int) map[string]string {
			counted := "func (other) _(n int, x T) {}\nfunc _(a, b *T) {}\n" + strings.Repeat("func _(x *T) {}\n", functions-2)
			const uncounted = "func (*T) _(x *T) {}\nfunc _() *T { return nil }\nfunc _(x *other.T) {}\n"
			return map[string]string{
				c.pkg + "/a.go":      goFile(c.pkg) + strings.ReplaceAll(counted+uncounted, "T", c.name),
				c.pkg + "/a_test.go": goFile(c.pkg) + "func _(x *" + c.name + ") {}\n",
			}
		}
		wantViolations(t, files(c.limit))
		wantViolations(t, files(c.limit+1), fmt.Sprintf("%s: %d functions "+c.message, c.pkg, c.limit+1, c.limit))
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
