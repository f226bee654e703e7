package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// pureLibraries are all that Apply may use from other modules, including the packages below them.
// Add one only if its results depend on nothing but its arguments. Pebble holds the replicated state.
var pureLibraries = strings.Fields(`
	bytes cmp errors fmt hash io iter maps math/big math/bits reflect slices sort strconv strings sync time unicode
	crypto/ecdsa crypto/ed25519 crypto/elliptic crypto/rsa crypto/sha256 crypto/sha3 crypto/sha512
	encoding/base32 encoding/base64 encoding/binary encoding/hex
	filippo.io/edwards25519 github.com/cloudflare/circl github.com/oasisprotocol/curve25519-voi
	github.com/cockroachdb/apd github.com/cockroachdb/pebble github.com/fxamacker/cbor
	github.com/transparency-dev/merkle golang.org/x/mod/semver`)

// impure matches the parts of pureLibraries that are not pure.
var impure = regexp.MustCompile(`^(` + strings.Join([]string{
	`time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker|Timer\..*|Ticker\..*)`,
	`time\.(Local|Time\.Local|LoadLocation|Parse)`, // they read the host's zone or its database
	`fmt\.(Print|Scan|Fscan).*`,
	`unicode\..*|(strings|bytes)\.(ToLower|ToUpper|ToTitle|Title|EqualFold)|strconv\.(.*Quote.*|IsPrint|IsGraphic)`, // each Go release has new Unicode tables
	`io(/.*|\.(Read|Copy|Pipe).*)`,                                                                                  // Write and Close remain, for hashes and Pebble's values
	`hash/maphash\..*|.*\.GenerateKey|crypto/(ecdsa|rsa)\..*(Sign|Encrypt).*`,                                       // random
	`reflect\.Value\.(MapKeys|MapRange|Seq|Seq2)|sync\.Map\.Range`,
	`sync\.(WaitGroup\..*|.*\.Try.*)`,
}, "|") + `)$`)

// ignoresZone matches the methods that may receive a time in the local zone.
var ignoresZone = regexp.MustCompile(`^time\.Time\.(UTC|In|After|Before|Equal|Compare)$`)

// nondeterminism returns why a node can give different results on different servers, or "".
func nondeterminism(info *types.Info, n ast.Node, parents []ast.Node) string {
	switch n := n.(type) {
	case *ast.GoStmt:
		return "goroutine"
	case *ast.SelectStmt:
		return "select"
	case *ast.RangeStmt:
		switch info.TypeOf(n.X).Underlying().(type) {
		case *types.Map:
			if !isSearch(info, n) && !isSortedAfterward(n, parents) {
				return "map order"
			}
		case *types.Chan:
			return "channel receive"
		}
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			return "channel receive"
		}
	case *ast.Ident:
		if what := libraryUse(info, n, parents); what != "" {
			return what
		}
	}
	if e, ok := n.(ast.Expr); ok && isComputedFloat(info.Types[e]) {
		return "floating point"
	}
	return ""
}

func isComputedFloat(value types.TypeAndValue) bool {
	if !value.IsValue() || value.Value != nil {
		return false
	}
	basic, ok := value.Type.Underlying().(*types.Basic)
	return ok && basic.Info()&(types.IsFloat|types.IsComplex) != 0
}

// libraryUse returns what is wrong with a name from another module, or "".
func libraryUse(info *types.Info, id *ast.Ident, parents []ast.Node) string {
	obj := info.Uses[id]
	_, isFunc := obj.(*types.Func)
	v, isVar := obj.(*types.Var)
	isGlobal := isVar && v.Kind() == types.PackageVar
	if !isFunc && !isGlobal {
		return "" // a type, a constant or a field does nothing
	}
	if obj.Pkg() == nil || isOwn(obj) {
		return ""
	}
	name := nameOf(obj)
	switch name {
	case "maps.Keys", "maps.Values", "maps.All":
		if !strings.HasPrefix(consumer(info, parents), "slices.Sorted") {
			return "map order"
		}
	case "time.Unix", "time.UnixMilli", "time.UnixMicro":
		if !ignoresZone.MatchString(consumer(info, parents)) {
			return "local time zone"
		}
	}
	isPure := slices.ContainsFunc(pureLibraries, func(library string) bool { return within(obj.Pkg().Path(), library) })
	if !isPure || impure.MatchString(name) {
		return name
	}
	return ""
}

// consumer names g in g(pkg.f()) or pkg.f().g, given the parents of f.
func consumer(info *types.Info, parents []ast.Node) string {
	if len(parents) < 3 {
		return ""
	}
	var obj types.Object
	switch n := parents[len(parents)-3].(type) {
	case *ast.CallExpr:
		obj = typeutil.Callee(info, n)
	case *ast.SelectorExpr:
		obj = info.Uses[n.Sel]
	}
	if obj == nil || obj.Pkg() == nil {
		return ""
	}
	return nameOf(obj)
}

// isSearch reports whether a loop only tests the elements, and returns the same whichever one it finds.
func isSearch(info *types.Info, loop *ast.RangeStmt) bool {
	var returns int
	for n := range ast.Preorder(loop.Body) {
		switch n := n.(type) {
		case *ast.BlockStmt, *ast.IfStmt:
		case *ast.AssignStmt:
			if n.Tok != token.DEFINE {
				return false
			}
		case *ast.ReturnStmt:
			returns++
			for part := range ast.Preorder(n) {
				id, _ := part.(*ast.Ident)
				if obj := info.Uses[id]; obj != nil && declares(loop, obj) {
					return false
				}
			}
		case ast.Stmt:
			return false
		}
	}
	return returns == 1 && loop.Tok != token.ASSIGN
}

// isSortedAfterward reports whether a loop only appends to a slice, which the next statement sorts.
func isSortedAfterward(loop *ast.RangeStmt, parents []ast.Node) bool {
	block, ok := parents[len(parents)-1].(*ast.BlockStmt)
	if !ok || len(loop.Body.List) != 1 {
		return false
	}
	assignment, ok := loop.Body.List[0].(*ast.AssignStmt)
	rest := block.List[slices.Index(block.List, ast.Stmt(loop))+1:]
	if !ok || len(assignment.Lhs) != 1 || len(rest) == 0 {
		return false
	}
	next, ok := rest[0].(*ast.ExprStmt)
	if !ok {
		return false
	}
	slice := types.ExprString(assignment.Lhs[0])
	appends := strings.HasPrefix(types.ExprString(assignment.Rhs[0]), "append("+slice+",")
	sorts := regexp.MustCompile(`^(slices\.Sort|sort\.Slice)\w*\(` + regexp.QuoteMeta(slice) + `[,)]`)
	return appends && sorts.MatchString(types.ExprString(next.X))
}
