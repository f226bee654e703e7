package arch

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// serverPackage links Raft, Pebble and every product, which slows the build of all that imports it.
const serverPackage = "cmd/creto/node"

// raftPackage is the part of the server that links Raft.
const raftPackage = "consensus"

// serverGroups lists the command groups that may depend on serverPackage or raftPackage. Add none.
var serverGroups = []string{"cluster", "demo", "identity", "meter", "sandbox", "server"}

// Limits on the size of node.Server. A new service takes a Config and keeps its state and methods in
// its own type. Raise a limit only for the field that holds a service or the method that builds it.
const (
	maxServerFields  = 85
	maxServerMethods = 224
	// A function that takes the type has the same access as a method.
	maxServerFunctions = 22
)

// Every command group links envPackage, so its Env has only what most of them need.
const (
	envPackage      = cliRoot + "/cmdenv"
	maxEnvMethods   = 70
	maxEnvFunctions = 27
)

// checkServerDependency checks that cmdenv and the command groups link the server only if listed.
func (c *checker) checkServerDependency(pkg string) {
	rest, ok := strings.CutPrefix(pkg, cliRoot+"/")
	if !ok {
		return
	}
	group, _, _ := strings.Cut(rest, "/")
	chain := c.importChain(pkg, serverPackage)
	listed := slices.Contains(serverGroups, group)
	if chain == nil && !listed {
		chain = c.importChain(pkg, raftPackage)
	}
	switch {
	case chain != nil && !listed:
		c.add(pkg, "must not depend on the server, but imports %s: move the code that it needs to a package in internal", strings.Join(chain, ", which imports "))
	case chain == nil && listed && rest == group:
		c.add(pkg, "no longer depends on the server: remove it from serverGroups in test/arch/server.go")
	}
}

// importChain returns a shortest chain of non-test imports that leads from one package to another,
// without the first package. It returns nil if there is none.
func (c *checker) importChain(from, to string) []string {
	chains := map[string][]string{from: nil}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range c.imports[queue[0]] {
			if _, seen := chains[next]; !seen {
				chains[next], queue = with(chains[queue[0]], next), append(queue, next)
			}
		}
	}
	return chains[to]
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
	const advice = "give the service its own type and Config; raise the limit in test/arch/server.go only for its wiring"
	if c.server.fields > maxServerFields {
		c.add(serverPackage, "Server has %d fields, and the limit is %d: %s", c.server.fields, maxServerFields, advice)
	}
	if c.server.methods > maxServerMethods {
		c.add(serverPackage, "Server has %d methods, and the limit is %d: %s", c.server.methods, maxServerMethods, advice)
	}
	if c.server.functions > maxServerFunctions {
		c.add(serverPackage, "%d functions take a Server, and the limit is %d: %s", c.server.functions, maxServerFunctions, advice)
	}
	if c.env.functions > maxEnvFunctions {
		c.add(envPackage, "%d functions take an Env, and the limit is %d: move the code into the command group that uses it", c.env.functions, maxEnvFunctions)
	}
	if c.env.methods > maxEnvMethods {
		c.add(envPackage, "Env has %d methods, and the limit is %d: move the code into the command group that uses it", c.env.methods, maxEnvMethods)
	}
}
