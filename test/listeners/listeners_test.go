//go:build linux

package listeners

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/lane"
)

const (
	node   = "server/"
	launch = "cli/launch/"
)

// listeners has a row for every listener. docs/reference/ports.md states their limits.
var listeners = []struct {
	name string
	// file creates the server. It is empty if the row shares the server of the row above.
	file string
	// A row has a flood, or says why it needs none.
	flood  func(*testing.T, *dev)
	reason string
	gate   bool // the flood is cheap enough for every run
	inNode bool // the flood goes to the node of startNode
}{
	{name: "MCP gateway", file: "oversight/mcpgateway/listen.go", flood: floodMCPCalls, gate: true},
	{name: "MCP gateway, responses", flood: floodMCPResponses},
	{name: "MCP gateway, stalled server", flood: floodMCPQueue},
	{name: "MCP gateway, relay", file: "oversight/mcpgateway/relay.go", reason: "voters only, and it shares the MCP gateway's limits"},
	{name: "api, JSON", file: node + "api.go", flood: floodJSONAPI, inNode: true},
	{name: "api, other routes", flood: floodConsole, inNode: true},
	{name: "api, SCIM", flood: floodSCIM, inNode: true},
	{name: "api, MCP calls", flood: floodMCPCalls, inNode: true},
	{name: "api, MCP responses", flood: floodMCPResponses, inNode: true},
	{name: "grpc", file: node + "serve.go", flood: floodGRPC, inNode: true},
	{name: "admin", reason: "only the node's user can open the socket"},
	{name: "read", file: node + "serve.go", reason: "reads no bodies"},
	{name: "metrics", file: node + "serve.go", reason: "reads no bodies"},
	{name: "health", file: node + "serve.go", reason: "reads no bodies"},
	{name: "peer", file: "consensus/transport.go", reason: "mutual TLS, voters only"},
	{name: "inference gateway", file: "gateway/listen.go", flood: floodInference, inNode: true},
	{name: "inference gateway, guardrail", flood: floodGuardrail, inNode: true},
	{name: "inference gateway, metrics", reason: "reads no bodies"},
	{name: "enforcer", file: "cli/meter/enforce.go", flood: floodEnforcer},
	{name: "enforcer, messages", flood: floodMessages},
	{name: "creto run, model proxy", file: launch + "proxy.go", flood: floodRunProxy},
	{name: "creto run, API relay", file: launch + "relay.go", reason: "streams bodies"},
	{name: "creto run, Bedrock relay", file: launch + "bedrock_tls.go", reason: "streams bodies"},
	{name: "creto run, hook", file: launch + "hook_serve.go", reason: "on loopback, and reads a bounded body only from the holder of the run's key"},
	{name: "creto login", file: "cli/session/flows.go", reason: "reads no bodies"},
	{name: "creto demo, provider", file: "cli/demo/provider.go", reason: "a mock on loopback, for the demo's own calls"},
	{name: "creto dev --sample, provider", file: "cli/sample/provider.go", reason: "a mock on loopback that reads at most 1 MiB"},
	{name: "sandbox egress", file: "sandbox/egress/proxy.go", reason: "streams bodies, 256 at a time for a sandbox"},
	{name: "sandbox tunnels", file: "sandbox/daemon/guest/tunnels_linux.go", reason: "streams, within the sandbox's own memory"},
}

func TestFlood(t *testing.T) {
	lane.E2E(t)
	runFloods(t, true, false)
}

func TestFloodOtherListeners(t *testing.T) {
	lane.E2E(t)
	runFloods(t, false, false)
}

func TestFloodNode(t *testing.T) {
	lane.E2E(t)
	runFloods(t, false, true)
}

func runFloods(t *testing.T, gate, inNode bool) {
	lane.Program(t, "prlimit")
	start := startDev
	if inNode {
		start = startNode
	}
	d := start(t)
	for _, l := range listeners {
		if l.flood != nil && l.gate == gate && l.inNode == inNode {
			t.Run(l.name, func(t *testing.T) { l.flood(t, d) })
		}
	}
}

func TestEveryListenerHasARow(t *testing.T) {
	rows, found := map[string]int{}, map[string]int{}
	for _, l := range listeners {
		if (l.flood == nil) == (l.reason == "") {
			t.Errorf("%s: want either a flood or a reason", l.name)
		}
		if l.file != "" {
			rows[l.file]++
		}
	}
	root := os.DirFS(filepath.Join("..", ".."))
	check(t, fs.WalkDir(root, ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && (slices.Contains([]string{"test", "bin", "dist", ".git"}, path) || e.Name() == "testdata" || e.Name() == "node_modules"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		if n := countServers(t, path, text); n > 0 {
			found[path] = n
		}
		return err
	}))
	if diff := cmp.Diff(rows, found); diff != "" {
		t.Errorf("bound the memory of each listener and give it a row (-rows +servers):\n%s", diff)
	}
}

var serverCall = regexp.MustCompile(`^(grpc\.NewServer|http\.(ListenAnd)?Serve(TLS)?|.*\.(httpServer|Accept|AcceptTCP|AcceptUnix))$`)

// countServers returns how many servers and accept loops a Go file creates.
func countServers(t *testing.T, path string, text []byte) (n int) {
	if !slices.ContainsFunc([]string{"http.Serve", "httpServer", "grpc.NewServer", "ListenAndServe", ".Accept"}, func(word string) bool {
		return strings.Contains(string(text), word)
	}) {
		return 0
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	check(t, err)
	ast.Inspect(file, func(syntax ast.Node) bool {
		switch x := syntax.(type) {
		case *ast.FuncDecl: // the callers of this function count
			return x.Name.Name != "httpServer"
		case *ast.CompositeLit:
			if x.Type != nil && types.ExprString(x.Type) == "http.Server" {
				n++
			}
		case *ast.CallExpr:
			name := types.ExprString(x.Fun)
			// A wrapper of a listener, or a method that only has the same name.
			otherAccept := strings.HasSuffix(name, ".Listener.Accept") || strings.HasSuffix(name, ".Accept") && len(x.Args) > 0
			if serverCall.MatchString(name) && !otherAccept || types.ExprString(x) == "new(http.Server)" {
				n++
			}
		}
		return true
	})
	return n
}
