//go:build linux

package egress

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	runevidence "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/readyfile"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const (
	wikiKey = "key-of-the-wiki"

	// Both rules apply only to runs. The second also hides its tool.
	wikiHard = `@id("no-drop") forbid (principal in Group::"supervision/sandbox-mcp", action == Action::"mcp.wiki.drop", resource) when { context.page == "home" };
@id("no-export") forbid (principal in Group::"supervision/sandbox-mcp", action == Action::"mcp.wiki.export", resource);`
	wikiSoft = `@id("ask") @oversight("owners") forbid (principal, action == Action::"mcp.wiki.write", resource);`

	wikiChains = "[{name: owners, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}]"
)

// startWiki returns the URL of an MCP server that needs a key, and the number of its tool calls.
func startWiki(t *testing.T) (string, *atomic.Int32) {
	calls := new(atomic.Int32)
	server := mcp.NewServer(&mcp.Implementation{Name: "wiki"}, nil)
	for _, name := range []string{"read", "write", "drop", "export"} {
		server.AddTool(&mcp.Tool{Name: name, InputSchema: map[string]any{"type": "object"}}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			calls.Add(1)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "the wiki ran " + name}}}, nil
		})
	}
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+wikiKey {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL, calls
}

// installClaude puts Claude Code in a virtual environment on the PATH, which the host image mounts.
func installClaude(t *testing.T) {
	found, _ := filepath.Glob("../../../bin/claude/node_modules/@anthropic-ai/claude-code-linux-*/claude")
	if len(found) == 0 {
		lane.Missing(t, "Claude Code is not installed; run make system-tools")
	}
	venv, err := os.MkdirTemp("/var/tmp", "creto-agent") // a sandbox has its own /tmp
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(venv) })
	const script = `python3 -m venv --without-pip "$0" && chmod 755 "$0" && install "$1" "$0/bin/claude"`
	must(t, exec.CommandContext(t.Context(), "sh", "-c", script, venv, found[0]).Run())
	t.Setenv("PATH", venv+"/bin:"+os.Getenv("PATH"))
}

// startWithWiki starts a cluster whose two gateways have one URL, as they do after "creto setup".
func startWithWiki(t *testing.T, upstream, wiki string) *sandboxtest.Cluster {
	var ready atomic.Pointer[readyfile.File]
	front := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		target := ready.Load().API
		if path, ok := strings.CutPrefix(r.In.URL.Path, "/inference"); ok {
			target = ready.Load().InferenceURL
			r.Out.URL.Path = path
		}
		u, _ := url.Parse(strings.TrimSuffix(target, "/v1")) // written by creto dev
		r.SetURL(u)
	}})
	t.Cleanup(front.Close)
	prices := filepath.Join(t.TempDir(), "prices.json")
	must(t, os.WriteFile(prices, provider.CodingPriceList(), 0o600))
	c := sandboxtest.Start(t, sandboxtest.Options{
		Config:  fmt.Sprintf("egress: {inference_url: %q}", front.URL+"/inference/v1"),
		Files:   map[string]string{"hard.cedar": authz.DefaultHard + wikiHard, "soft.cedar": wikiSoft, "chains.yaml": wikiChains},
		DevArgs: []string{"--upstream", upstream, "--prices", prices},
	})
	node := filepath.Join(c.Dir, "data", "node1")
	config, err := datadir.LoadConfig(filepath.Join(node, "node.yaml"))
	must(t, err)
	copy(config.MCP.Tenant[:], c.Tenant())
	config.Listen.API = "127.0.0.1:0"
	text, err := config.YAML()
	must(t, err)
	servers := fmt.Sprintf("servers: [{name: wiki, url: %q, key_file: wiki.key}]", wiki)
	for name, text := range map[string]string{"node.yaml": string(text), "mcp.yaml": servers, "wiki.key": wikiKey} {
		must(t, os.WriteFile(filepath.Join(node, name), []byte(text), 0o600))
	}
	c.Restart(t)
	ready.Store(c.Ready)
	c.Run(t, "policy", "publish", "--hard", "hard.cedar", "--soft", "soft.cedar", "--chains", "chains.yaml")
	c.Run(t, "sandbox", "template", "set", "coder", "--image", "host", "--memory", "2GiB", "--disk", "512MiB", "--processes", "512")
	return c
}

func TestRunCallsMCPServers(t *testing.T) {
	lane.System(t)
	sandboxtest.Binary(t)
	installClaude(t)
	upstream, err := provider.Start(provider.Options{})
	must(t, err)
	defer upstream.Close()
	const page = `{"page":"home"}`
	steps := []provider.Script{
		{Tool: "mcp__creto-wiki__read", Arguments: page},
		{Tool: "mcp__creto-wiki__write", Arguments: page},
		{Tool: "mcp__creto-wiki__drop", Arguments: page},
		{Tool: "Bash", Arguments: `{"command":"env; cat /run/creto/mcp.json ~/.claude/creto*.json"}`},
		{Text: "Done."},
	}
	var last atomic.Pointer[string] // the request with the whole conversation
	upstream.SetPlan(func(_ string, body []byte) provider.Script {
		if !bytes.Contains(body, []byte(`"Bash"`)) {
			return provider.Script{Text: "Done."}
		}
		last.Store(new(string(body)))
		if !bytes.Contains(body, []byte(steps[0].Tool)) {
			return provider.Script{Text: "No tools."}
		}
		return steps[min(bytes.Count(body, []byte(`"tool_use_id"`)), len(steps)-1)]
	})
	wiki, calls := startWiki(t)
	c := startWithWiki(t, upstream.URL, wiki)
	const scope = "inference.*,sandbox.create,sandbox.kill"
	claude := []string{"--", "claude", "-p", "Edit the wiki", "--model", provider.Claude}

	bot := c.Agent(t, "--supervised", "--scope", scope+",mcp.*")
	run := c.Command(t.Context(), slices.Concat([]string{"run", "--agent", bot.Name, "--sandbox", "coder", "--timeout", "2m", "--evidence", "run.creto-run"}, claude)...)
	var output bytes.Buffer
	run.Stdout = &output
	run.Stderr = &output
	must(t, run.Start())
	ended := make(chan error, 1)
	go func() { ended <- run.Wait() }()
	var request string
	sandboxtest.Eventually(t, func() error {
		if request = c.Run(t, "approval", "list", "--state", "pending", "-q"); request == "" && len(ended) == 0 {
			return errors.New("no request waits")
		}
		return nil
	})
	if request == "" {
		t.Fatalf("the run ended without a request: %v\n%s", <-ended, &output)
	}
	if calls.Load() != 1 {
		t.Errorf("got %d calls before the approval, want only the read", calls.Load())
	}
	c.Run(t, "approval", "approve", request, "--as", "dev-approver", "--yes")
	if err := <-ended; err != nil {
		t.Fatalf("%v\n%s", err, &output)
	}
	for text, want := range map[string]bool{
		"the wiki ran read": true, "the wiki ran write": true, "no-drop": true, "creto-placeholder-": true,
		"the wiki ran drop": false, "creto-wiki__export": false, wikiKey: false, registry.TokenPrefix: false,
	} {
		if strings.Contains(*last.Load(), text) != want {
			t.Errorf("the model saw %q: got %t, want %t", text, !want, want)
		}
	}

	c.Run(t, "ledger", "trust", "--out", "trust.txt")
	report := c.Run(t, "verify", "run.creto-run", "--trust", "trust.txt", "-o", "json")
	var verified [1]struct{ Run runevidence.Activity }
	must(t, json.Unmarshal([]byte(report), &verified))
	var got []string
	for _, a := range slices.Concat(verified[0].Run.ToolCalls, verified[0].Run.OtherActions) {
		got = append(got, strings.Join([]string{a.Operation, a.Decision, a.Outcome}, " "))
	}
	for _, d := range verified[0].Run.Denials {
		got = append(got, d.Operation+" denied")
	}
	want := []string{"tool.Bash allowed executed", "mcp.wiki.read allowed executed", "mcp.wiki.write approved executed", "mcp.wiki.drop denied"}
	if !slices.Equal(got, want) {
		t.Errorf("got the actions %q, want %q in %s", got, want, report)
	}

	plain := c.Agent(t, "--scope", scope)
	if got := c.Run(t, slices.Concat([]string{"run", "--agent", plain.Name, "--sandbox", "coder"}, claude)...); got != "No tools." {
		t.Errorf("an agent without mcp.*: got %q, want a run without the servers", got)
	}
}
