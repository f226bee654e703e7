package server

import (
	"bufio"
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/google/go-cmp/cmp"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

const openAPIFile = "rest/openapi3.json"

// documentedRoutes validates the OpenAPI 3 document and returns its routes by "METHOD /path".
var documentedRoutes = sync.OnceValues(func() (map[string]*routers.Route, error) {
	loader := openapi3.NewLoader()
	doc, err := loader.LoadFromFile(openAPIFile)
	if err != nil {
		return nil, err
	}
	routes := make(map[string]*routers.Route)
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			routes[method+" "+path] = &routers.Route{Spec: doc, Path: path, PathItem: item, Method: method, Operation: op}
		}
	}
	return routes, doc.Validate(loader.Context)
})

func TestOpenAPIListsEveryRoute(t *testing.T) {
	served := make(map[string]bool)
	rules, err := os.ReadFile("../proto/creto/v1/rest.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^[ -]+(\w+): (/\S+)$`).FindAllStringSubmatch(string(rules), -1) {
		served[strings.ToUpper(m[1])+" "+m[2]] = true
	}
	for _, pattern := range registeredPatterns(t) {
		if pattern != "/v1/" && pattern != "/lago/" { // the routes of rest.yaml, and Lago's 404
			served[pattern] = true
		}
	}
	routes, err := documentedRoutes()
	if err != nil {
		t.Fatal(err)
	}
	documented := make(map[string]bool)
	for pattern := range routes {
		documented[pattern] = true
	}
	if diff := cmp.Diff(served, documented); diff != "" {
		t.Errorf("update rest/openapi3.overlay.yaml and run make generate (-served +documented):\n%s", diff)
	}
}

// registeredPatterns reads the API listener's patterns from its source, because a ServeMux cannot
// list them.
func registeredPatterns(t testing.TB) []string {
	t.Helper()
	files, err := filepath.Glob("rest/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var patterns []string
	for _, name := range append(files, "api.go", "stripe.go") {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				continue
			}
			if f, ok := call.Fun.(*ast.SelectorExpr); !ok || f.Sel.Name != "Handle" && f.Sel.Name != "HandleFunc" {
				continue
			}
			if literal, ok := call.Args[0].(*ast.BasicLit); ok {
				patterns = append(patterns, strings.Trim(literal.Value, `"`))
			} else if id, ok := call.Args[0].(*ast.Ident); ok && id.Name == "stripeHook" {
				patterns = append(patterns, stripeHook)
			} else {
				t.Fatalf("%s registers a route whose pattern is not a literal", name)
			}
		}
	}
	return patterns
}

// checkAgainstOpenAPI validates a response, and the request's JSON body if the node accepted it.
func checkAgainstOpenAPI(t testing.TB, resp *http.Response, body []byte) {
	t.Helper()
	routes, err := documentedRoutes()
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	for pattern := range routes {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	req, accepted := resp.Request, resp.StatusCode < 300
	_, pattern := mux.Handler(req)
	route := routes[pattern]
	if route == nil {
		if accepted {
			t.Errorf("%s %s succeeded but is not documented", req.Method, req.URL.Path)
		}
		return
	}
	input := &openapi3filter.RequestValidationInput{Request: req.Clone(t.Context()), Route: route}
	if err := openapi3filter.ValidateResponse(t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input,
		Status:                 resp.StatusCode,
		Header:                 resp.Header,
		Body:                   io.NopCloser(bytes.NewReader(body)),
		Options:                &openapi3filter.Options{IncludeResponseStatus: true},
	}); err != nil {
		t.Errorf("%s: %s: %v", pattern, resp.Status, err)
	}
	if want := route.Operation.RequestBody; accepted && want != nil {
		if input.Request.Body, err = req.GetBody(); err != nil {
			t.Fatal(err)
		}
		input.Request.Header.Set("Content-Type", "application/json")
		if err := openapi3filter.ValidateRequestBody(t.Context(), input, want.Value); err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}

func TestOpenAPIMatchesResponses(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	url := s.Servers()[0].APIURL()
	get := func(path string) (*http.Response, *bufio.Reader) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+s.ReadToken)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp, bufio.NewReader(resp.Body)
	}

	document, err := os.ReadFile(openAPIFile)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string][]byte{"/v1/openapi3.json": document, "/v1/openapi.json": cretov1.OpenAPI} {
		if got := exchange(t, url, "GET "+path); !strings.HasSuffix(got, string(dense(t, want))) {
			t.Errorf("%s: got %.200s, want the document", path, got)
		}
	}

	tenant := "/v1/tenants/" + s.Tenant.String()
	for request, want := range map[string]string{
		"GET " + tenant + "/watch?about=nothing":  `{"error":{"code":3,`,
		"GET " + tenant + "/watch?from_index=x":   "400 Bad Request application/problem+json",
		"POST /hooks/stripe/" + s.Tenant.String(): "404 Not Found text/plain",
	} {
		if got := exchange(t, url, request+"\nAuthorization: Bearer "+s.ReadToken); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}

	// Draining the node fails a stream that has already sent a result.
	resp, stream := get(tenant + "/watch")
	first, err := stream.ReadBytes('\n')
	if err != nil || resp.StatusCode != http.StatusOK || !bytes.HasPrefix(first, []byte(`{"result":`)) {
		t.Fatalf("first line: got %s, %s, %v, want a result", resp.Status, first, err)
	}
	if _, err := cretov1.NewClusterServiceClient(s.dial(0, "", true)).Drain(t.Context(), &cretov1.DrainRequest{}); err != nil {
		t.Fatal(err)
	}
	remainder, err := io.ReadAll(stream)
	if err != nil {
		t.Fatal(err)
	}
	var last []byte
	for last = range bytes.Lines(append(first, remainder...)) {
		checkAgainstOpenAPI(t, resp, last)
	}
	if !bytes.HasPrefix(last, []byte(`{"error":`)) || !bytes.Contains(dense(t, last), []byte(`"reason":"unavailable"`)) {
		t.Errorf("last line: got %s, want an error of kind unavailable", last)
	}
}
