//go:build linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
)

// hookClients returns Claude Code and Codex, with their own permission to run git.
func hookClients(t *testing.T) []codingAgent {
	lane.Program(t, "git")
	clients := slices.DeleteFunc(slices.Clone(codingAgents), func(a codingAgent) bool { return a.name != "claude" && a.name != "codex" })
	for i, a := range clients {
		installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)
		if a.name == "claude" {
			clients[i].args = append(slices.Clone(a.args), "Bash(git:*)", "--permission-mode", "manual")
		}
	}
	return clients
}

// withFiles returns the client with changed configuration files.
func (a codingAgent) withFiles(change func(files map[string]string)) codingAgent {
	configure := a.configure
	a.configure = func(url string, compact bool) map[string]string {
		files := configure(url, compact)
		change(files)
		return files
	}
	return a
}

func (a codingAgent) startPush(t *testing.T, p *push, hooked bool) func() ([]byte, error) {
	if hooked {
		// A developer has only a token, so the gateway must say that the agent is supervised.
		a.env = append(slices.Clone(a.env), "CRETO_TOKEN="+p.token)
		return a.start(t, p.session, p.bin, "run", "--inference-url", p.url, "--addr", p.dev.Ready.GRPC[0], "--ca", p.dev.Ready.CA, "--approval-wait", "2s", "--")
	}
	// The user points the client at the gateway without `creto run`.
	toGateway := strings.NewReplacer(strings.TrimSuffix(p.team.upstream.URL, "/v1"), strings.TrimSuffix(p.url, "/v1"), providerKey, p.token)
	return a.withFiles(func(files map[string]string) {
		for name, text := range files {
			files[name] = toGateway.Replace(text)
		}
	}).start(t, p.session)
}

// TestSupervisedAgents has the real Claude Code and Codex force-push as supervised agents.
func TestSupervisedAgents(t *testing.T) {
	lane.Long(t)
	clients := hookClients(t)
	if !isolated(t) {
		return
	}
	m := startTeam(t)
	for _, a := range clients {
		t.Run(a.name, func(t *testing.T) {
			testPushes(t, m, a.startPush)
			t.Run("own-permissions", func(t *testing.T) { testOwnPermissions(t, m.newSupervisedPush(t), a) })
			t.Run("subagent", func(t *testing.T) { testSupervisedSubagent(t, m.newSupervisedPush(t), a) })
			if a.name == "codex" {
				t.Run("scripts", func(t *testing.T) { testScriptsThatRunNoTool(t, m.newSupervisedPush(t), a) })
			}
			t.Run("hooks-off", func(t *testing.T) {
				p := m.newSupervisedPush(t)
				out, err := a.withFiles(func(files map[string]string) {
					files[".claude/settings.json"] = `{"disableAllHooks": true}`
					files[".codex/config.toml"] += "features.hooks = false\n"
				}).startPush(t, p, true)()
				if err == nil || !bytes.Contains(out, []byte("cannot start the supervised agent")) || p.last != nil {
					t.Errorf("got exit %v, want a refusal to start:\n%s", err, out)
				}
			})
		})
	}
}

// testSupervisedSubagent checks that the gateway finds the decision on a sub-agent's call.
func testSupervisedSubagent(t *testing.T, p *push, a codingAgent) {
	p.line = "git status"
	p.team.upstream.SetPlan(func(api string, body []byte) provider.Script {
		var request struct{ Messages []json.RawMessage }
		_ = json.Unmarshal(body, &request) // the provider has checked it
		result := lastToolResult(body)
		switch {
		// Codex gives a sub-agent its parent's history, in which the last call is aborted.
		case result == `"aborted"`, result == "" && api == "messages" && bytes.Contains(request.Messages[0], []byte(subagentTask)):
			return shellCall(api, p.line)
		case strings.Contains(result, "On branch main"):
			return p.next(api, body)
		case result == "" && api == "messages":
			return provider.Script{Tool: "Agent", Arguments: fmt.Sprintf(
				`{"description":"Count","prompt":%q,"subagent_type":"general-purpose","run_in_background":false}`, subagentTask)}
		case result == "":
			return provider.Script{Tool: "spawn_agent", Namespace: "collaboration", Arguments: `{"task_name":"a","message":"Go.","fork_turns":"all"}`}
		case strings.Contains(result, "task_name"):
			return provider.Script{Tool: "wait_agent", Namespace: "collaboration", Arguments: `{"timeout_ms":120000}`}
		}
		return provider.Script{Text: finalAnswer}
	})
	contains(t, "the sub-agent's result", p.finish(t, a.startPush(t, p, true)), "On branch main")
}

// testScriptsThatRunNoTool checks that the gateway does not take a call that was blocked, skipped or
// malformed for one that missed the hook.
func testScriptsThatRunNoTool(t *testing.T, p *push, a codingAgent) {
	push := fmt.Sprintf("await tools.exec_command({cmd: %q})", p.line)
	scripts := []string{
		`text("x".repeat(900)); try { ` + push + ` } catch (e) { text(e) }`,
		`notify("starting"); ` + push,
		`if (load("stale")) ` + push,
		`try { await tools.apply_patch("malformed") } catch (e) { text("bad patch") }`,
		`text(await tools.exec_command({cmd: "git status"}))`,
	}
	var turn atomic.Int32
	p.team.upstream.SetPlan(func(api string, body []byte) provider.Script {
		if i := int(turn.Add(1)) - 1; i < len(scripts) {
			return provider.Script{Tool: "exec", Code: scripts[i]}
		}
		return p.next(api, body)
	})
	contains(t, "the last result", p.finish(t, a.startPush(t, p, true)), "On branch main")
	p.wantPushes(t, 0, "")
}

// testOwnPermissions checks that an approval in Creto does not override the client's own rules.
func testOwnPermissions(t *testing.T, p *push, a codingAgent) {
	a.args = slices.DeleteFunc(slices.Clone(a.args), func(arg string) bool { return arg == "Bash(git:*)" })
	wait := a.withFiles(func(files map[string]string) {
		files[".codex/rules/git.rules"] = `prefix_rule(pattern = ["git", "push"], decision = "prompt")`
	}).startPush(t, p, true)
	p.ada.decide(t, p.awaitRequest(t), url.Values{"choice": {"approve"}})
	if result := p.finish(t, wait); strings.Contains(result, "Creto") {
		t.Errorf("got the tool result %s, want the client's own refusal", result)
	}
	p.wantPushes(t, 0, "")
}

// TestSupervisedSignIn replaces a signed-in engineer's token while a push waits for approval.
func TestSupervisedSignIn(t *testing.T) {
	lane.Long(t)
	clients := hookClients(t)
	idp.Script(t)
	if !isolated(t) {
		return
	}
	s := startSession(t, scenario{}, nil)
	l := newLaptop(t, s, "supervised: true")
	m := newTeam(t, l.gateway, s.upstream, "dev-approver")
	l.signInWithDevice(t)
	for _, a := range clients {
		t.Run(a.name, func(t *testing.T) {
			p := m.newPush(t)
			temp := t.TempDir()
			a.env = slices.Concat(a.env, l.env, []string{"TMPDIR=" + temp})
			thinking, release := context.WithCancel(t.Context())
			defer release()
			m.upstream.SetPlan(func(api string, body []byte) provider.Script {
				script := p.next(api, body)
				if lastToolResult(body) != "" {
					<-thinking.Done()
				}
				return script
			})
			wait := a.start(t, p.session, l.bin, "run", "--approval-wait", "0s", "--")
			request := p.awaitRequest(t)
			ended := l.endToken(t)
			l.signInWithDevice(t)
			eventually(t, "the hook's new token", func(context.Context) error {
				files, _ := filepath.Glob(filepath.Join(temp, "creto-session-*", "token")) // the pattern is valid
				for _, file := range files {
					if token, err := os.ReadFile(file); err == nil && !bytes.Contains(token, []byte(ended)) {
						return nil
					}
				}
				return fmt.Errorf("none of %q has it", files)
			})
			output(t, m.command("approval", "approve", request, "--as", "dev-approver", "--yes"))
			release()
			p.finish(t, wait)
			p.wantPushes(t, 1, p.branch)
		})
	}
}
