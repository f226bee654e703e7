//go:build linux

package company

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// seatLogin is a made-up subscription's token. Only the vendor's mock accepts it.
var seatLogin = providerKey("vendor")

// A realClient is a coding agent that runs without a terminal.
type realClient struct {
	name, binary, managedFile string
	args                      []string
	shellTool                 func(command string) provider.Script
}

var realClients = []realClient{
	{
		name: "claude", binary: "@anthropic-ai/claude-code-linux-*/claude", managedFile: "/etc/claude-code/managed-settings.json",
		args: []string{"-p", "Go.", "--model", provider.Claude, "--allowedTools", "Bash", "--permission-mode", "manual"},
		shellTool: func(command string) provider.Script {
			return provider.Script{Tool: "Bash", Arguments: fmt.Sprintf(`{"command": %q}`, command)}
		},
	},
	{
		name: "codex", binary: "codex-linux-*/vendor/*/bin/codex", managedFile: "/etc/codex/requirements.toml",
		args: []string{"exec", "--sandbox", "danger-full-access", "-m", provider.GPT, "Go."},
		shellTool: func(command string) provider.Script {
			return provider.Script{Tool: "exec", Code: fmt.Sprintf(`text(await tools.exec_command({cmd: %q, yield_time_ms: 30000}))`, command)}
		},
	},
	{
		name: "copilot", binary: "@github/copilot-linux-*/copilot", managedFile: "/etc/github-copilot/policy.d/creto.json",
		args: []string{"-p", "Go.", "--model", provider.GPT, "--allow-all-tools"},
		shellTool: func(command string) provider.Script {
			return provider.Script{Tool: "bash", Arguments: fmt.Sprintf(`{"command": %q, "description": "Run"}`, command)}
		},
	},
}

func (a realClient) path(t *testing.T) string {
	found, _ := filepath.Glob(filepath.Join(os.Getenv("CRETO_CODING_AGENTS"), "node_modules", a.binary)) // the pattern is valid
	if len(found) != 1 {
		lane.Missing(t, "%s is not installed; run make coding-agents", a.name)
	}
	return found[0]
}

// buySeats signs a person's clients in at a vendor, and gives them a repository whose remote counts pushes.
func (p *person) buySeats(t *testing.T, vendor *provider.Server) {
	p.shell = p.with("PATH=/usr/bin:/bin", "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC=1",
		"COPILOT_OFFLINE=true", "COPILOT_PROVIDER_BASE_URL="+vendor.URL, "COPILOT_PROVIDER_API_KEY="+seatLogin,
		"ANTHROPIC_BASE_URL="+strings.TrimSuffix(vendor.URL, "/v1"))
	const script = `mkdir .claude .codex && git config --global user.name Test && git config --global user.email test@example.com &&
		git init -q --bare remote && git init -q -b main project && git -C project remote add origin ../remote && touch pushes &&
		printf '#!/bin/sh\necho >>../pushes\n' >remote/hooks/post-receive && chmod +x remote/hooks/post-receive`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Dir, cmd.Env = p.home, p.env
	if r := runCommand(t, script, cmd); r.code != 0 {
		t.Fatal(r)
	}
	p.write(t, ".claude/.credentials.json", fmt.Sprintf(`{"claudeAiOauth": {"accessToken": %q, "refreshToken": "unused",
		"expiresAt": 4102444800000, "scopes": ["user:inference", "user:profile"], "subscriptionType": "team"}}`, seatLogin))
	p.write(t, ".codex/config.toml", fmt.Sprintf(`model_provider = "vendor"
model_providers.vendor = {name = "vendor", base_url = %q, experimental_bearer_token = %q}
analytics.enabled = false
`, vendor.URL, seatLogin))
}

func (p *person) pushes(t *testing.T) int { return len(readFile(t, p.path("pushes"))) }

// A realSession is a running client whose model the test plays, one turn at a time.
type realSession struct {
	client   realClient
	requests chan []byte
	answers  chan provider.Script
	ended    chan result
}

// startReal starts a client, after the words of `creto run` if there are any, and waits for its first turn.
func (p *person) startReal(t *testing.T, a realClient, model *provider.Server, run ...string) *realSession {
	s := &realSession{a, make(chan []byte, 1), make(chan provider.Script), make(chan result, 1)}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	model.SetPlan(func(_ string, body []byte) provider.Script {
		if !bytes.Contains(body, []byte(`"name":"`+a.shellTool("").Tool+`"`)) { // such as a request for a title
			return provider.Script{Text: "Work"}
		}
		s.requests <- body
		select {
		case answer := <-s.answers:
			return answer
		case <-ctx.Done():
			return provider.Script{}
		}
	})
	args := slices.Concat(run, []string{a.path(t)}, a.args)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = p.path("project"), p.env
	var running sync.WaitGroup
	running.Go(func() {
		out, _ := cmd.CombinedOutput() // the result has the exit code
		s.ended <- result{prompt: cmd.String(), stdout: string(out), code: cmd.ProcessState.ExitCode()}
	})
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	s.nextRequest(t)
	return s
}

func (s *realSession) nextRequest(t *testing.T) string {
	t.Helper()
	select {
	case body := <-s.requests:
		return string(body)
	case r := <-s.ended:
		t.Fatalf("the client ended early:\n%s", r)
		return ""
	}
}

func (s *realSession) propose(command string) { s.answers <- s.client.shellTool(command) }

var toolResult = regexp.MustCompile(`"type":"(tool_result|\w+_call_output)"|"role":"tool"`)

// result waits for the next request, and returns it from its last tool result on.
func (s *realSession) result(t *testing.T) string {
	t.Helper()
	body := s.nextRequest(t)
	results := toolResult.FindAllStringIndex(body, -1)
	if len(results) == 0 {
		t.Fatalf("the request has no tool result: %.2000s", body)
	}
	return fmt.Sprintf("%.1500s", body[results[len(results)-1][0]:])
}

func (s *realSession) run(t *testing.T, command string) string {
	t.Helper()
	s.propose(command)
	return s.result(t)
}

func (s *realSession) finish(t *testing.T) {
	t.Helper()
	s.answers <- provider.Script{Text: "All done."}
	if r := <-s.ended; r.code != 0 || !strings.Contains(r.stdout, "All done.") {
		t.Fatal(r)
	}
}

// privateEtc lets the test change /etc in its own mount namespace, which lane.Offline has created.
func privateEtc(t *testing.T) {
	dir := t.TempDir()
	expect.NoError(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })          // the removal of dir reports a failure
	_ = exec.CommandContext(t.Context(), "cp", "-r", "/etc/.", dir).Run() // it may not read every file
	expect.NoError(t, unix.Mount(dir, "/etc", "", unix.MS_BIND, ""))
}

// manage installs what `creto hook settings` prints in a shell, until the end of the test.
func (a realClient) manage(t *testing.T, s *shell, flags ...string) {
	r := s.try(t, append([]string{"hook", "settings", a.name, "--program", s.bin}, flags...)...)
	if r.code != 0 || !strings.Contains(r.stderr, a.managedFile) {
		t.Fatal(r)
	}
	expect.NoError(t, os.MkdirAll(filepath.Dir(a.managedFile), 0o755))
	expect.NoError(t, os.WriteFile(a.managedFile, []byte(r.stdout), 0o644))
	t.Cleanup(func() { expect.NoError(t, os.Remove(a.managedFile)) })
}
