package arch

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const pebblePackage = "github.com/cockroachdb/pebble/v2"

// TestTypesDoNotNamePebble keeps builds short. The compiler loads every type that a used type
// names, also in unexported fields and methods, and compiles the generic ones again.
func TestTypesDoNotNamePebble(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}", "./ledger/...")
	list.Dir = root
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})

	const opensPebble = Module + "/ledger/internal/store.Open"
	foundOpen := false
	for path := range exports {
		pkg, err := packages.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			chain := pathToPebble(object.Type(), map[types.Type]bool{})
			_, isType := object.(*types.TypeName)
			switch {
			case chain == "":
			case !isType && strings.Contains(path, "/internal/"):
				// Only the ledger can use such a function or constant.
				foundOpen = foundOpen || path+"."+name == opensPebble
			default:
				t.Errorf("%s.%s names Pebble: %s; use an interface or a plain function", path, name, chain)
			}
		}
	}
	if !foundOpen {
		t.Errorf("the search did not find Pebble in %s", opensPebble)
	}
}

// pathToPebble returns the fields and methods that lead from a type to one of Pebble's, or "".
func pathToPebble(typ types.Type, seen map[types.Type]bool) string {
	if seen[typ] {
		return ""
	}
	seen[typ] = true

	var members []types.Object
	var parts []types.Type
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if pkg := typ.Obj().Pkg(); pkg != nil && pkg.Path() == pebblePackage {
			return "pebble." + typ.Obj().Name()
		}
		parts = append(parts, typ.Underlying())
		for argument := range typ.TypeArgs().Types() {
			parts = append(parts, argument)
		}
		for method := range typ.Origin().Methods() {
			members = append(members, method)
		}
	case *types.Struct:
		for field := range typ.Fields() {
			members = append(members, field)
		}
	case *types.Interface:
		for method := range typ.Methods() {
			members = append(members, method)
		}
	case *types.Signature:
		parts = append(parts, typ.Params(), typ.Results())
	case *types.Tuple:
		for variable := range typ.Variables() {
			parts = append(parts, variable.Type())
		}
	case *types.Map:
		parts = append(parts, typ.Key(), typ.Elem())
	case interface{ Elem() types.Type }:
		parts = append(parts, typ.Elem())
	}
	for _, member := range members {
		if rest := pathToPebble(member.Type(), seen); rest != "" {
			return member.Name() + " > " + rest
		}
	}
	for _, part := range parts {
		if rest := pathToPebble(part, seen); rest != "" {
			return rest
		}
	}
	return ""
}
