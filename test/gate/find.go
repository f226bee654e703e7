package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// target identifies a test binary.
type target struct {
	module, dir string // slash-separated, from the repository root
	race        bool
}

// test is a top-level test, fuzz target or runnable example, or one subtest of a test in subtestFiles.
type test struct {
	target
	name, lane string
	file       string // its Go file, or the file that the subtest runs
	subtest    string
	inputs     []string // the patterns that its file and its package declare; see lane.Reads
	// raceOptional means that only its lane puts the test under the race detector.
	raceOptional bool
}

func (t test) fullName() string { return path.Join(t.name, t.subtest) }

// key identifies the test in slow.txt and in the records of earlier runs.
func (t test) key() string { return t.dir + " " + t.fullName() }

var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

// findTests returns the tests of every module in the tree, each with one lane and one build.
func findTests(tree fs.FS, mode raceMode) ([]test, error) {
	var tests []test
	packageInputs := map[string][]string{}
	err := walkGoFiles(tree, func(name string) error {
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		found, shared, err := testsInFile(tree, name, mode)
		packageInputs[path.Dir(name)] = append(packageInputs[path.Dir(name)], shared...)
		for _, t := range found {
			tests = append(tests, subtests(tree, t)...)
		}
		return err
	})
	for i, t := range tests {
		tests[i].inputs = slices.Concat(t.inputs, packageInputs[t.dir])
	}
	return tests, err
}

func walkGoFiles(tree fs.FS, visit func(name string) error) error {
	return fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && ignored(name):
			return fs.SkipDir
		case d.IsDir() || path.Ext(name) != ".go":
			return nil
		}
		return visit(name)
	})
}

// subtestFiles lists the tests that have one independent subtest per file, named like the file
// without its extension. The gate selects and repeats those subtests one by one.
var subtestFiles = map[string][]string{
	"cmd/creto TestScripts": {"cmd/creto/testdata/*.txt"},
	"test/docs TestGuides":  {"README.md", "docs/guides/*.md", "docs/operations/archive.md"},
}

// subtests returns the subtests of a test in subtestFiles, and any other test as it is.
func subtests(tree fs.FS, t test) []test {
	var tests []test
	for _, pattern := range subtestFiles[t.dir+" "+t.name] {
		files, _ := fs.Glob(tree, pattern) // fails only for a malformed pattern
		for _, file := range files {
			t.file, t.subtest = file, strings.TrimSuffix(path.Base(file), path.Ext(file))
			tests = append(tests, t)
		}
	}
	if len(tests) == 0 {
		return []test{t}
	}
	return tests
}

func isSubtestFile(file string) bool {
	for _, patterns := range subtestFiles {
		if matchAny(file, patterns) {
			return true
		}
	}
	return false
}

func ignored(dir string) bool {
	base := path.Base(dir)
	return dir == "bin" || dir == "demo-out" || base == "testdata" || base == "node_modules" ||
		base[0] == '_' || base[0] == '.' && dir != "."
}

// testsInFile returns a file's tests, and the inputs that it declares for its whole package.
func testsInFile(tree fs.FS, name string, mode raceMode) (tests []test, packageInputs []string, err error) {
	src, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, nil, err
	}
	inPlain, err := inBuild(name, src, false)
	if err != nil {
		return nil, nil, err
	}
	inRace, err := inBuild(name, src, true)
	if err != nil || !inPlain && !inRace {
		return nil, nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ParseComments)
	if err != nil {
		return nil, nil, err
	}
	inputs, packageInputs, err := declaredInputs(file)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}

	dir := path.Dir(name)
	module := moduleOf(tree, dir)
	add := func(function, lane string, declared bool) {
		race := mode.covers(dir, lane, declared)
		if inPlain != inRace { // a build constraint leaves no choice
			race = inRace
		}
		if race && mode == raceOff && lane == "unit" {
			return // it needs cgo
		}
		optional := race && mode == raceListed && !declared && inPlain && lane == "integration"
		tests = append(tests, test{target: target{module, dir, race}, name: function, lane: lane, file: name, inputs: inputs, raceOptional: optional})
	}
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Recv != nil || fn.Body == nil || fn.Name.Name == "TestMain" || !testName.MatchString(fn.Name.Name) {
			continue
		}
		lane, race, err := declaredLane(fn)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		add(fn.Name.Name, lane, race)
	}
	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput {
			add("Example"+example.Name, "unit", false)
		}
	}
	return tests, packageInputs, nil
}

// declaredLane reads the calls to package lane among a test's own statements. A declaration that
// it cannot see, such as one in a helper, fails when the test runs in the unit lane.
func declaredLane(fn *ast.FuncDecl) (lane string, race bool, err error) {
	lane = "unit"
	for _, stmt := range fn.Body.List {
		called := strings.ToLower(laneCall(stmt))
		race = race || called == "race"
		if _, ok := lanes[called]; !ok {
			continue
		}
		if lane != "unit" {
			return "", false, fmt.Errorf("%s declares two lanes, %s and %s", fn.Name, lane, called)
		}
		lane = called
	}
	return lane, race, nil
}

// laneCall returns F if the statement is lane.F(...).
func laneCall(stmt ast.Stmt) string {
	expr, ok := stmt.(*ast.ExprStmt)
	if !ok {
		return ""
	}
	call, ok := expr.X.(*ast.CallExpr)
	if !ok {
		return ""
	}
	return laneFunction(call)
}

// laneFunction returns F if the call is lane.F(...).
func laneFunction(call *ast.CallExpr) string {
	fn, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if pkg, ok := fn.X.(*ast.Ident); !ok || pkg.Name != "lane" {
		return ""
	}
	return fn.Sel.Name
}

// inBuild reports whether the file is part of the race or plain build on this platform.
func inBuild(name string, src []byte, race bool) (bool, error) {
	ctx := build.Default
	ctx.CgoEnabled = race
	if race {
		ctx.BuildTags = strings.Split("race,"+raceTags, ",")
	}
	ctx.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(src)), nil }
	return ctx.MatchFile(path.Split(name))
}

func moduleOf(tree fs.FS, dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := fs.Stat(tree, path.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}
