package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// A Violation is one place at which the tree is not what the table says.
type Violation struct {
	Path string // file or folder, slash-separated, from the root of the tree
	What string
}

func (v Violation) String() string { return v.Path + ": " + v.What }

// Check returns every violation in the tree, sorted by path. An error means that the tree could
// not be read or a file not parsed: then nothing is known about it.
func Check(tree fs.FS) ([]Violation, error) {
	c := &checker{tree: tree, sizes: map[string]packageSizes{}, packages: map[string]*pkg{}, imports: map[string][]string{}}
	if err := fs.WalkDir(tree, ".", c.visit); err != nil {
		return nil, fmt.Errorf("walk tree: %w", err)
	}
	for dir, p := range c.packages {
		c.checkPackage(dir, p)
	}
	c.checkTypeSizes()
	sort.Slice(c.found, func(i, j int) bool {
		if c.found[i].Path != c.found[j].Path {
			return c.found[i].Path < c.found[j].Path
		}
		return c.found[i].What < c.found[j].What
	})
	return c.found, nil
}

type checker struct {
	tree     fs.FS
	packages map[string]*pkg
	found    []Violation

	// These describe the non-test files, including generated ones.
	imports map[string][]string     // the module's packages that each package imports
	sizes   map[string]packageSizes // by package
}

// pkg is what is known of a folder with Go files, generated ones aside.
type pkg struct{ commented bool }

func (c *checker) add(path, format string, args ...any) {
	c.found = append(c.found, Violation{path, fmt.Sprintf(format, args...)})
}

func (c *checker) visit(name string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	if d.IsDir() {
		return c.visitFolder(name)
	}
	if !strings.HasSuffix(name, ".go") {
		return nil
	}
	src, err := fs.ReadFile(c.tree, name)
	if err != nil {
		return err
	}
	return c.visitFile(name, src)
}

func (c *checker) visitFolder(name string) error {
	base := path.Base(name)
	if name == "." {
		return nil
	}
	if !strings.Contains(name, "/") {
		if slices.Contains(unowned, name) {
			return fs.SkipDir
		}
		if !slices.Contains(layers, name) && !slices.Contains(otherFolders, name) {
			c.add(name, "is not one of the top-level folders")
			return fs.SkipDir
		}
	}
	if base == "testdata" || strings.HasPrefix(base, "_") || name != ".ci" && strings.HasPrefix(base, ".") || base == "node_modules" {
		return fs.SkipDir
	}
	if _, err := fs.Stat(c.tree, path.Join(name, "go.mod")); err == nil {
		return fs.SkipDir // a module of its own
	}
	if slices.Contains(drawers, base) {
		c.add(name, "is named for no subject")
	}
	return nil
}

func (c *checker) visitFile(name string, src []byte) error {
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return fmt.Errorf("parse: %w", err)
	}
	dir := path.Dir(name)
	if layerOf(dir) < 0 {
		c.add(name, "is Go code outside every layer")
		return nil
	}
	for _, spec := range f.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return fmt.Errorf("parse import of %s: %w", name, err)
		}
		c.checkImport(name, imported)
	}
	if !strings.HasSuffix(name, "_test.go") {
		if _, ok := sizeLimits[dir]; ok {
			size := c.sizes[dir]
			size.count(f)
			c.sizes[dir] = size
		}
	}
	if ast.IsGenerated(f) {
		return nil
	}
	p := c.packages[dir]
	if p == nil {
		p = &pkg{}
		c.packages[dir] = p
	}
	if f.Doc != nil && strings.TrimSpace(f.Doc.Text()) != "" {
		p.commented = true
	}
	if !strings.HasSuffix(name, "_test.go") {
		c.checkSyntax(name, fset, f)
		c.checkOutbound(name, fset, f)
	}
	return nil
}

func (c *checker) checkImport(name, imported string) {
	dir, isTest := path.Dir(name), strings.HasSuffix(name, "_test.go")
	own, isOwn := strings.CutPrefix(imported, Module+"/")
	isStandard := !strings.Contains(strings.SplitN(imported, "/", 2)[0], ".")
	denied, _ := ruleFor(deniedPackages, dir)
	allowed, isRestricted := ruleFor(allowedModules, dir)
	switch {
	case imported == "C":
		c.add(name, "uses cgo")
	case isTest:
	case isOwn:
		c.imports[dir] = append(c.imports[dir], own)
	case slices.Contains(denied, imported):
		c.add(name, "must not import %s", imported)
	case isRestricted && !isStandard && !withinAny(imported, allowed):
		c.add(name, "must not import %s: see allowedModules in test/arch/rules.go", imported)
	}
	for library, homes := range confined {
		if within(imported, library) && !within(dir, "test") && !withinAny(dir, homes) {
			c.add(name, "must not import %s: it stays in %s", imported, strings.Join(homes, " and "))
		}
	}
}

// checkSyntax looks for what ties a package to the process it runs in.
func (c *checker) checkSyntax(name string, fset *token.FileSet, f *ast.File) {
	contextName := ""
	for _, spec := range f.Imports {
		if spec.Path.Value == `"context"` {
			contextName = "context"
			if spec.Name != nil {
				contextName = spec.Name.Name
			}
		}
	}
	for _, decl := range f.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
			c.add(name, "line %d: has an init function", fset.Position(fn.Pos()).Line)
		}
	}
	if withinAny(path.Dir(name), contextRoots) || contextName == "" {
		return
	}
	ast.Inspect(f, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok || sel.Sel.Name != "Background" && sel.Sel.Name != "TODO" {
			return true
		}
		if x, ok := sel.X.(*ast.Ident); ok && x.Name == contextName {
			c.add(name, "line %d: context.%s in a library", fset.Position(sel.Pos()).Line, sel.Sel.Name)
		}
		return true
	})
}

func (c *checker) checkPackage(dir string, p *pkg) {
	if !p.commented {
		c.add(dir, "package has no comment")
	}
	c.checkLayers(dir)
	c.checkServerDependency(dir)
}
