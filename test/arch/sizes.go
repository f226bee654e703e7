package arch

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// Every command group links envPackage, so its Env has only what most of them need.
const envPackage = cliRoot + "/cmdenv"

const setupPackage = "cmd/creto/internal/setup"

// sizeLimits stop the growth of the types that attract new code. A function that takes such a type has
// the same access as a method. A zero limit is not checked.
var sizeLimits = map[string]struct {
	typeName string
	max      typeSize
	advice   string
}{
	serverPackage: {"Server", typeSize{fields: 86, methods: 226, functions: 22},
		"give the service its own type and Config; raise the limit in test/arch/sizes.go only for its wiring"},
	envPackage: {"Env", typeSize{methods: 70, functions: 27},
		"move the code into the command group that uses it"},
	setupPackage: {"Setup", typeSize{fields: 6, methods: 35, functions: 1},
		"put the code in the package or the step that it belongs to; see " + setupPackage + "/DESIGN.md"},
	"internal/console": {"Console", typeSize{methods: 245},
		"give the pages their own type, as budgetPages has"},
	"internal/inference": {"Gateway", typeSize{methods: 62},
		"give the work its own type, with only the fields that it needs"},
}

// typeSize counts the fields and methods of a struct type, and the other functions and methods of its
// package that take it as a parameter.
type typeSize struct{ fields, methods, functions int }

// count adds the members of the named type that a file declares.
func (size *typeSize) count(f *ast.File, typeName string) {
	hasType := func(field *ast.Field) bool { return strings.TrimPrefix(types.ExprString(field.Type), "*") == typeName }
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			if s, ok := n.Type.(*ast.StructType); ok && n.Name.Name == typeName {
				size.fields += s.Fields.NumFields()
			}
		case *ast.FuncDecl:
			if n.Recv.NumFields() == 1 && hasType(n.Recv.List[0]) {
				size.methods++
			} else if slices.ContainsFunc(n.Type.Params.List, hasType) {
				size.functions++
			}
			return false
		}
		return true
	})
}

func (c *checker) checkTypeSizes() {
	for pkg, size := range c.sizes {
		limit := sizeLimits[pkg]
		check := func(got, most int, format string) {
			if most > 0 && got > most {
				c.add(pkg, format+", and the limit is %[3]d: %[4]s", limit.typeName, got, most, limit.advice)
			}
		}
		check(size.fields, limit.max.fields, "%s has %d fields")
		check(size.methods, limit.max.methods, "%s has %d methods")
		check(size.functions, limit.max.functions, "%[2]d functions take %[1]s")
	}
}
