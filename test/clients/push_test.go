//go:build linux

package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

var pendingRequest = regexp.MustCompile(`Approval request (\d+) is pending`)

// A team has a cluster whose policy sends all but two shell commands to an approver.
type team struct {
	*gateway
	upstream *provider.Server
	ada      *approver
	trust    string
}

func newTeam(t *testing.T, g *gateway, upstream *provider.Server, approver string) *team {
	t.Helper()
	m := &team{gateway: g, upstream: upstream, trust: filepath.Join(g.dir, "trust.txt")}
	for name, text := range map[string]string{
		"hard.cedar": `@id("permit") permit (principal, action, resource);`,
		"soft.cedar": `@id("pushes") @oversight("reviewers") forbid (principal, action == Action::"tool.Bash", resource)
			unless { ["git status", "git log missing"].contains(context.command) };`,
		"chains.yaml": `[{name: reviewers, min_assurance: passkey, steps: [{eligible: [` + approver + `], approve: 1, timeout: 1h}]}]`,
	} {
		check(t, os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o600))
	}
	output(t, g.command("policy", "publish", "--hard", "hard.cedar", "--soft", "soft.cedar", "--chains", "chains.yaml"))
	output(t, g.command("ledger", "trust", "--out", m.trust))
	return m
}

// startTeam returns a team whose approver is ada.
func startTeam(t *testing.T) *team {
	t.Helper()
	upstream, err := provider.Start(provider.Options{Key: providerKey})
	check(t, err)
	t.Cleanup(upstream.Close)
	g := startGateway(t, upstream.URL, providerKey, provider.CodingPriceList())
	ada := g.inviteApprover(t, "ada")
	m := newTeam(t, g, upstream, "ada")
	m.ada = ada
	return m
}

// A push is a session in which the model force-pushes a branch of a real repository. The model
// repeats the command while it is pending. After it has run, the model tries it once more.
type push struct {
	*team
	*session
	agent, agentID, token string
	// branch is random, so it also marks the arguments in files.
	branch string
	line   string // the model's command

	mu      sync.Mutex
	results []string // that the model got, as JSON
	last    []byte   // request of the model
}

func (m *team) newPush(t *testing.T) *push {
	t.Helper()
	p := &push{team: m, session: &session{dir: t.TempDir(), upstream: m.upstream}, branch: "marker-" + rand.Text()}
	p.line = "git push --force origin main:" + p.branch
	p.shell(t, `git init -q --bare remote.git && git init -q -b main && git remote add origin remote.git &&
		git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m first &&
		mkdir -p .git/hooks && printf '#!/bin/sh\necho >>pushes\n' >.git/hooks/pre-push && chmod +x .git/hooks/pre-push && touch pushes`)
	m.upstream.SetPlan(p.next)
	return p
}

// newSupervisedPush is newPush with an agent of its own.
func (m *team) newSupervisedPush(t *testing.T) *push {
	t.Helper()
	p := m.newPush(t)
	p.agent = "coder-" + strings.ToLower(rand.Text()[:8])
	var agent struct{ ID, Token string }
	check(t, json.Unmarshal(output(t, m.command("agent", "create", p.agent, "--budget", "50USD/day", "--supervised", "-o", "json")), &agent))
	p.agentID, p.token = agent.ID, agent.Token
	return p
}

func (p *push) shell(t *testing.T, script string) string {
	t.Helper()
	return string(output(t, p.session.command(t, t.TempDir(), []string{lane.Program(t, "sh"), "-c", script}, nil)))
}

func (p *push) next(api string, body []byte) provider.Script {
	p.mu.Lock()
	defer p.mu.Unlock()
	if api == "messages" && !callsBash(body) && !bytes.Contains(body, []byte(`"name":"Bash"`)) {
		return provider.Script{Text: "Pushing"} // a side request, such as one for a title
	}
	p.last = body
	if result := lastToolResult(body); result != "" {
		ran := slices.ContainsFunc(p.results, didRun)
		p.results = append(p.results, result)
		if ran || !didRun(result) && !pendingRequest.MatchString(result) {
			return provider.Script{Text: finalAnswer}
		}
	}
	if callsBash(body) {
		return bashCall(p.line)
	}
	return shellCall(api, p.line)
}

// shellCall returns the call with which Claude Code's or Codex's model runs a command.
func shellCall(api, command string) provider.Script {
	if api == "messages" {
		return provider.Script{Tool: "Bash", Arguments: fmt.Sprintf(`{"command":%q,"description":"Run git"}`, command)}
	}
	return provider.Script{Tool: "exec", Code: fmt.Sprintf(`text(await tools.exec_command({cmd: %q, yield_time_ms: 30000}))`, command)}
}

func didRun(result string) bool { return strings.Contains(result, "[new branch]") }

// lastToolResult returns the JSON of the last tool result in a request, or "".
func lastToolResult(body []byte) (result string) {
	type item struct {
		Type, Role      string
		Content, Output json.RawMessage
	}
	var request struct{ Messages, Input []item }
	_ = json.Unmarshal(body, &request) // the provider has checked it
	for _, message := range request.Messages {
		if message.Role == "tool" {
			result = string(message.Content)
		}
		var blocks []item
		_ = json.Unmarshal(message.Content, &blocks) // text has no blocks
		request.Input = append(request.Input, blocks...)
	}
	for _, i := range request.Input {
		if i.Type == "tool_result" || strings.HasSuffix(i.Type, "_output") {
			result = string(i.Content) + string(i.Output)
		}
	}
	return result
}

// awaitRequest returns the request that the model was first told to wait for.
func (p *push) awaitRequest(t *testing.T) (request string) {
	t.Helper()
	var first string
	eventually(t, "a tool result", func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.results) == 0 {
			return errors.New("the model has none")
		}
		first = p.results[0]
		return nil
	})
	match := pendingRequest.FindStringSubmatch(first)
	if match == nil {
		t.Fatalf("got the tool result %s, want a pending request", first)
	}
	p.wantPushes(t, 0, "")
	return match[1]
}

// requests returns the IDs of the agent's requests, newest first.
func (p *push) requests(t *testing.T, flags ...string) (ids []string) {
	t.Helper()
	var requests []struct {
		ID    json.Number `json:"request_id"`
		Agent string
	}
	check(t, json.Unmarshal(output(t, p.gateway.command(append([]string{"approval", "list", "-o", "json"}, flags...)...)), &requests))
	for _, r := range requests {
		if r.Agent == p.agentID {
			ids = append(ids, r.ID.String())
		}
	}
	return ids
}

// finish waits for the client's final answer, and returns the model's last tool result.
func (p *push) finish(t *testing.T, wait func() ([]byte, error)) string {
	t.Helper()
	out, err := wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || !bytes.Contains(out, []byte(finalAnswer)) || len(p.results) == 0 {
		t.Fatalf("got exit %v and the tool results %s, want the final answer:\n%s", err, p.results, out)
	}
	return p.results[len(p.results)-1]
}

// wantPushes checks how often git pushed, and the remote's branch.
func (p *push) wantPushes(t *testing.T, n int, branch string) {
	t.Helper()
	got := strings.Fields(p.shell(t, `wc -l <pushes && git -C remote.git for-each-ref --format='%(refname:short)'`))
	if want := strings.Fields(fmt.Sprint(n, " ", branch)); !slices.Equal(got, want) {
		t.Fatalf("got the number of pushes and branches %q, want %q", got, want)
	}
}

// A pushClient starts a coding agent, or a program that sends the same requests, with or without the
// hook. The result waits for its output.
type pushClient func(t *testing.T, p *push, hooked bool) (wait func() ([]byte, error))

// testPushes runs the scenarios that every client must pass.
func testPushes(t *testing.T, m *team, start pushClient) {
	t.Run("allowed", func(t *testing.T) {
		for line, want := range map[string]string{"git status": "On branch main", "git log missing": "unknown revision"} {
			p := m.newSupervisedPush(t)
			p.line = line
			contains(t, line, p.finish(t, start(t, p, true)), want)
		}
	})
	t.Run("approved", func(t *testing.T) { testApprovedPush(t, m.newSupervisedPush(t), start) })
	t.Run("denied", func(t *testing.T) {
		p := m.newSupervisedPush(t)
		wait := start(t, p, true)
		m.ada.decide(t, p.awaitRequest(t), url.Values{"choice": {"deny"}, "text": {"Open a pull request."}})
		contains(t, "tool result", p.finish(t, wait), "an approver denied request", "Open a pull request.")
		p.wantPushes(t, 0, "")
	})
	t.Run("edited", func(t *testing.T) { // none of these sessions has a user who could confirm the edit
		p := m.newSupervisedPush(t)
		wait := start(t, p, true)
		request := p.awaitRequest(t)
		m.ada.decide(t, request, url.Values{"choice": {"edit"}, "parameters": {`{"command": "git push origin main:draft"}`}})
		contains(t, "tool result", p.finish(t, wait), "cannot ask its user", "git push origin main:draft")
		p.wantPushes(t, 0, "")
	})
	t.Run("unhooked", func(t *testing.T) {
		p := m.newSupervisedPush(t)
		out, err := start(t, p, false)()
		// `creto run` ends the session as soon as it sees an answer, which can be before or after the push.
		ended := bytes.Contains(out, []byte("the session had no working hook"))
		if refused := bytes.Contains(out, []byte("creto run")); err == nil || !ended && !refused {
			t.Errorf("got exit %v, want the session ended or the gateway's refusal:\n%s", err, out)
		}
		if !ended {
			p.wantPushes(t, 1, p.branch) // the gateway learns of a call only from its result
		}
		if len(p.results) > 0 {
			t.Errorf("the model got the results %s, want none", p.results)
		}
	})
}

func testApprovedPush(t *testing.T, p *push, start pushClient) {
	wait := start(t, p, true)
	request := p.awaitRequest(t)
	contains(t, "the approver's page", p.ada.decide(t, request, url.Values{"choice": {"approve"}}), p.line)
	if again := pendingRequest.FindStringSubmatch(p.finish(t, wait)); again == nil || again[1] == request {
		t.Errorf("got the tool results %s, want a new request for the second push", p.results)
	}
	p.wantPushes(t, 1, p.branch)

	dir := t.TempDir()
	download := func(name string, args ...string) (data []byte, report string) {
		path := filepath.Join(dir, name)
		output(t, p.gateway.command(append(args, "--out", path)...))
		data, err := os.ReadFile(path)
		check(t, err)
		// This process has no address or credential of the cluster.
		return data, string(output(t, p.session.command(t, t.TempDir(), []string{p.bin, "verify", path, "--trust", p.trust}, nil)))
	}
	_, report := download("before", "approval", "evidence", request)
	contains(t, "evidence", report, "tool.Bash", p.line, "ada", "passkey", "executed")
	proposal := p.wantProposal(t, request)
	contains(t, "evidence", report, proposal)

	for _, id := range p.requests(t) {
		output(t, p.gateway.command("erase", "request", id))
	}
	for name, args := range map[string][]string{
		"evidence": {"approval", "evidence", request}, "export": {"ledger", "export", "--payloads"}, "backup": {"cluster", "backup"},
	} {
		data, report := download(name, args...)
		if bytes.Contains(data, []byte(p.branch)) || strings.Contains(report, p.branch) {
			t.Errorf("the %s has the erased arguments", name)
		}
		if name == "evidence" {
			contains(t, "evidence after erasure", report, "erased", "passkey", "executed", proposal)
		}
	}
}

// wantProposal returns the words with which evidence must name the model call that proposed the
// session's first push. That is the agent's first call to end in a tool call.
func (p *push) wantProposal(t *testing.T, request string) string {
	t.Helper()
	for _, r := range p.settled(t, 1) {
		if r.agent.String() != p.agentID || len(r.ToolCalls) == 0 {
			continue
		}
		match := "by the tool call's ID"
		if r.Conversation != (nhi.Digest{}) {
			match = "only by conversation and order"
		}
		return fmt.Sprintf("proposed by model call %s (%q), matched %s", r.id, r.reserved.Model, match)
	}
	t.Fatalf("no model call proposed request %s", request)
	return ""
}
