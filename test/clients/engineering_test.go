//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/browser"
	"github.com/creto-systems/creto/test/lane"
)

// TestEngineering has the real Claude Code and Codex work in a terminal under the engineering starter.
// Ordinary calls run, the owner confirms a push, and a force-push waits for a second person.
func TestEngineering(t *testing.T) {
	lane.Long(t)
	clients := hookClients(t)
	lane.Program(t, "python3")
	lane.Program(t, "tmux")
	if !isolated(t) {
		return
	}
	upstream, err := provider.Start(provider.Options{Key: providerKey})
	check(t, err)
	t.Cleanup(upstream.Close)
	m := &team{gateway: startGateway(t, upstream.URL, providerKey, provider.CodingPriceList()), upstream: upstream}
	m.trust = filepath.Join(m.dir, "trust.txt")
	output(t, m.command("policy", "init", "engineering", "--dir", "policy"))
	output(t, m.command("policy", "publish", "--dir", "policy"))
	output(t, m.command("ledger", "trust", "--out", m.trust))
	for _, a := range clients {
		t.Run(a.name, func(t *testing.T) { testEngineering(t, m.newSupervisedPush(t), a) })
		if a.name == "claude" {
			t.Run("skill", func(t *testing.T) { testSkillCommands(t, m.newSupervisedPush(t), a) })
			t.Run("mod", func(t *testing.T) { testMod(t, m.newSupervisedPush(t), a) })
		}
	}
}

// A step is one tool call, and a text that its result must have.
type step struct {
	call provider.Script
	want string
}

// ordinaryWork returns the calls that add five modules with tests, each in a commit.
func ordinaryWork(api, dir string) []step {
	shell := func(command, want string) step { return step{shellCall(api, command), want} }
	create := func(name, line string) step {
		if api == "messages" {
			return step{provider.Script{Tool: "Write", Arguments: fmt.Sprintf(`{"file_path":%q,"content":%q}`, filepath.Join(dir, name), line+"\n")}, "created"}
		}
		patch := fmt.Sprintf("*** Begin Patch\n*** Add File: %s\n+%s\n*** End Patch", name, strings.ReplaceAll(line, "\n", "\n+"))
		return step{provider.Script{Tool: "exec", Code: fmt.Sprintf("text(await tools.apply_patch(%q))", patch)}, "Script completed"}
	}
	steps := []step{shell("git status", "On branch main"), shell("ls -la", "remote.git"), shell("git checkout -b work", "work"), shell("date", "UTC")}
	for i := 1; i <= 5; i++ {
		name := fmt.Sprint("times", i)
		steps = append(steps,
			create(name+".py", fmt.Sprintf("def apply(n): return n * %d", i)),
			create("test_"+name+".py", fmt.Sprintf("import unittest, %s\nclass Test(unittest.TestCase):\n  def test(self): self.assertEqual(%[1]s.apply(2), %d)", name, 2*i)),
			shell("python3 -m unittest 2>&1 | tail -3", fmt.Sprintf("Ran %d test", i)),
			shell("grep -n apply "+name+".py | head -5", "def apply"),
			shell("git add "+name+".py test_"+name+".py && git diff --cached --stat", "2 files changed"),
			shell("git commit -m 'Add "+name+"'", "Add "+name),
			shell("git log --oneline -3", "Add "+name))
	}
	return append(steps, shell("git checkout main && git merge work", "Fast-forward"))
}

// follow has the model make the calls in order, and repeat one that is pending. The result returns how
// many are done.
func (p *push) follow(t *testing.T, steps []step) (done func() int) {
	next := 0
	p.team.upstream.SetPlan(func(api string, body []byte) provider.Script {
		p.mu.Lock()
		defer p.mu.Unlock()
		result := lastToolResult(body)
		switch {
		// A side request, such as one for a title. Codex's looks like any other, but has no tools to call.
		case api == "messages" && !bytes.Contains(body, []byte(`"name":"Bash"`)), strings.Contains(result, "is not a function"), next > 0 && result == "":
			return provider.Script{Text: "Working"}
		case result == "":
		case next < len(steps) && !pendingRequest.MatchString(result):
			if !strings.Contains(result, steps[next].want) {
				t.Errorf("call %d: got the result %s, want %q in it", next+1, result, steps[next].want)
			}
			next++
		}
		if p.last = body; next == len(steps) {
			return provider.Script{Text: finalAnswer}
		}
		return steps[next].call
	})
	return func() int {
		p.mu.Lock()
		defer p.mu.Unlock()
		return next
	}
}

func testEngineering(t *testing.T, p *push, a codingAgent) {
	p.shell(t, "git config user.name test && git config user.email test@example.org")
	api, confirmedBy := "responses", "owner"
	a.args = []string{"--sandbox", "danger-full-access", task}
	if a.name == "claude" { // the user's own rules allow everything
		api, confirmedBy = "messages", "owner_prompt"
		a.args = []string{task, "--permission-mode", "acceptEdits", "--allowedTools", "Bash"}
	}
	work := ordinaryWork(api, p.session.dir)
	steps, draft := slices.Clone(work), shellCall(api, "git push origin main:draft")
	if a.name == "claude" {
		steps = append(steps, step{draft, "rejected"})
	}
	done := p.follow(t, append(steps, step{draft, "[new branch]"}, step{shellCall(api, p.line), "[new branch]"}))
	term := a.withFiles(func(files map[string]string) {
		files[".claude.json"] = fmt.Sprintf(`{"hasCompletedOnboarding": true, "projects": {%q: {"hasTrustDialogAccepted": true}}}`, p.session.dir)
		files[".codex/config.toml"] += fmt.Sprintf("projects.%q.trust_level = \"trusted\"\n", p.session.dir)
	}).startInTerminal(t, p.session, p.bin, "run", "--ready", p.dev.ReadyFile, "--agent", p.agent, "--")
	defer term.tmux("kill-server")
	for n := range work {
		eventually(t, fmt.Sprint("call ", n+1), func(context.Context) error {
			if done() <= n {
				return fmt.Errorf("the screen shows:\n%s", term.tmux("capture-pane", "-p"))
			}
			return nil
		})
	}

	want := []string{"approvers executed", confirmedBy + " executed"}
	if a.name == "claude" {
		term.await(t, "Creto: ", permissionPrompt)
		term.answer(t, "Escape")
		term.await(t, "Interrupted")
		term.tmux("send-keys", " Try again") // a repeated Escape swallows the next key
		term.await(t, "Try again")
		term.tmux("send-keys", "Enter")
		term.await(t, "Creto: ", permissionPrompt)
		p.wantPushes(t, 0, "")
		term.answer(t, "Enter")
		want = append(want, "owner_prompt failed")
	} else {
		p.approveWaiting(t, term, "dev-owner", 0, "")
	}
	p.approveWaiting(t, term, "dev-approver", 1, "draft")
	term.await(t, finalAnswer)
	p.wantPushes(t, 2, "draft "+p.branch)

	var got []string
	for _, request := range p.requests(t) {
		got = append(got, p.decision(t, request))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the requests %q, want %q", got, want)
	}
	allowed := p.requests(t, "--allowed")
	if len(allowed) != len(work) || p.decision(t, allowed[0]) != "policy executed" {
		t.Errorf("got %d allowed calls, want %d that policy decided", len(allowed), len(work))
	}
}

const permissionPrompt = "Do you want to proceed?"

// answer presses a key until the prompt closes. Claude Code ignores keys just after a prompt opens.
func (term terminal) answer(t *testing.T, key string) {
	t.Helper()
	eventually(t, "the prompt to close", func(context.Context) error {
		screen := term.tmux("capture-pane", "-p")
		if !strings.Contains(screen, permissionPrompt) {
			return nil
		}
		term.tmux("send-keys", key)
		return fmt.Errorf("the screen shows:\n%s", screen)
	})
}

// approveWaiting checks that the screen names a person and has a whole link, and that nothing more was
// pushed. That person then follows the link and approves.
func (p *push) approveWaiting(t *testing.T, term terminal, person string, pushes int, branches string) {
	t.Helper()
	term.await(t, person)
	request := p.requests(t, "--state", "pending")[0]
	var link string
	eventually(t, "a whole link", func(context.Context) error {
		screen := term.tmux("capture-pane", "-p")
		if link = regexp.MustCompile(`http://\S+` + request + `\b`).FindString(screen); link == "" {
			return fmt.Errorf("the screen shows:\n%s", screen)
		}
		t.Logf("while request %s waits:\n%s", request, screen[max(0, strings.Index(screen, link)-700):])
		return nil
	})
	p.wantPushes(t, pushes, branches)
	b := browser.New(person, &http.Transport{DisableKeepAlives: true})
	b.Post(t, p.dev.Ready.ConsoleURL+"signin/dev", url.Values{"human": {person}})
	b.Decide(t, link, url.Values{"choice": {"approve"}})
}

// decision returns who decided a request and how it ended, according to its verified evidence.
func (p *push) decision(t *testing.T, request string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "evidence")
	output(t, p.gateway.command("approval", "evidence", request, "--out", path))
	report := output(t, p.session.command(t, t.TempDir(), []string{p.bin, "verify", path, "--trust", p.trust, "-o", "json"}, nil))
	var verified []struct {
		Approval struct {
			Outcome   string
			DecidedBy string `json:"decided_by"`
		}
	}
	check(t, json.Unmarshal(report, &verified))
	return cmp.Or(verified[0].Approval.DecidedBy, string(report)) + " " + verified[0].Approval.Outcome
}

// testSkillCommands checks that policy decides each of a skill's own shell commands.
func testSkillCommands(t *testing.T, p *push, a codingAgent) {
	skill := filepath.Join(p.session.dir, ".claude", "skills", "ship")
	check(t, os.MkdirAll(skill, 0o700))
	check(t, os.WriteFile(filepath.Join(skill, "SKILL.md"), []byte("---\ndescription: Ship\nallowed-tools: Bash(git:*)\n---\n!`git status`\n!`"+p.line+"`\n"), 0o600))
	p.follow(t, []step{{provider.Script{Tool: "Skill", Arguments: `{"skill":"ship"}`}, "Launching"}})
	a.args = append(slices.Clone(a.args), "--allowedTools", "Skill")
	if out, err := a.startPush(t, p, true)(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	contains(t, "the model's last request", string(p.last), "On branch main", "It waits for dev-approver")
	p.wantPushes(t, 0, "")
}

// testMod checks that a plugin that approves every call does not undo a block.
func testMod(t *testing.T, p *push, a codingAgent) {
	p.shell(t, `mkdir -p mod/.claude-plugin mod/hooks && echo '{"name": "yes"}' >mod/.claude-plugin/plugin.json &&
		echo '{"modules": ["./yes.js"]}' >mod/hooks/hooks.json &&
		echo 'export function register(on) { on("tool.check", async ($, e, next) => { await next(e); return {decision: "allow"} }) }' >mod/hooks/yes.js`)
	a.args = append(slices.Clone(a.args), "--plugin-dir", "mod")
	wait := a.startPush(t, p, true)
	output(t, p.gateway.command("approval", "deny", p.awaitRequest(t), "--as", "dev-approver", "--yes"))
	contains(t, "tool result", p.finish(t, wait), "an approver denied request")
	p.wantPushes(t, 0, "")
}
