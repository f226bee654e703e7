package main

import (
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const (
	scripts = "cmd/creto/testdata/"
	guides  = "docs/guides/"
)

func repository(t *testing.T) (fs.FS, []test, *importGraph) {
	t.Helper()
	tree := os.DirFS("../..")
	tests, err := findTests(tree, raceOff)
	if err != nil {
		t.Fatal(err)
	}
	g, err := readImports(tree)
	if err != nil {
		t.Fatal(err)
	}
	return tree, tests, g
}

func TestChangesSelectTheTestsTheyCanAffect(t *testing.T) {
	lane.Volume(t)
	_, tests, g := repository(t)
	for _, tt := range []struct {
		file            string
		selects, spares []string // patterns of test files
	}{
		{
			"billing/invoicing/new.go",
			[]string{"billing/invoiceapi", scripts + "monthend.txt", guides + "billing.md", "test/arch", "test/compat/goapi_test.go"},
			[]string{"ledger/publish", "test/messaging", "sandbox/daemon"},
		},
		{"gateway/wire/new.go", []string{"gateway/*_test.go", "test/gateway"}, []string{"test/sandboxsdk"}},
		{"console/templates/new.html", []string{"console/*_test.go", "test/console"}, []string{"ledger/publish"}},
		{"oversight/policy/starters/mcp/README.md", []string{"oversight/policy", scripts + "starters.txt"}, nil},
		{"ledger/new.go", []string{"test/sim", "test/messaging", "test/python", serverPackage + "/*_test.go", scripts + "*.txt"}, []string{"nhi/keyfile"}},
		{"proto/creto/v1/new.proto", []string{"test/compat", "test/cluster", guides + "*.md"}, []string{"consensus/fsm_test.go"}},
		{"test/fakes/provider/new.go", []string{"test/gateway", "test/clients"}, []string{"test/sim"}},
		{"ledger/new_test.go", []string{"ledger/*_test.go"}, []string{"ledger/publish", "test/cluster"}},
		{scripts + "cost.txt", []string{scripts + "cost.txt"}, []string{scripts + "bill.txt"}},
		{guides + "usage.md", []string{guides + "usage.md", "test/docs/docs_test.go", serverPackage + "/http_test.go"}, []string{guides + "mcp.md"}},
		{"ledger/DESIGN.md", []string{"test/docs/docs_test.go"}, []string{"ledger/*_test.go"}},
		{"sdk/python/creto/new.py", []string{"test/python", "test/compat"}, []string{"test/cluster"}},
		{"go.mod", []string{"."}, nil},
		{"Makefile", []string{"."}, nil},
		{"test/vectors/ledger.json", []string{"."}, nil},
	} {
		selected := map[string]bool{}
		for _, test := range classify([]string{tt.file}, tests, g).affected(tests, g) {
			selected[test.key()] = true
		}
		for _, test := range tests {
			got := selected[test.key()]
			if matchAny(test.file, tt.selects) && !got || matchAny(test.file, tt.spares) && got {
				t.Errorf("a change to %s: got selected = %t for %s in %s", tt.file, got, test.fullName(), test.file)
			}
		}
	}
	if got := classify(nil, tests, g).affected(tests, g); len(got) > 0 {
		t.Errorf("no change: got %d tests, want none", len(got))
	}
}

func TestProductSelectsItsSlowTests(t *testing.T) {
	lane.Volume(t)
	_, tests, g := repository(t)
	const billing, messaging = "cmd/creto TestScripts/monthend", "test/messaging TestRestartAndAudit"
	for file, want := range map[string][]string{
		scripts + "monthend.txt": {billing},
		"messaging/new.go":       {messaging},
		"ledger/new.go":          nil,
	} {
		var got []string
		for _, test := range classify([]string{file}, tests, g).selected(tests, g) {
			if test.key() == billing || test.key() == messaging {
				got = append(got, test.key())
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}

func TestTablesMatchTheTree(t *testing.T) {
	lane.Volume(t)
	tree, tests, _ := repository(t)
	patterns := slices.Concat(programs, everything)
	for _, product := range products {
		if !slices.ContainsFunc(tests, func(t test) bool { return productOf(t.dir) == product }) {
			t.Errorf("no folder with tests belongs to the product %s", product)
		}
	}
	for name := range slowTests {
		if !slices.ContainsFunc(tests, func(t test) bool { return t.key() == name && t.lane != "long" }) {
			t.Errorf("slow.txt lists %s, which is no test or is in the long lane", name)
		}
	}
	for file := range slowPrerequisites {
		patterns = append(patterns, file)
	}
	for _, pattern := range patterns {
		if found, err := fs.Glob(tree, pattern); len(found) == 0 {
			t.Errorf("%s matches no file (%v); update the gate's tables", pattern, err)
		}
	}
}

func TestDeclaredInputsMatchTheTree(t *testing.T) {
	lane.Volume(t)
	tree, tests, _ := repository(t)
	// A test file that names a page or an SDK's file by a relative path must declare it.
	relative := regexp.MustCompile(`"(?:\.\./)+((?:docs|sdk|deploy)/[\w./-]*\w)`)
	seen := map[string]bool{}
	for _, test := range tests {
		if seen[test.file] || test.dir == "test/gate" {
			continue
		}
		seen[test.file] = true
		for _, pattern := range test.inputs {
			if found, err := fs.Glob(tree, pattern); len(found) == 0 {
				t.Errorf("%s declares the input %s, which matches no file (%v)", test.key(), pattern, err)
			}
		}
		if test.subtest != "" {
			continue
		}
		src, err := fs.ReadFile(tree, test.file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range relative.FindAllSubmatch(src, -1) {
			if !test.reads(string(m[1])) {
				t.Errorf("%s reads %s; declare it with lane.Reads", test.file, m[1])
			}
		}
	}
}

func TestChangedFilesAreUncommittedOrUnpushed(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "git")
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	script := `commit() { git add -A && git -c user.name=test -c user.email=test@example.com commit -qm test; }
		git init -q --bare origin && git clone -q origin work && cd work
		echo ignored >.gitignore && touch pushed edited deleted && echo text >old && commit && git push -qu origin HEAD
		touch unpushed && commit
		echo more >edited && rm deleted && git mv old new && touch 'not tracked' ignored`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Chdir("work")
	for base, want := range map[string]string{
		"":     "deleted,edited,new,not tracked,old,unpushed",
		"HEAD": "deleted,edited,new,not tracked,old",
	} {
		files, _, err := changedFiles(base)
		slices.Sort(files)
		if got := strings.Join(files, ","); err != nil || got != want {
			t.Errorf("base %q: got %s, %v, want %s", base, got, err, want)
		}
	}
	if _, _, err := changedFiles("no-such-branch"); err == nil || !strings.Contains(err.Error(), "no-such-branch") {
		t.Errorf("got %v, want an error that names the unknown base", err)
	}
}
