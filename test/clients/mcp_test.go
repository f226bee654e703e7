//go:build linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
)

// startMCPServer returns the URL of a server whose tool "read" answers "from NAME".
func startMCPServer(t *testing.T, name string) string {
	server := mcp.NewServer(&mcp.Implementation{Name: name}, nil)
	server.AddTool(&mcp.Tool{Name: "read", InputSchema: map[string]any{"type": "object"}, Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}},
		func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "from " + name}}}, nil
		})
	s := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil))
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.URL
}

// TestMCPGateway has supervised coding agents call the user's own server, and then the
// gateway's server of the same name, before and after the end of their token. Two also sign in by URL.
func TestMCPGateway(t *testing.T) {
	lane.Long(t)
	clients := hookClients(t)
	idp.Script(t)
	if !isolated(t) {
		return
	}
	s := startSession(t, scenario{}, nil)
	company, own := startMCPServer(t, "the gateway"), startMCPServer(t, "the user")
	l := newLaptop(t, s, "supervised: true", "scope: [inference.*, mcp.*, usage]")
	check(t, l.dev.Stop())
	node := filepath.Join(l.dir, "data", "node1")
	config, err := datadir.LoadConfig(filepath.Join(node, "node.yaml"))
	check(t, err)
	config.MCP.Tenant, config.Listen.API = l.tenant, strings.TrimPrefix(l.dev.Ready.API, "http://")
	text, err := config.YAML()
	check(t, err)
	check(t, os.WriteFile(filepath.Join(node, "node.yaml"), text, 0o600))
	check(t, os.WriteFile(filepath.Join(node, "mcp.yaml"), fmt.Appendf(nil, "servers: [{name: team-wiki, url: %q}]", company), 0o600))
	l.dev = devtest.Run(t, l.config)
	l.signInWithDevice(t)
	output(t, l.command("agent", "create", "bot", "--budget", "5USD/day", "--supervised", "--scope", "inference.*,mcp.*,usage"))

	for _, api := range []string{"chat", "messages", "responses"} {
		t.Run("copilot/"+api, func(t *testing.T) {
			a := copilot(t, api).withFiles(func(files map[string]string) {
				files[".copilot/mcp-config.json"] = fmt.Sprintf(`{"mcpServers": {"team-wiki": {"type": "http", "url": %q}, "creto-team-wiki": {"type": "http", "url": %[1]q}}}`, own)
			})
			a.env = slices.Concat(a.env, l.env)
			testMCPCalls(t, l, s, a, func() { l.endToken(t) }, l.bin, "run", "--")
		})
	}
	for _, a := range clients {
		a = a.withFiles(func(files map[string]string) {
			// Claude Code's user also has a server with the name that `creto run` uses.
			files[".claude.json"] = fmt.Sprintf(`{"mcpServers": {"team-wiki": {"type": "http", "url": %q}, "creto-team-wiki": {"type": "http", "url": %[1]q}}}`, own)
			files[".codex/config.toml"] += fmt.Sprintf("mcp_servers.team-wiki.url = %q\n", own)
		})
		if a.name == "claude" {
			a.args = append(slices.Clone(a.args), "--allowedTools", "mcp__creto-team-wiki", "mcp__team-wiki",
				"--mcp-config", fmt.Sprintf(`{"mcpServers": {"creto-team-wiki": {"type": "http", "url": %q}}}`, own))
		} else {
			a.args = append(slices.Clone(a.args), "-c", `mcp_servers.creto-team-wiki.default_tools_approval_mode="approve"`)
		}
		t.Run(a.name+"/url", func(t *testing.T) {
			home, binary := t.TempDir(), installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)
			run := func(args string) string {
				line := `"$CLIENT" mcp ` + strings.ReplaceAll(args, "URL", l.console+"/mcp/team-wiki")
				cmd := s.command(t, home, []string{lane.Program(t, "script"), "-qec", line, os.DevNull},
					slices.Concat(a.env, l.provider.Env("ada"), []string{"CLIENT=" + binary}))
				_, err := cmd.StdinPipe() // Claude Code signs in only in a terminal that stays open
				check(t, err)
				return string(output(t, cmd))
			}
			if a.name == "claude" {
				run("add --transport http wiki URL")
				run("login wiki")
				contains(t, "status", run("list"), "Connected")
			} else {
				contains(t, "sign-in", run("add wiki --url URL"), "Successfully logged in")
			}
		})
		t.Run(a.name+"/token", func(t *testing.T) {
			testMCPCalls(t, l, s, a, func() {}, l.bin, "run", "--ready", l.dev.ReadyFile, "--agent", "bot", "--")
		})
		t.Run(a.name+"/login", func(t *testing.T) {
			a.env = slices.Concat(a.env, l.env)
			testMCPCalls(t, l, s, a, func() { l.endToken(t) }, l.bin, "run", "--")
		})
	}
}

func testMCPCalls(t *testing.T, l *laptop, s *session, a codingAgent, beforeLastCall func(), run ...string) {
	operations := func() (list []string) {
		var requests []struct{ Operation string }
		check(t, json.Unmarshal(output(t, l.command("approval", "list", "--allowed", "-o", "json")), &requests))
		for _, r := range slices.Backward(requests) {
			list = append(list, r.Operation)
		}
		return list
	}
	tools := []string{"mcp__team-wiki__read", "mcp__creto-team-wiki__read", "mcp__creto-team-wiki__read"}
	if a.name == "codex" {
		tools = strings.Fields(strings.ReplaceAll(strings.Join(tools, " "), "-", "_"))
	}
	var mu sync.Mutex
	var results []string
	secondResult, reached := context.WithCancel(t.Context())
	thinking, release := context.WithCancel(t.Context())
	defer release()
	s.upstream.SetPlan(func(api string, body []byte) provider.Script {
		mu.Lock()
		defer mu.Unlock()
		if api == "messages" && !callsBash(body) && !bytes.Contains(body, []byte(`"name":"Bash"`)) {
			return provider.Script{Text: "Reading"} // a side request, such as one for a title
		}
		if result := lastToolResult(body); result != "" {
			if results = append(results, result); len(results) == 2 {
				reached()
				<-thinking.Done()
			}
		}
		switch {
		case len(results) >= len(tools):
			return provider.Script{Text: finalAnswer}
		case a.name == "copilot":
			return provider.Script{Tool: strings.NewReplacer("mcp__", "", "__", "-").Replace(tools[len(results)]), Arguments: "{}"}
		case api == "messages":
			return provider.Script{Tool: tools[len(results)], Arguments: "{}"}
		}
		return provider.Script{Tool: "exec", Code: "text(await tools." + tools[len(results)] + "({}))"}
	})
	before, wait := len(operations()), a.start(t, s, run...)
	var out []byte
	var err error
	var client sync.WaitGroup
	client.Go(func() { out, err = wait(); reached() })
	<-secondResult.Done()
	beforeLastCall()
	release()
	client.Wait()
	if err != nil || len(results) != len(tools) {
		t.Fatalf("got exit %v and the tool results %s, want three:\n%s", err, results, out)
	}
	for i, want := range []string{"from the user", "from the gateway", "from the gateway"} {
		contains(t, tools[i], results[i], want)
	}
	if got, want := operations()[before:], []string{"tool." + tools[0], "mcp.team-wiki.read", "mcp.team-wiki.read"}; !slices.Equal(got, want) {
		t.Errorf("got the actions %q, want %q", got, want)
	}
}
