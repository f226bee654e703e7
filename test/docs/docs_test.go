package docs

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const root = "../.."

var (
	guarantee  = regexp.MustCompile(`(?m)^- \*\*([^*]+)\.\*\* `)
	codeSpan   = regexp.MustCompile("`([^`]+)`")
	goName     = regexp.MustCompile(`^((?:Test|Fuzz|Benchmark)[A-Za-z0-9_]*)(\*?)$`)
	mdLink     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	makeTarget = regexp.MustCompile(`(?m)^([a-z-]+):`)
)

// TestClaims checks that every documented guarantee cites evidence that exists, including a test
// of the gate or its rotation.
func TestClaims(t *testing.T) {
	const page = "docs/reference/guarantees.md"
	text := read(t, page)
	claims, _, _ := strings.Cut(text, "\n## Limits\n")
	_, table, _ := strings.Cut(text, "\n|---|---|\n")
	evidence := make(map[string]string)
	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) == 4 {
			evidence[strings.TrimSpace(cells[1])] = cells[2]
		}
	}
	guarantees := guarantee.FindAllStringSubmatch(claims, -1)
	if len(guarantees) == 0 || len(guarantees) != len(evidence) {
		t.Errorf("%s: got %d guarantees and %d evidence rows, want equal nonzero counts",
			page, len(guarantees), len(evidence))
	}
	checker := evidenceChecker{targets: makefile(t), tests: make(map[string]map[string]bool)}
	for _, g := range guarantees {
		gated := false
		for _, span := range codeSpan.FindAllStringSubmatch(evidence[g[1]], -1) {
			inGate, err := checker.check(span[1])
			if err != nil {
				t.Errorf("%s: %s: `%s`: %v", page, g[1], span[1], err)
			}
			gated = gated || inGate
		}
		if !gated {
			t.Errorf("%s: %s cites no test of the gate or its rotation; cite one that does not call lane.Long", page, g[1])
		}
	}
}

func TestEvidenceChecker(t *testing.T) {
	checker := evidenceChecker{targets: makefile(t), tests: make(map[string]map[string]bool)}
	for evidence, want := range map[string]struct{ gated, invalid bool }{
		"test/docs: TestClaims":               {gated: true},
		"test/docs: TestSignInGuide":          {gated: true},
		"test/docs: TestKeycloak":             {},
		"test/docs: TestKeycloak*":            {},
		"test/docs: Test*":                    {gated: true},
		"make fuzz":                           {},
		"README.md":                           {},
		"test/docs: TestClaim":                {invalid: true},
		"test/docs: TestKeycloak, TestClaims": {gated: true},
		"test/docs: TestClaims, TestClaim":    {invalid: true},
		"make nothing":                        {invalid: true},
		"nothing.md":                          {invalid: true},
	} {
		if gated, err := checker.check(evidence); gated != want.gated || (err != nil) != want.invalid {
			t.Errorf("%s: got gated %t and error %v, want %+v", evidence, gated, err, want)
		}
	}
}

// evidenceChecker looks up the tests, files and make targets that guarantees cite.
type evidenceChecker struct {
	targets map[string]bool
	tests   map[string]map[string]bool // results of testsIn, by directory
}

// check fails if the evidence does not exist, and reports whether it is a test of the gate or its rotation.
func (c evidenceChecker) check(evidence string) (gated bool, err error) {
	if target, ok := strings.CutPrefix(evidence, "make "); ok {
		if !c.targets[target] {
			return false, errors.New("no such target in the Makefile")
		}
		return false, nil
	}
	dir, names, ok := strings.Cut(evidence, ": ")
	if !ok {
		_, err := os.Stat(filepath.Join(root, filepath.FromSlash(evidence)))
		return false, err
	}
	for name := range strings.SplitSeq(names, ", ") {
		inGate, err := c.checkTest(dir, name)
		if err != nil {
			return false, fmt.Errorf("%s: %w", name, err)
		}
		gated = gated || inGate
	}
	return gated, nil
}

func (c evidenceChecker) checkTest(dir, name string) (gated bool, err error) {
	m := goName.FindStringSubmatch(name)
	if m == nil {
		return false, errors.New("not the name of a test, fuzz target or benchmark")
	}
	if c.tests[dir] == nil {
		if c.tests[dir], err = testsIn(dir); err != nil {
			return false, err
		}
	}
	found := false
	for test, inGate := range c.tests[dir] {
		if test == m[1] || m[2] == "*" && strings.HasPrefix(test, m[1]) {
			found, gated = true, gated || inGate
		}
	}
	if !found {
		return false, errors.New("no such function in the test files of that folder")
	}
	return gated, nil
}

// testsIn returns a directory's test functions, whatever the build constraints of their files, and
// whether the gate or its rotation runs each.
func testsIn(dir string) (map[string]bool, error) {
	files, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(dir), "*_test.go"))
	if err != nil {
		return nil, err
	}
	tests := make(map[string]bool)
	set := token.NewFileSet()
	for _, file := range files {
		f, err := parser.ParseFile(set, file, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && goName.MatchString(fn.Name.Name) {
				tests[fn.Name.Name] = !strings.HasPrefix(fn.Name.Name, "Benchmark") && !declaresLong(fn)
			}
		}
	}
	return tests, nil
}

// declaresLong reports whether a test's first statement, which declares its lane, calls lane.Long.
func declaresLong(fn *ast.FuncDecl) bool {
	if len(fn.Body.List) == 0 {
		return false
	}
	first, ok := fn.Body.List[0].(*ast.ExprStmt)
	return ok && strings.HasPrefix(types.ExprString(first.X), "lane.Long(")
}

// TestLinks checks that each relative link leads to an existing file and heading.
func TestLinks(t *testing.T) {
	lane.Reads(t, ".")
	for _, page := range pages(t) {
		for _, link := range mdLink.FindAllStringSubmatch(proseOf(read(t, page)), -1) {
			u, err := url.Parse(link[1])
			if err != nil {
				t.Errorf("%s: link %q: %v", page, link[1], err)
				continue
			}
			if u.Scheme != "" {
				continue
			}
			target := page
			if u.Path != "" {
				target = path.Join(path.Dir(page), u.Path)
			}
			if _, err := os.Stat(filepath.Join(root, filepath.FromSlash(target))); err != nil {
				t.Errorf("%s: link %q leads to no file", page, link[1])
				continue
			}
			if u.Fragment != "" && strings.HasSuffix(target, ".md") && !headings(read(t, target))[u.Fragment] {
				t.Errorf("%s: link %q leads to no heading", page, link[1])
			}
		}
	}
}

// TestArchitectureListsPackages checks that the table of packages has every top-level folder with Go code.
func TestArchitectureListsPackages(t *testing.T) {
	const page = "docs/architecture.md"
	_, table, _ := strings.Cut(read(t, page), "\n## Packages\n")
	table, _, _ = strings.Cut(table, "\n## ")
	var listed []string
	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) == 6 {
			for _, span := range codeSpan.FindAllStringSubmatch(cells[2], -1) {
				listed = append(listed, span[1])
			}
		}
	}
	repository := os.DirFS(root)
	for _, dir := range listed {
		if _, err := fs.Stat(repository, dir); err != nil {
			t.Errorf("%s lists a missing package: %v", page, err)
		}
	}
	files, _ := fs.Glob(repository, "*/*.go") // the pattern is valid
	for _, name := range files {
		if dir := path.Dir(name); !slices.Contains(listed, dir) && dir != "tools" {
			t.Fatalf("%s does not list the folder %s", page, dir)
		}
	}
}

func TestFences(t *testing.T) {
	targets := makefile(t)
	language, seen := "", 0
	for n, line := range strings.Split(read(t, "README.md"), "\n") {
		if info, ok := strings.CutPrefix(line, "```"); ok {
			switch {
			case language != "":
				language = ""
			case info == "sh", info == "sh start", info == "sh approve", info == "sh verify", info == "text", info == "yaml", info == "mermaid":
				language = info
				seen++
			default:
				t.Errorf("line %d: got a fence marked %q, want an sh fence that a test runs, text, yaml or mermaid", n+1, info)
				language = "?"
			}
			continue
		}
		if target, ok := strings.CutPrefix(line, "make "); ok && language == "sh" && !targets[strings.Fields(target)[0]] {
			t.Errorf("line %d: %q is not a target of the Makefile", n+1, line)
		}
	}
	if language != "" || seen == 0 {
		t.Errorf("got %d fences and an open one: %v, want some and none", seen, language != "")
	}
}

// pages returns the Markdown files of the repository, as slash-separated paths from its root.
func pages(t *testing.T) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		if d.IsDir() {
			switch d.Name() {
			case ".git", ".deps", "bin", "demo-out", "node_modules", "testdata":
				return fs.SkipDir
			}
			return nil
		}
		if strings.HasSuffix(d.Name(), ".md") {
			out = append(out, filepath.ToSlash(rel))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// proseOf returns a page without its fences and code spans, in which brackets are not links.
func proseOf(text string) string {
	var b strings.Builder
	fenced := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
			continue
		}
		if !fenced {
			b.WriteString(codeSpan.ReplaceAllString(line, ""))
		}
	}
	return b.String()
}

// headings returns the anchors of a page: lower case, spaces as hyphens, other punctuation dropped.
func headings(text string) map[string]bool {
	out := make(map[string]bool)
	fenced := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
		}
		title := strings.TrimLeft(line, "#")
		if fenced || title == line || !strings.HasPrefix(title, " ") {
			continue
		}
		anchor := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r >= 'a' && r <= 'z', r >= '0' && r <= '9', r == '-', r == '_', r > 0x7f:
				return r
			}
			return -1
		}, strings.ToLower(strings.TrimSpace(title)))
		out[anchor] = true
	}
	return out
}

func makefile(t *testing.T) map[string]bool {
	t.Helper()
	out := make(map[string]bool)
	for _, m := range makeTarget.FindAllStringSubmatch(read(t, "Makefile"), -1) {
		out[m[1]] = true
	}
	return out
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
