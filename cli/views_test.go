package cli

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

const (
	module     = "github.com/creto-systems/creto/"
	moduleRoot = ".."
)

// TestJSONFields compares the JSON field names of the commands' types with a golden file, because
// programs depend on them. It reads the source, so that a command group needs no test binary for this.
func TestJSONFields(t *testing.T) {
	types := typeIndex{}
	groups, _ := filepath.Glob("*") // the patterns are valid
	nested, _ := filepath.Glob("*/*")
	groups = slices.DeleteFunc(append(groups, nested...), func(dir string) bool {
		return slices.Contains([]string{"devcluster", "launch", "sample", "session"}, strings.Split(filepath.ToSlash(dir), "/")[0])
	})
	// Commands print these two types of other packages as they are.
	views := []sourceType{types.load(t, "evidence")["Report"], types.load(t, "access/names")["Personal"]}
	for _, group := range append(groups, ".") {
		for _, view := range types.load(t, path.Join("cli", group)) {
			views = append(views, view)
		}
	}
	var lines []string
	for _, view := range views {
		name := view.file.Name.Name + "." + view.Name.Name
		fields := slices.Compact(slices.Sorted(slices.Values(types.jsonNames(t, view, view.Type))))
		switch {
		case strings.Join(fields, "") == "": // not a JSON type
		case fields[0] == "":
			t.Errorf("%s has an exported field without a JSON name", name)
		default:
			lines = append(lines, fmt.Sprintf("%s: %s\n", name, strings.Join(fields, " ")))
		}
	}
	slices.Sort(lines)
	clitest.Golden(t, "testdata/json-fields.golden", strings.Join(lines, ""))
}

// sourceType is a type declaration outside tests.
type sourceType struct {
	*ast.TypeSpec
	file *ast.File
	dir  string // from the module's root
}

// typeIndex has the types of the packages parsed so far, by directory and name.
type typeIndex map[string]map[string]sourceType

func (x typeIndex) load(t *testing.T, dir string) map[string]sourceType {
	if x[dir] != nil {
		return x[dir]
	}
	x[dir] = map[string]sourceType{}
	files, _ := filepath.Glob(filepath.Join(moduleRoot, dir, "*.go"))
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if spec, ok := n.(*ast.TypeSpec); ok {
				x[dir][spec.Name.Name] = sourceType{spec, f, dir}
			}
			_, isFunc := n.(*ast.FuncDecl)
			return !isFunc
		})
	}
	return x[dir]
}

// jsonNames returns the JSON names in a type expression of the declaration in, with those of embedded
// types. An exported field without one has the name "".
func (x typeIndex) jsonNames(t *testing.T, in sourceType, expr ast.Expr) (names []string) {
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return x.jsonNames(t, in, expr.X)
	case *ast.Ident:
		if named, ok := x.load(t, in.dir)[expr.Name]; ok {
			return x.jsonNames(t, named, named.Type)
		}
	case *ast.SelectorExpr:
		for _, spec := range in.file.Imports {
			dir, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if pkg := fmt.Sprint(expr.X); own && (spec.Name.String() == pkg || spec.Name == nil && path.Base(dir) == pkg) {
				return x.jsonNames(t, sourceType{dir: dir}, expr.Sel)
			}
		}
	case *ast.StructType:
		for _, f := range expr.Fields.List {
			var tag string
			if f.Tag != nil {
				tag = reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json")
			}
			if name, _, _ := strings.Cut(tag, ","); f.Names == nil {
				names = append(names, x.jsonNames(t, in, f.Type)...)
			} else if name != "-" && f.Names[0].IsExported() {
				names = append(names, name)
			}
		}
	}
	return names
}
