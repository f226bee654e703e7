package arch

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
)

// ownTransports lists the code that may send HTTP requests without outproxy.Transport, with what keeps
// secrets out of its errors instead.
var ownTransports = map[string]string{
	"internal/outproxy":                 "it is that transport",
	"internal/cloudcreds/cloudcreds.go": "the AWS SDK needs its own client, so a middleware does the same",
	"internal/bucket/s3client.go":       "it has the middleware of cloudcreds",
	"gateway/telemetry/span.go":         "redactedExporter",
	"sandbox/egress/proxy.go":           "its scrubber masks secrets in every response",
	"oversight/mcpgateway/relay.go":     "it passes on the responses of another node's gateway",
	"cmd/releaseimage":                  "it has no secrets",
	"test":                              "it is not part of the product",
}

// ownClients has, by import path, the names that send requests with a transport of their own.
var ownClients = map[string][]string{
	"net/http":          {"DefaultClient", "DefaultTransport", "Get", "Head", "Post", "PostForm", "Transport"},
	"net/http/httputil": {"NewSingleHostReverseProxy"},

	"github.com/aws/aws-sdk-go-v2/config":                             {"LoadDefaultConfig"},
	"github.com/aws/aws-sdk-go-v2/aws/transport/http":                 {"NewBuildableClient"},
	"github.com/google/go-containerregistry/pkg/v1/remote":            {"DefaultTransport"},
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp": {"New", "NewClient"},
	"golang.org/x/net/http2":                                          {"Transport"},
}

// checkOutbound finds HTTP clients that bypass package outproxy, which removes secrets from errors.
func (c *checker) checkOutbound(name string, fset *token.FileSet, f *ast.File) {
	for exempt := range ownTransports {
		if within(name, exempt) {
			return
		}
	}
	imported := map[string]string{}
	for _, spec := range f.Imports {
		importPath, _ := strconv.Unquote(spec.Path.Value) // visitFile has checked it
		if spec.Name != nil {
			imported[spec.Name.Name] = importPath
		} else {
			imported[path.Base(importPath)] = importPath
		}
	}
	// member returns the package and the name of an expression such as http.Client.
	member := func(e ast.Expr) (importPath, name string) {
		if sel, ok := e.(*ast.SelectorExpr); ok {
			if x, ok := sel.X.(*ast.Ident); ok {
				return imported[x.Name], sel.Sel.Name
			}
		}
		return "", ""
	}
	needsTransport := func(e ast.Expr) bool {
		from, name := member(e)
		return from == "net/http" && name == "Client" || from == "net/http/httputil" && name == "ReverseProxy"
	}
	report := func(n ast.Node) {
		c.add(name, "line %d: an HTTP client must send its requests with a transport of internal/outproxy", fset.Position(n.Pos()).Line)
	}
	wrapped := map[ast.Expr]bool{} // the types of the literals in outproxy.New(&http.Transport{})
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if from, name := member(n.Fun); from == Module+"/internal/outproxy" && name == "New" && len(n.Args) == 1 {
				wrapped[literalType(n.Args[0])] = true
			} else if fun, ok := n.Fun.(*ast.Ident); ok && fun.Name == "new" && len(n.Args) == 1 && needsTransport(n.Args[0]) {
				report(n)
			}
		case *ast.CompositeLit:
			if needsTransport(n.Type) && !slices.ContainsFunc(n.Elts, setsTransport) {
				report(n)
			}
		case *ast.ValueSpec:
			if needsTransport(n.Type) && len(n.Values) == 0 {
				report(n)
			}
		case *ast.SelectorExpr:
			if from, name := member(n); slices.Contains(ownClients[from], name) && !wrapped[n] {
				report(n)
			}
		}
		return true
	})
}

// literalType returns T of &T{}, or nil.
func literalType(e ast.Expr) ast.Expr {
	if address, ok := e.(*ast.UnaryExpr); ok {
		if literal, ok := address.X.(*ast.CompositeLit); ok {
			return literal.Type
		}
	}
	return nil
}

func setsTransport(e ast.Expr) bool {
	field, ok := e.(*ast.KeyValueExpr)
	if !ok {
		return false
	}
	key, ok := field.Key.(*ast.Ident)
	return ok && key.Name == "Transport"
}
