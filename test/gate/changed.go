package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os/exec"
	"path"
	"slices"
	"strings"
)

const serverPackage = "server"

// programs are the packages that tests of the e2e and system lanes may run as binaries.
var programs = []string{"cmd/creto", "cmd/creto-sandbox-init"}

// everything lists the files that decide how all tests are built and run.
var everything = []string{"Makefile", "tools/pinned.sh"}

// selectChanged returns the tests that the changes in the working tree can affect.
func selectChanged(tree fs.FS, tests []test, o options, log io.Writer) ([]test, error) {
	files, since, err := changedFiles(o.base)
	if err != nil {
		return nil, err
	}
	g, err := readImports(tree)
	if err != nil {
		return nil, err
	}
	c := classify(files, tests, g)
	selected := c.selected(tests, g)
	fmt.Fprintf(log, "%d files changed since %s; they can affect %d of %d tests\n", len(files), since, len(selected), len(tests))
	if c.unknown != "" {
		fmt.Fprintf(log, "any test may depend on %s\n", c.unknown)
	}
	system := slices.DeleteFunc(slices.Clone(selected), func(t test) bool { return t.lane != "system" })
	if len(system) > 0 && !slices.Contains(o.lanes, "system") {
		fmt.Fprintf(log, "%d of them are in the system lane, which runs only as root\n", len(system))
	}
	return selected, nil
}

// changedFiles lists the files that differ from the merge base with a commit, including deleted
// and untracked ones. The default is the upstream branch, else origin's default branch, else main.
func changedFiles(base string) (files []string, since string, err error) {
	candidates := []string{"@{upstream}", "origin/HEAD", "main", "HEAD"}
	if base != "" {
		candidates = []string{base}
	}
	var commit string
	for _, since = range candidates {
		if commit, err = git("merge-base", "HEAD", since); err == nil {
			break
		}
	}
	if err != nil {
		return nil, "", fmt.Errorf("find the changed files: %w; `make test` needs no git history", err)
	}
	commit = strings.TrimSpace(commit)
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--relative", commit, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := git(args...)
		if err != nil {
			return nil, "", err
		}
		files = append(files, strings.FieldsFunc(out, func(r rune) bool { return r == 0 })...)
	}
	return files, fmt.Sprintf("%s (%.8s)", since, commit), nil
}

func git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

const modulePrefix = "github.com/creto-systems/creto/"

// importGraph holds the imports among this repository's packages, by directory. It ignores build
// constraints, so it covers every platform and build.
type importGraph struct {
	imports, testImports map[string][]string
	linked               map[string]map[string]bool // cached results of linkedByTests
}

func readImports(tree fs.FS) (*importGraph, error) {
	g := &importGraph{map[string][]string{}, map[string][]string{}, map[string]map[string]bool{}}
	return g, walkGoFiles(tree, func(name string) error {
		if describesFolder, _ := path.Match("*/doc.go", name); describesFolder {
			return nil // by itself it makes no package that owns the files below it
		}
		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ImportsOnly)
		if err != nil {
			return err
		}
		dir, edges := path.Dir(name), g.imports
		g.imports[dir] = slices.Clip(g.imports[dir]) // every package has an entry
		if strings.HasSuffix(name, "_test.go") {
			edges = g.testImports
		}
		for _, spec := range file.Imports {
			if to, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, "\"`"), modulePrefix); ok {
				edges[dir] = append(edges[dir], to)
			}
		}
		return nil
	})
}

// linkedByTests returns the packages in the test binary of dir.
func (g *importGraph) linkedByTests(dir string) map[string]bool {
	if g.linked[dir] == nil {
		g.linked[dir] = g.closure(append([]string{dir}, g.testImports[dir]...))
	}
	return g.linked[dir]
}

func (g *importGraph) closure(todo []string) map[string]bool {
	seen := map[string]bool{}
	for ; len(todo) > 0; todo = todo[1:] {
		if !seen[todo[0]] {
			seen[todo[0]] = true
			todo = append(slices.Clip(todo), g.imports[todo[0]]...)
		}
	}
	return seen
}

// enclosing returns the innermost package whose directory contains a file, or "".
func (g *importGraph) enclosing(file string) string {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if _, ok := g.imports[dir]; ok {
			return dir
		}
	}
	return ""
}

// changes sorts the changed files by what they can affect.
type changes struct {
	files    []string
	packages []string        // whose code or embedded files changed
	tests    map[string]bool // packages whose tests or test data changed
	programs map[string]bool // packages that the built programs link
	unknown  string          // a file that any test may depend on
}

func classify(files []string, tests []test, g *importGraph) changes {
	c := changes{files: files, tests: map[string]bool{}, programs: g.closure(programs)}
	for _, file := range files {
		pkg, base := g.enclosing(file), path.Base(file)
		switch {
		case isSubtestFile(file):
			// It affects its own subtest, and its readers.
		case base == "go.mod" || base == "go.sum" || matchAny(file, everything):
			c.unknown = file
		case pkg != "" && (strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, pkg+"/testdata/")):
			c.tests[pkg] = true
		case path.Ext(file) == ".go":
			c.packages = append(c.packages, path.Dir(file))
		case path.Ext(file) == ".md" && (pkg == "" || pkg == path.Dir(file)), pkg == "" && hasReaders(file, tests):
			// It is no part of a Go package, so it affects only its readers.
		case pkg != "":
			c.packages = append(c.packages, pkg)
		default:
			c.unknown = file
		}
	}
	slices.Sort(c.packages)
	c.packages = slices.Compact(c.packages)
	return c
}

// affected returns the tests that the changes can affect. Tests with the same file and lane share the answer.
func (c changes) affected(tests []test, g *importGraph) []test {
	answers := map[[2]string]bool{}
	return slices.DeleteFunc(slices.Clone(tests), func(t test) bool {
		key := [2]string{t.file, t.lane}
		if _, ok := answers[key]; !ok {
			answers[key] = c.affects(t, g)
		}
		return !answers[key]
	})
}

// selected returns the affected tests, less the slow ones that the changes reach only indirectly.
func (c changes) selected(tests []test, g *importGraph) []test {
	return slices.DeleteFunc(c.affected(tests, g), func(t test) bool { return t.slow() && !c.touches(t) })
}

// touches reports whether a test's own package or product changed, or a file that it reads.
func (c changes) touches(t test) bool {
	product := productOf(t.dir)
	isOwn := func(pkg string) bool { return pkg == t.dir || product != "" && productOf(pkg) == product }
	return c.tests[t.dir] || slices.ContainsFunc(c.packages, isOwn) || slices.ContainsFunc(c.files, t.reads)
}

// affects reports whether the changes can alter a test's result. The import graph decides for most
// tests. One that links the server or runs the binary depends on every product by that measure, so
// it is narrowed to the products that it exercises.
func (c changes) affects(t test, g *importGraph) bool {
	if c.unknown != "" || c.tests[t.dir] || slices.ContainsFunc(c.files, t.reads) {
		return true
	}
	linked, runsBinary := g.linkedByTests(t.dir), lanes[t.lane].binary
	return slices.ContainsFunc(c.packages, func(pkg string) bool {
		if !linked[pkg] && (!runsBinary || !c.programs[pkg]) {
			return false
		}
		product, wholeProgram := productOf(pkg), runsBinary || linked[serverPackage]
		return product == "" || !wholeProgram || g.exercises(t.dir, product)
	})
}
