package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

// A program has the source of this module's packages that one package links.
type program struct {
	fset *token.FileSet
	// code has a function's or type's declaration, and every expression that a variable receives.
	code     map[types.Object][]fragment
	concrete []*types.Named // the types that are not interfaces
}

// A fragment is a declaration or an expression.
type fragment struct {
	ast.Node
	info  *types.Info
	owner string // the top-level declaration that contains it, such as "ledger.Log.Apply"
}

// loadProgram type-checks the module's packages from source, and reads export data for the others.
func loadProgram(t *testing.T, root string) *program {
	t.Helper()
	load := func(cfg *packages.Config, patterns ...string) []*packages.Package {
		cfg.Context = t.Context()
		loaded, err := packages.Load(cfg, patterns...)
		if err != nil {
			t.Fatal(err)
		}
		if packages.PrintErrors(loaded) > 0 {
			t.Fatalf("%s does not compile", root)
		}
		return loaded
	}
	var own []string
	for pkg := range packages.Postorder(load(&packages.Config{Mode: packages.NeedName | packages.NeedImports}, root)) {
		if within(pkg.ID, Module) {
			own = append(own, pkg.ID)
		}
	}
	parse := func(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
		return parser.ParseFile(fset, name, src, parser.SkipObjectResolution) // the default is slower
	}
	p := &program{fset: token.NewFileSet(), code: map[types.Object][]fragment{}}
	for _, pkg := range load(&packages.Config{Mode: packages.LoadSyntax, Fset: p.fset, ParseFile: parse}, own...) {
		for _, file := range pkg.Syntax {
			p.indexFile(pkg.TypesInfo, file)
		}
	}
	return p
}

func (p *program) indexFile(info *types.Info, file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		var name *ast.Ident
		switch n := n.(type) {
		case *ast.FuncDecl:
			name = n.Name
		case *ast.TypeSpec:
			name = n.Name
		case *ast.ValueSpec:
			name = n.Names[0]
		default:
			return true
		}
		obj := info.Defs[name]
		declaration := fragment{n, info, nameOf(obj)}
		if _, isValue := n.(*ast.ValueSpec); !isValue {
			p.code[obj] = append(p.code[obj], declaration)
		}
		p.indexDeclaration(declaration)
		return false
	})
}

// indexDeclaration records types, and what is stored in package variables and in the fields,
// parameters and local variables that can hold functions.
func (p *program) indexDeclaration(f fragment) {
	store := func(target types.Object, value ast.Expr) {
		if v, ok := target.(*types.Var); ok && (v.Kind() == types.PackageVar || holdsFunc(v.Type())) {
			p.code[v.Origin()] = append(p.code[v.Origin()], fragment{value, f.info, f.owner})
		}
	}
	for n := range ast.Preorder(f.Node) {
		switch n := n.(type) {
		case *ast.TypeSpec:
			if named, ok := f.info.Defs[n.Name].Type().(*types.Named); ok && !types.IsInterface(named) {
				p.concrete = append(p.concrete, named)
			}
		case *ast.ValueSpec:
			for i, name := range n.Names {
				if len(n.Values) > 0 {
					store(f.info.Defs[name], n.Values[min(i, len(n.Values)-1)])
				}
			}
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				store(f.variable(target), n.Rhs[min(i, len(n.Rhs)-1)]) // one call can give all values
			}
		case *ast.RangeStmt:
			store(f.variable(n.Value), n.X)
		case *ast.CompositeLit:
			literal := f.info.TypeOf(n).Underlying()
			if elided, ok := literal.(*types.Pointer); ok { // as in []*T{{...}}
				literal = elided.Elem().Underlying()
			}
			fields, isStruct := literal.(*types.Struct)
			if !isStruct {
				continue
			}
			for i, value := range n.Elts {
				if pair, ok := value.(*ast.KeyValueExpr); ok {
					store(f.variable(pair.Key), pair.Value)
				} else {
					store(fields.Field(i), value)
				}
			}
		case *ast.CallExpr:
			if callee := typeutil.StaticCallee(f.info, n); callee != nil {
				params := callee.Origin().Signature().Params()
				for i, arg := range n.Args {
					if params.Len() > 0 {
						store(params.At(min(i, params.Len()-1)), arg)
					}
				}
			}
		}
	}
}

// variable returns what an assignment to x, x.f, x[i] or *x changes.
func (f fragment) variable(target ast.Expr) types.Object {
	switch target := target.(type) {
	case *ast.Ident:
		return f.info.ObjectOf(target)
	case *ast.SelectorExpr:
		return f.variable(target.Sel)
	case *ast.IndexExpr:
		return f.variable(target.X)
	case *ast.StarExpr:
		return f.variable(target.X)
	}
	return nil
}

// holdsFunc reports whether t is a function, or a container of functions.
func holdsFunc(t types.Type) bool {
	if container, ok := t.Underlying().(interface{ Elem() types.Type }); ok {
		t = container.Elem()
	}
	_, ok := element(t).Underlying().(*types.Signature)
	return ok
}

// element returns T for T, *T, []T, map[K][]T and so on.
func element(t types.Type) types.Type {
	if container, ok := types.Unalias(t).(interface{ Elem() types.Type }); ok {
		return element(container.Elem())
	}
	return types.Unalias(t)
}

// calledByLibraries matches the methods that fmt, errors, sort and the codecs call through interfaces.
var calledByLibraries = regexp.MustCompile(`^((Marshal|Unmarshal)[A-Z]\w*|String|Format|Error|Is|As|Unwrap|IsZero|Len|Less|Swap)$`)

// walk visits the code that can run below the function root, with the shortest chain of references
// to it. It does not follow the references of a fragment for which visit returns false.
//
// A call through an interface reaches that method of every live type. A type is live if visited code
// uses it, or if it fits an interface that visited code reads from a field or variable: anybody can
// have stored it there, as the server stores a handler in ledger.Kind.
func (p *program) walk(root string, visit func(f fragment, chain []string) bool) {
	var queue []types.Object
	chains := map[types.Object][]string{}
	reach := func(obj, from types.Object) {
		if obj != nil && chains[obj] == nil {
			chains[obj] = append(slices.Clip(chains[from]), nameOf(obj))
			queue = append(queue, obj)
		}
	}
	for obj := range p.code {
		if nameOf(obj) == root {
			reach(obj, nil)
		}
	}
	var live []*types.Named
	var called []*types.Func // methods of interfaces
	for ; len(queue) > 0; queue = queue[1:] {
		obj := queue[0]
		switch obj := obj.(type) {
		case *types.Var:
			for _, named := range p.storable(obj) {
				reach(named.Obj(), obj)
			}
		case *types.Func:
			if receiver := obj.Signature().Recv(); receiver != nil && types.IsInterface(receiver.Type()) {
				called = append(called, obj)
				for _, named := range live {
					reach(implementation(named, obj), obj)
				}
			}
		case *types.TypeName:
			if named, ok := obj.Type().(*types.Named); ok && !types.IsInterface(named) {
				live = append(live, named)
				for _, method := range called {
					reach(implementation(named, method), method)
				}
				for method := range named.Methods() {
					if calledByLibraries.MatchString(method.Name()) {
						reach(method, obj)
					}
				}
			}
		}
		for _, f := range p.code[obj] {
			if visit(f, chains[obj]) {
				for _, used := range f.references() {
					reach(used, obj)
				}
			}
		}
	}
}

// storable returns the types that fit a variable or field whose type is one of the module's interfaces.
func (p *program) storable(v *types.Var) (fitting []*types.Named) {
	iface := element(v.Type())
	if !types.IsInterface(iface) {
		return nil
	}
	if named, ok := iface.(*types.Named); ok {
		// Handlers get every View from Apply, never one of the API's.
		if !isOwn(named.Obj()) || nameOf(named.Obj()) == "ledger.View" {
			return nil
		}
	}
	for _, named := range p.concrete {
		if implements(named, iface) {
			fitting = append(fitting, named)
		}
	}
	return fitting
}

// references returns what a fragment uses from this module.
func (f fragment) references() (used []types.Object) {
	for n := range ast.Preorder(f.Node) {
		id, _ := n.(*ast.Ident)
		obj := f.info.Uses[id]
		if obj == nil || !isOwn(obj) {
			continue
		}
		switch obj := obj.(type) {
		case *types.Func:
			used = append(used, obj.Origin())
		case *types.TypeName:
			used = append(used, obj)
		case *types.Var:
			// The fragment's own variables get their values from it or from a visited caller.
			if !declares(f, obj) {
				used = append(used, obj.Origin())
			}
		}
		if named, ok := element(obj.Type()).(*types.Named); ok && isOwn(named.Obj()) {
			used = append(used, named.Obj())
		}
	}
	return used
}

// implementation returns a type's method for that of an interface, or nil.
func implementation(named *types.Named, abstract *types.Func) types.Object {
	found, _, _ := types.LookupFieldOrMethod(named, true, abstract.Pkg(), abstract.Name())
	if method, ok := found.(*types.Func); ok && implements(named, abstract.Signature().Recv().Type()) {
		return method.Origin()
	}
	return nil
}

func implements(named *types.Named, iface types.Type) bool {
	methods := iface.Underlying().(*types.Interface)
	return methods.NumMethods() > 0 && types.Implements(types.NewPointer(named), methods)
}

func declares(n ast.Node, obj types.Object) bool { return n.Pos() <= obj.Pos() && obj.Pos() < n.End() }

func isOwn(obj types.Object) bool { return obj.Pkg() != nil && within(obj.Pkg().Path(), Module) }

// nameOf returns a name such as "time.Now" or "ledger.Log.Apply". A field's name lacks its type.
func nameOf(obj types.Object) string {
	name := obj.Name()
	if fn, ok := obj.(*types.Func); ok && fn.Signature().Recv() != nil {
		receiver := fn.Signature().Recv().Type()
		if pointer, ok := receiver.(*types.Pointer); ok {
			receiver = pointer.Elem()
		}
		if named, ok := types.Unalias(receiver).(*types.Named); ok {
			name = named.Obj().Name() + "." + name
		}
	}
	return strings.TrimPrefix(obj.Pkg().Path(), Module+"/") + "." + name
}
