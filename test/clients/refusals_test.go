//go:build linux

package clients

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestAgentRefusals checks that coding agents show a permanent refusal and do not repeat the call.
func TestAgentRefusals(t *testing.T) {
	lane.Long(t)
	lane.Program(t, "node")
	for _, a := range agentsByAPI() {
		installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)
	}
	if !isolated(t) {
		return
	}
	for name, a := range agentsByAPI() {
		t.Run(name, a.testRefusals)
	}
	t.Run("key-helper", testKeyHelperRefusals)
}

func (a cloudAgent) testRefusals(t *testing.T) {
	t.Parallel()
	s := startCloudSession(t, scenario{}, a.tool)
	_, working := s.ownDeployment(t, "working", a.platform)
	_, forbidden := s.ownDeployment(t, "forbidden", a.platform)
	rejecting, misconfigured := s.ownDeployment(t, "misconfigured", a.platform)
	rejecting.SetScript(provider.Script{Status: http.StatusUnauthorized})
	overrunning, disabled := s.ownDeployment(t, "disabled", a.platform)
	overrunning.SetScript(provider.Script{Text: finalAnswer, Output: 2000, Ignore: "limit"})
	g, _ := s.startGateway(t, working, forbidden, misconfigured, disabled)
	g.forbid(t, `context.deployment == "forbidden"`)
	g.callOnce(t, a.platform, "disabled")
	rich, poor, stopped := g.createAgent(t, "rich", "1000USD/day"), g.createAgent(t, "poor", "0.005001USD/day"), g.createAgent(t, "stopped", "1000USD/day")
	output(t, g.command("kill-switch", "set", "stopped", "--reason", "Drill"))
	capped := g.createAgent(t, "capped", "1000USD/day")
	for _, pattern := range []string{"claude-*", "gpt-*", "gemini-*"} {
		output(t, g.command("budget", "set", "capped", "0.005001USD/day", "--model", pattern))
	}

	for _, c := range []struct{ code, key, model, want string }{
		{"budget_exceeded", poor, "working", "0.005001 USD/day"},
		{"budget_exceeded", capped, "working", "-* (0.005001 USD/day)"},
		{"kill_switch", stopped, "working", "The ledger refused the call"},
		{"policy_denied", rich, "forbidden", "policy refused the call"},
		{"model_not_found", rich, "absent", "No deployment serves"},
		{"upstream_error", rich, "misconfigured", "Its operator must check"},
		{"no_deployment", rich, "disabled", "a call exceeded its reservation"},
	} {
		t.Run(c.code, func(t *testing.T) {
			most := int32(1)
			switch {
			case a.name == "claude" && c.code == "policy_denied": // it simplifies the request, without a pause
				most = 4
			case a.name == "claude" && c.code == "model_not_found": // it tries without a stream, and has its own text
				most, c.want = 2, "--model"
			case strings.HasPrefix(a.name, "opencode") && c.code == "budget_exceeded": // the amount contains "500"
				most = 6
			}
			url, refused := g.countRefusals(t)
			out, err := a.runAt(t, s.session, &gateway{bin: g.bin, url: url, key: c.key}, c.model)
			if n := refused.Load(); err == nil || !bytes.Contains(out, []byte(c.want)) || n < 1 || n > most {
				t.Errorf("got exit %v after %d refusals, want %q after at most %d:\n%s", err, n, c.want, most, out)
			}
		})
	}
}

// testKeyHelperRefusals runs Claude Code as an editor does: with apiKeyHelper, and without `creto run`.
func testKeyHelperRefusals(t *testing.T) {
	t.Parallel()
	a := agentsByAPI()["claude"]
	run := func(t *testing.T, s *session, url, key string) ([]byte, error) {
		a.configure = func(string, bool) map[string]string {
			return map[string]string{".claude/settings.json": fmt.Sprintf(
				`{"apiKeyHelper": "echo %s", "env": {"ANTHROPIC_BASE_URL": %q}}`, key, strings.TrimSuffix(url, "/v1"))}
		}
		return a.start(t, s)()
	}
	t.Run("tool_call_unchecked", func(t *testing.T) {
		s := startSession(t, scenario{}, a.tool)
		g, _ := s.startGateway(t)
		url, refused := g.countRefusals(t)
		out, err := run(t, s, url, g.createAgent(t, "coder", "50USD/day", "--supervised"))
		if err == nil || !bytes.Contains(out, []byte("its hook did not run")) || refused.Load() != 1 {
			t.Errorf("got exit %v after %d refusals, want the reason after one:\n%s", err, refused.Load(), out)
		}
	})
	// A 402 would end these two sessions, which can go on with an older model.
	t.Run("default-model-forbidden", func(t *testing.T) {
		s := startSession(t, scenario{}, a.tool)
		g, _ := s.startGateway(t)
		g.forbid(t, fmt.Sprintf("context.model != %q", provider.Claude))
		out, err := run(t, s, g.url, g.createAgent(t, "coder", "50USD/day"))
		s.checkFinished(t, out, err)
	})
	t.Run("default-model-absent", func(t *testing.T) {
		s := startCloudSession(t, scenario{}, a.tool)
		g, _ := s.startGateway(t, s.deployment(provider.Vertex, "model: "+provider.VertexClaude),
			"aliases: [{name: "+provider.Claude+", deployments: [{name: vertex}]}]\n")
		out, err := run(t, s.session, g.url, g.key)
		s.checkFinished(t, out, err)
	})
}

// countRefusals returns a base URL of the gateway, and the number of calls to it that failed.
func (g *gateway) countRefusals(t *testing.T) (url string, refused *atomic.Int32) {
	refused = new(atomic.Int32)
	return g.startFront(t, func(resp *http.Response) {
		// On Bedrock, Claude Code starts with a small call to each model that it knows.
		isProbe := strings.HasSuffix(resp.Request.URL.Path, "/invoke") && resp.Request.ContentLength < 1000
		if resp.Request.Method == http.MethodPost && resp.StatusCode != http.StatusOK && !isProbe {
			refused.Add(1)
		}
	}), refused
}

// forbid publishes a policy that refuses the model calls that meet a Cedar condition.
func (g *gateway) forbid(t *testing.T, condition string) {
	t.Helper()
	policy := `@id("all") permit (principal, action, resource);
@id("models") forbid (principal, action == Action::"inference.reserve", resource) when { ` + condition + ` };`
	check(t, os.WriteFile(filepath.Join(g.dir, "hard.cedar"), []byte(policy), 0o600))
	output(t, g.command("policy", "publish", "--hard", "hard.cedar"))
}

// callOnce makes a call with a low output limit, and waits for its settlement.
func (g *gateway) callOnce(t *testing.T, platform, model string) {
	t.Helper()
	path, body := "/messages", fmt.Sprintf(`{"model":%q,"max_tokens":20,"messages":[{"role":"user","content":"Hi"}]}`, model)
	switch platform {
	case provider.Azure:
		path = "/chat/completions"
	case provider.GeminiAPI:
		path, body = "/models/"+model+":generateContent", `{"contents":[{"parts":[{"text":"Hi"}]}],"generationConfig":{"maxOutputTokens":20}}`
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.url+path, strings.NewReader(body))
	check(t, err)
	r.Header.Set("Authorization", "Bearer "+g.key)
	resp, err := http.DefaultClient.Do(r)
	check(t, err)
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("got %s: %s", resp.Status, text)
	}
	g.settled(t, 1)
}
