//go:build unix

package mcp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const publishedHard = `@id("permit") permit (principal, action, resource);
@id("no-moves") forbid (principal, action == Action::"mcp.files.move_file", resource);`

const publishedSoft = `@id("large") @oversight("people") forbid (principal, action, resource)
when { action in [Action::"mcp.files.write_file", Action::"mcp.all.simulate-research-query"] }
unless { context has topic && context.topic == "coffee" };`

// step is a tool call, or without a tool a request for the list of tools.
type step struct {
	Tool      string         `json:"tool"`
	Arguments map[string]any `json:"arguments"`
	Task      bool           `json:"task"`
}

// TestPublishedClientsAndServers puts the gateway between the official TypeScript and Python clients
// and the published filesystem and everything servers.
func TestPublishedClientsAndServers(t *testing.T) {
	lane.System(t)
	node, python := lane.Program(t, "node"), lane.Program(t, "python3")
	packages := os.Getenv("CRETO_MCP_PACKAGES")
	if _, err := os.Stat(filepath.Join(packages, "python", "mcp")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_MCP_PACKAGES names no directory with the MCP clients and servers; run make mcp-packages")
	}
	modules := filepath.Join(packages, "node_modules")
	server := func(name string) string {
		return filepath.Join(modules, "@modelcontextprotocol", name, "dist", "index.js")
	}
	// Node resolves imports from the script's directory.
	work := t.TempDir()
	check(t, os.CopyFS(work, os.DirFS("testdata")))
	check(t, os.Symlink(modules, filepath.Join(work, "node_modules")))

	everything := exec.Command(node, "--import", filepath.Join(work, "loopback.mjs"), server("server-everything"), "streamableHttp")
	everything.Env = []string{"PORT_FILE=" + filepath.Join(work, "port")}
	check(t, everything.Start())
	t.Cleanup(func() { _, _ = everything.Process.Kill(), everything.Wait() })
	port := strings.TrimSpace(string(awaitLine(t, filepath.Join(work, "port"))))

	d := startDev(t)
	d.publish(t, publishedHard, publishedSoft)
	files, outside := t.TempDir(), t.TempDir()
	check(t, os.WriteFile(filepath.Join(outside, "key"), []byte("secret"), 0o600))
	g := d.startGateway(t, fmt.Sprintf(`servers: [{name: files, command: [%q, %q, %q]}, {name: all, url: "http://127.0.0.1:%s/mcp"}]`,
		node, server("server-filesystem"), files, port))

	for name, command := range map[string][]string{
		"typescript1": {node, filepath.Join(work, "client.mjs"), "1"},
		"typescript2": {node, filepath.Join(work, "client.mjs"), "2"},
		"python":      {python, "-S", "-B", filepath.Join(work, "client.py")},
	} {
		t.Run(name, func(t *testing.T) {
			d.creto(t, "agent", "create", name, "--scope", "mcp.*,usage")
			env := []string{"TOKEN=" + d.token(t, name), "ROOT=" + outside, "PYTHONPATH=" + filepath.Join(packages, "python")}
			run := func(server string, steps ...step) (results []string) {
				t.Helper()
				input, err := json.Marshal(steps)
				check(t, err)
				cmd := exec.CommandContext(t.Context(), command[0], append(command[1:], g.url+"/"+server)...)
				cmd.Env, cmd.Stdin, cmd.Stderr = env, bytes.NewReader(input), t.Output()
				out, err := cmd.Output()
				check(t, err)
				check(t, json.Unmarshal(out, &results))
				return results
			}

			file, content := filepath.Join(files, name), strings.Repeat("é", 50_000)
			write := step{Tool: "write_file", Arguments: map[string]any{"path": file, "content": content}}
			got := run("files", step{}, write,
				step{Tool: "move_file", Arguments: map[string]any{"source": file, "destination": file + "2"}},
				step{Tool: "read_text_file", Arguments: map[string]any{"path": filepath.Join(outside, "key")}})
			if !strings.Contains(got[0], "write_file") || strings.Contains(got[0], "move_file") {
				t.Errorf("got the tools %s, want write_file but not move_file", got[0])
			}
			match(t, got[1], `^error: .*request \d+ is pending`)
			match(t, got[2], "^error: .*no-moves")
			match(t, got[3], "^error: .*outside allowed directories") // although the client offers it as a root
			if _, err := os.Stat(file); err == nil {
				t.Fatal("the file was written without approval")
			}
			request := requestID.FindStringSubmatch(got[1])[1]
			d.vote(t, "approve", request)
			got = run("files", write, step{Tool: "read_text_file", Arguments: map[string]any{"path": file}})
			if match(t, got[0], "^Successfully wrote"); got[1] != content {
				t.Errorf("read %d bytes, want the %d that were approved", len(got[1]), len(content))
			}
			d.waitForState(t, request, "executed")

			got = run("all", step{Tool: "get-sum", Arguments: map[string]any{"a": 1.5, "b": 2}},
				step{Tool: "trigger-elicitation-request", Arguments: map[string]any{}})
			match(t, got[0], `is 3\.5`)
			match(t, got[1], "declined")
			if name == "typescript1" { // the others do not have the tasks of protocol 2025-11-25
				research := step{Tool: "simulate-research-query", Arguments: map[string]any{"topic": "tea"}, Task: true}
				refusal := run("all", research)[0]
				match(t, refusal, `^failed: .*request \d+ is pending`)
				request := requestID.FindStringSubmatch(refusal)[1]
				d.vote(t, "edit", request, "--params", `{"topic":"coffee"}`)
				match(t, run("all", research)[0], "^An approver replaced.*Research Report: coffee")
				request = requestID.FindStringSubmatch(run("all", research)[0])[1]
				d.vote(t, "approve", request)
				match(t, run("all", research)[0], "Research Report: tea")
				d.waitForState(t, request, "executed")
			}
		})
	}
}
