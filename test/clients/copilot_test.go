//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// copilot returns Copilot CLI for one API. Its user has a provider, which `creto run` must override.
func copilot(t *testing.T, api string) codingAgent {
	a := codingAgent{
		name: "copilot", binary: "@github/copilot-linux-*/copilot", tool: shellTool("bash"),
		args: []string{"-p", task, "--allow-all-tools"},
		env: []string{
			"XDG_CACHE_HOME=" + t.TempDir(), // it unpacks itself there
			"COPILOT_OFFLINE=true", "COPILOT_MODEL=" + provider.GPT, "COPILOT_PROVIDER_BEARER_TOKEN=" + providerKey,
		},
		configure: func(string, bool) map[string]string { return map[string]string{} },
	}
	installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)
	switch api {
	case "messages":
		a.env = append(a.env, "COPILOT_MODEL="+provider.Claude)
	case "chat":
		a.env = append(a.env, "COPILOT_PROVIDER_WIRE_API=completions")
	}
	return a
}

// callsBash reports whether a request has Copilot CLI's shell tool.
func callsBash(body []byte) bool { return bytes.Contains(body, []byte(`"name":"bash"`)) }

func bashCall(command string) provider.Script {
	return provider.Script{Tool: "bash", Arguments: fmt.Sprintf(`{"command":%q,"description":"Run"}`, command)}
}

// TestCopilot runs the real Copilot CLI on a budget and supervised, with each API.
func TestCopilot(t *testing.T) {
	lane.Long(t)
	lane.Program(t, "git")
	copilot(t, "")
	if !isolated(t) {
		return
	}
	m, engineering := startTeam(t), startTeam(t)
	output(t, engineering.command("policy", "init", "engineering", "--dir", "policy"))
	output(t, engineering.command("policy", "publish", "--dir", "policy"))
	for _, api := range []string{"chat", "messages", "responses"} {
		t.Run(api, func(t *testing.T) {
			a := copilot(t, api)
			t.Run("budget", func(t *testing.T) { testThroughGateway(t, a, startSession(t, scenario{}, a.tool), "commit") })
			t.Run("refusal", func(t *testing.T) { testRefusal(t, a, startSession(t, scenario{}, a.tool)) })
			t.Run("guardrail", func(t *testing.T) { testGuardrail(t, a, startSession(t, scenario{}, a.tool)) })
			t.Run("tools", func(t *testing.T) { testCopilotTools(t, engineering.newSupervisedPush(t), a, api) })
			t.Run("resume", func(t *testing.T) { testCopilotResume(t, m.newSupervisedPush(t), a) })
			testPushes(t, m, a.startCopilotPush)
		})
	}
}

// startCopilotPush loses the hook through a wrapper that drops the last argument.
func (a codingAgent) startCopilotPush(t *testing.T, p *push, hooked bool) func() ([]byte, error) {
	if hooked {
		return a.startPush(t, p, true)
	}
	return a.start(t, p.session, p.bin, "run", "--ready", p.dev.ReadyFile, "--agent", p.agent, "--client", "copilot",
		"--", "bash", "-c", `exec "$0" "${@:1:$#-1}"`)
}

// play has the model give one answer in each turn. It records each turn's last tool result.
func (p *push) play(scripts ...provider.Script) {
	p.team.upstream.SetPlan(func(_ string, body []byte) provider.Script {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.results = append(p.results, lastToolResult(body)); len(p.results) > len(scripts) {
			return provider.Script{Text: finalAnswer}
		}
		return scripts[len(p.results)-1]
	})
}

// testCopilotTools checks that the engineering starter lets ordinary work run, and that blocked and
// malformed calls do not end the session.
func testCopilotTools(t *testing.T, p *push, a codingAgent, api string) {
	call := func(tool, arguments string) provider.Script {
		return provider.Script{Tool: tool, Arguments: strings.ReplaceAll(arguments, "DIR", p.session.dir)}
	}
	write := func(name string) provider.Script {
		patch := "*** Begin Patch\n*** Add File: " + name + "\n+needle\n*** End Patch\n"
		return map[string]provider.Script{
			"chat":      call("apply_patch", fmt.Sprintf(`{"input":%q}`, patch)),
			"responses": {Tool: "apply_patch", Code: patch},
			"messages":  call("create", `{"path":"DIR/`+name+`","file_text":"needle"}`),
		}[api]
	}
	type step struct {
		script provider.Script
		want   string
	}
	steps := []step{
		{call("bash", `{"command":`), ""},
		{write(".github/hooks/a.json"), "is pending"},
		{call("view", `{"path":"DIR/.env","file_path":"a"}`), "is ambiguous"},
		{write("new.txt"), "new.txt"},
		{call("view", `{"path":"DIR/new.txt"}`), "needle"},
		{call(cmp.Or(map[string]string{"messages": "grep"}[api], "rg"), `{"pattern":"needle","paths":["DIR"]}`), "new.txt"},
		{call("glob", `{"pattern":"*.txt"}`), "new.txt"},
		{call("sql", `{"description":"Plan","query":"select 41+1"}`), "42"},
		{call("task", `{"name":"a","description":"Look","prompt":"Go.","agent_type":"general-purpose","mode":"sync"}`), ""},
		{bashCall("git status"), "On branch main"},
		{provider.Script{Text: "The sub-agent is done."}, "The sub-agent is done."},
		{call("list_bash", `{}`), "shell"},
	}
	if api == "messages" { // its arguments are always valid JSON
		steps = append(steps[1:], step{call("edit", `{"path":"DIR/new.txt","old_str":"needle","new_str":"pin"}`), "updated"})
	}
	var scripts []provider.Script
	for _, s := range steps {
		scripts = append(scripts, s.script)
	}
	p.play(scripts...)
	p.finish(t, a.startPush(t, p, true))
	for i, s := range steps {
		contains(t, s.script.Tool, p.results[i+1], s.want)
	}
	if _, err := os.Stat(filepath.Join(p.session.dir, ".github")); err == nil {
		t.Error("the agent wrote a hook file")
	}
	if pending := p.requests(t, "--state", "pending"); len(pending) != 1 {
		t.Errorf("got the pending requests %q, want only that for the hook file", pending)
	}
	var allowed []struct{ Agent, Operation, State string }
	check(t, json.Unmarshal(output(t, p.gateway.command("approval", "list", "--allowed", "-o", "json")), &allowed))
	for _, r := range allowed {
		if r.Agent == p.agentID && r.State != "executed" && r.State != "pending" {
			t.Errorf("got %s in the state %q, want executed", r.Operation, r.State)
		}
	}
}

// testCopilotResume continues a session that ended with a tool result, as after a budget's refusal.
func testCopilotResume(t *testing.T, p *push, a codingAgent) {
	a.env = append(slices.Clone(a.env), "COPILOT_HOME="+t.TempDir())
	p.team.upstream.SetPlan(func(_ string, body []byte) provider.Script {
		if lastToolResult(body) != "" {
			return provider.Script{Status: 400}
		}
		return bashCall("git log missing")
	})
	if out, err := a.startPush(t, p, true)(); err == nil {
		t.Fatalf("the first run did not fail:\n%s", out)
	}
	p.play(bashCall("git status"))
	a.args = append(slices.Clone(a.args), "--continue")
	contains(t, "the new result", p.finish(t, a.startPush(t, p, true)), "On branch main")
	contains(t, "the earlier result", p.results[0], "unknown revision")
}

// TestCopilotWatchdog checks that a hook that hangs still blocks its call. It takes a minute.
func TestCopilotWatchdog(t *testing.T) {
	lane.Long(t)
	t.Parallel()
	s := &session{dir: t.TempDir()}
	cmd := s.command(t, t.TempDir(), []string{newGateway(t, nil).bin, "hook", "copilot", "--wait", "0s"}, nil)
	_, err := cmd.StdinPipe() // it stays open
	check(t, err)
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != 2 {
		t.Errorf("got %v, want exit code 2", err)
	}
	contains(t, "the answer", string(out), `"deny"`, "did not finish in 1m0s")
}
