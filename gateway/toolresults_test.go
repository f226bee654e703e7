package gateway

import (
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
)

// The results have the formats of Codex 0.177.3.
func TestCodexResultNeedsDecisionOnlyIfAToolRan(t *testing.T) {
	const (
		completed = "Script completed\nWall time 0.1 seconds\nOutput:\n"
		failed    = "Script failed\nWall time 0.1 seconds\nOutput:\n"
		command   = `{"chunk_id":"8393e5","wall_time_seconds":0.1,"exit_code":0,"output":"a"}`
		blocked   = "Command blocked by PreToolUse hook: Creto did not run this call"
		call      = `tools.exec_command({cmd: "ls"})`
	)
	for _, c := range []struct {
		name, input, start string
		want               bool
	}{
		{"exec", "text(await " + call + ")", completed + command, true},
		{"exec", "// @exec: {}\nconst r = await " + call + "; text(r.output)", completed + "a", true},
		{"exec", "text((await " + call + ").output)", completed + blocked, true}, // a file has this text
		{"exec", "const [a, b] = await Promise.all([\n" + call + ", " + call + "])", completed, true},
		{"exec", `const patch = "a\"\n";` + "\ntext(await tools.apply_patch(patch))", completed + "{}", true},
		{"exec", "const patch = `a\nb`\nawait tools.apply_patch(patch)", completed, true},
		{"exec", `image(await tools.view_image({path: "a.png"}))`, completed, true},
		{"exec", "await tools.mcp__files__write({})", completed, true},
		{"exec", "text(await Promise.allSettled([" + call + "]))", completed + `[{"status":"fulfilled","value":` + command, true},
		{"exec", "text(await " + call + "); missing()", failed + command, true},

		{"exec", "text(await " + call + ")", failed + "Script error:\n" + blocked, false},
		{"exec", "text(await " + call + ")", "Script running with cell ID 1\n", false},
		{"exec", "text(await " + call + ")", "aborted", false},
		{"exec", "text(long); try { await " + call + " } catch (e) { text(e) }", completed + strings.Repeat("x", 460), false},
		{"exec", `try { await tools.apply_patch("x") } catch (e) { text("bad patch") }`, completed + "bad patch", false},
		{"exec", "await " + call + ".catch(() => {})", completed, false},
		{"exec", "await Promise.allSettled([" + call + "])", completed, false},
		{"exec", `if (load("stale")) await ` + call, completed, false},
		{"exec", `text(load("last") ?? await ` + call + ")", completed + command, false},
		{"exec", "// await " + call + "\ntext(1)", completed + "1", false},
		{"exec", `const s = "await tools.apply_patch(p)"; text(s)`, completed, false},
		{"exec", `notify("starting"); await ` + call, "starting", false},
		{"exec", "text(await tools.write_stdin({session_id: 1}))", completed + command, false},

		{"exec_command", "", "Chunk ID: c72ce4\nWall time: 0.0000 seconds\n", true},
		{"apply_patch", "", "Exit code: 0\nWall time: 0 seconds\n", true},
		{"exec_command", "", blocked, false},
		{"exec_command", "", "failed to parse function arguments: missing field `cmd`", false},
		{"apply_patch", "", "apply_patch verification failed: invalid patch", false},
		{"shell", "", "unsupported call: shell", false},
		{"write_stdin", "", "Chunk ID: c72ce4\n", false},
		{"wait", "", completed + command, false},
	} {
		if got := needsDecision(wire.ToolResult{Name: c.name, Input: c.input, Start: c.start}, codexClient, nil); got != c.want {
			t.Errorf("%s %q with the result %q: got %t, want %t", c.name, c.input, c.start, got, c.want)
		}
	}
}

func TestOutputCannotPassAsACallThatDidNotRun(t *testing.T) {
	const blocked = "Creto did not run this call: policy forbids it."
	for _, c := range []struct {
		client  toolClient
		start   string
		isError bool
		want    bool
	}{
		{claudeCodeClient, "PreToolUse:Bash hook error: [creto hook]: " + blocked, true, false},
		{claudeCodeClient, "[Request interrupted by user for tool use]", true, false},
		{claudeCodeClient, "Exit code 1\n" + blocked, true, true},
		{claudeCodeClient, blocked, false, true},
		{claudeCodeClient, "aborted", false, true},
		{claudeCodeClient, "This call was not run: denied", false, true},

		{codexClient, "aborted", false, false},
		{codexClient, "aborted by user after 12.3s", false, false},
		{codexClient, "Wall time: 12.3 seconds\naborted by user", false, false},
		{codexClient, "Command blocked by PreToolUse hook: " + blocked + " Command: ls", false, false},
		{codexClient, "aborted\n", false, true},
		{codexClient, "aborted by user after 12.3s\nsecret", false, true},

		{otherClient, "This call was not run: an approver denied it", false, false},
		{otherClient, "This call was not run again: it was claimed", false, false},
		{otherClient, "Creto has not run this call yet. Approval request 7 is pending.", false, false},
		{otherClient, blocked, false, false},
		{otherClient, "PreToolUse:Bash hook error: [creto hook]: " + blocked, false, false}, // through a proxy that translates
		{otherClient, "aborted transactions: 3", false, true},
		{otherClient, "1\t" + blocked, false, true},
		{otherClient, "log: blocked by PreToolUse hook", false, true},
		{otherClient, "This call was not running late", false, true},
	} {
		if got := needsDecision(wire.ToolResult{Start: c.start, IsError: c.isError}, c.client, nil); got != c.want {
			t.Errorf("client %d, result %q, error %t: got %t, want %t", c.client, c.start, c.isError, got, c.want)
		}
	}
}

func TestClaudeCodeIsRecognizedByItsUserAgent(t *testing.T) {
	h := newHarness(t, "deployments: [{name: m, ENDPOINT, model: small}]", []string{"small"},
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	h.supervise()
	const body = `{"model":"m","max_tokens":100,"messages":[{"role":"assistant","content":[{"type":"tool_use","id":"c","name":"f","input":{}}]},` +
		`{"role":"user","content":[{"type":"tool_result","tool_use_id":"c","content":"This call was not run: denied"}]}]}`
	for agent, want := range map[string]bool{"claude-cli/2.1.358 (external, cli)": true, "Anthropic/Python 0.70.0": false} {
		if w := h.call("/v1/messages", body, "User-Agent", agent); strings.Contains(w.Body.String(), "tool_call_unchecked") != want {
			t.Errorf("%s: got %d %s, want a refusal: %t", agent, w.Code, w.Body, want)
		} else if want && !strings.Contains(w.Body.String(), "/rewind") {
			t.Errorf("got %s, want the way to keep an earlier session", w.Body)
		}
	}
}

func TestToolsOfTheMCPGatewayNeedNoDecision(t *testing.T) {
	h := newHarness(t, "deployments: [{name: m, ENDPOINT, model: small}]", []string{"small"},
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	h.supervise()
	const prefixes = "Bash,mcp__creto-bank__,mcp__creto_bank__"
	for tool, want := range map[string]bool{"mcp__creto-bank__pay": false, "mcp__creto-own__pay": true, "mcp__bank__pay": true, "Bash": true} {
		body := `{"model":"m","max_tokens":100,"messages":[{"role":"assistant","content":[{"type":"tool_use","id":"c","name":"` + tool + `","input":{}}]},` +
			`{"role":"user","content":[{"type":"tool_result","tool_use_id":"c","content":"paid"}]}]}`
		if w := h.call("/v1/messages", body, "Creto-Gateway-Tools", prefixes); strings.Contains(w.Body.String(), "tool_call_unchecked") != want {
			t.Errorf("%s: got %d %s, want a refusal: %t", tool, w.Code, w.Body, want)
		}
		script := wire.ToolResult{Name: "exec", Input: "text(await tools." + strings.ReplaceAll(tool, "-", "_") + "({}))", Start: "Script completed"}
		if got := needsDecision(script, codexClient, strings.Split(prefixes, ",")); tool != "Bash" && got != want {
			t.Errorf("%s: got %t, want %t", script.Input, got, want)
		}
	}
}

func TestCopilotResults(t *testing.T) {
	h := newHarness(t, "deployments: [{name: m, ENDPOINT, model: small}]", []string{"small"},
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	h.supervise()
	const copilot, denied = "copilot-cli/creto-run", "Denied by preToolUse hook: no"
	for _, c := range []struct {
		userAgent, initiator, tool, result string
		want                               int // the status of the refusal, if any
	}{
		{copilot, "agent", "bash", "ok", 400},
		{copilot, "agent", "creto-bank-own-pay", "ok", 400},
		{copilot, "agent", "creto-bank-pay", "ok", 0},
		{copilot, "agent", "bash", denied, 0},
		{copilot, "agent", "bash", "Tool execution was cancelled.", 0},
		{copilot, "user", "bash", "ok", 0},
		{"OpenAI/JS 5.20.1", "user", "creto-bank-pay", denied, 403},
	} {
		body := `{"model":"m","max_tokens":100,"messages":[{"role":"assistant","tool_calls":[{"id":"c","type":"function","function":{"name":"` +
			c.tool + `","arguments":"{}"}}]},{"role":"tool","tool_call_id":"c","content":"` + c.result + `"}]}`
		w := h.call("/v1/chat/completions", body, "User-Agent", c.userAgent, "X-Initiator", c.initiator,
			"Creto-Session", "s", "Creto-Gateway-Tools", "mcp__creto-bank__")
		if refused := strings.Contains(w.Body.String(), "tool_call_unchecked"); refused != (c.want != 0) || refused && w.Code != c.want {
			t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
		}
	}
}
