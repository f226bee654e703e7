package arch

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// Every command group links envPackage, so its Env has only what most of them need.
const envPackage = "cli/cmdenv"

const setupPackage = "setup"

// everyType, as the typeName of a limit, applies it to each type of the package.
const everyType = ""

// sizeLimits stop the growth of the types that attract new code. A function that takes such a type has
// the same access as a method. A zero limit is not checked.
var sizeLimits = map[string]struct {
	typeName string
	max      typeSize
	advice   string
}{
	serverPackage: {"Server", typeSize{fields: 88, methods: 226, functions: 28},
		"give the service its own type and Config; raise the limit in test/arch/sizes.go only for its wiring"},
	envPackage: {"Env", typeSize{methods: 70, functions: 27},
		"move the code into the command group that uses it"},
	setupPackage: {"Setup", typeSize{fields: 6, methods: 35, functions: 1},
		"put the code in the package or the step that it belongs to; see " + setupPackage + "/DESIGN.md"},
	setupPackage + "/tenant": {everyType, typeSize{fields: 15, methods: 25, functions: 10},
		"give the items their own planner, with only the fields that it needs; see " + setupPackage + "/DESIGN.md"},
	"console": {"Console", typeSize{methods: 245},
		"give the pages their own type, as budgetPages has"},
	"gateway": {"Gateway", typeSize{methods: 62},
		"give the work its own type, with only the fields that it needs"},
}

// typeSize counts the fields and methods of a struct type, and the other functions and methods of its
// package that take it as a parameter.
type typeSize struct{ fields, methods, functions int }

// packageSizes has the sizes of a package's types.
type packageSizes struct {
	declared []string
	byName   map[string]typeSize // also has the types of other packages that are parameters
}

// count adds the types and functions that a file declares.
func (p *packageSizes) count(f *ast.File) {
	if p.byName == nil {
		p.byName = map[string]typeSize{}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			p.declared = append(p.declared, n.Name.Name)
			if s, ok := n.Type.(*ast.StructType); ok {
				p.add(n.Name.Name, typeSize{fields: s.Fields.NumFields()})
			}
		case *ast.FuncDecl:
			p.countFunction(n)
			return false
		}
		return true
	})
}

// countFunction counts a function once for each type that it has access to.
func (p *packageSizes) countFunction(f *ast.FuncDecl) {
	typeOf := func(field *ast.Field) string { return strings.TrimPrefix(types.ExprString(field.Type), "*") }
	counted := map[string]bool{}
	if f.Recv.NumFields() == 1 {
		name := typeOf(f.Recv.List[0])
		counted[name] = true
		p.add(name, typeSize{methods: 1})
	}
	for _, param := range f.Type.Params.List {
		if name := typeOf(param); !counted[name] {
			counted[name] = true
			p.add(name, typeSize{functions: 1})
		}
	}
}

func (p *packageSizes) add(name string, more typeSize) {
	size := p.byName[name]
	p.byName[name] = typeSize{size.fields + more.fields, size.methods + more.methods, size.functions + more.functions}
}

func (c *checker) checkTypeSizes() {
	for pkg, sizes := range c.sizes {
		limit := sizeLimits[pkg]
		names := []string{limit.typeName}
		if limit.typeName == everyType {
			names = slices.Compact(slices.Sorted(slices.Values(sizes.declared))) // build tags can repeat a type
		}
		for _, name := range names {
			check := func(got, most int, format string) {
				if most > 0 && got > most {
					c.add(pkg, format+", and the limit is %[3]d: %[4]s", name, got, most, limit.advice)
				}
			}
			size := sizes.byName[name]
			check(size.fields, limit.max.fields, "%s has %d fields")
			check(size.methods, limit.max.methods, "%s has %d methods")
			check(size.functions, limit.max.functions, "%[2]d functions take %[1]s")
		}
	}
}
