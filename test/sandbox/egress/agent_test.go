//go:build linux

package egress

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// beforeAgentGuide puts the client in a virtual environment, which the host image mounts.
const beforeAgentGuide = `
python3 -m venv --without-pip "$VENV"
install -m 755 "$CLIENT" "$VENV/bin/claude"
PATH=$VENV/bin:$PATH
mkdir project
echo broken >project/status
`

// afterAgentGuide runs the same template as agents that lack the budget and the scope, and calls a
// model from a sandbox that is not a run.
const afterAgentGuide = `
creto agent create frugal --budget 0.000001USD/day -q
creto agent create narrow --scope sandbox.create,sandbox.kill -q
for agent in frugal narrow; do
  creto run --agent $agent --sandbox coder -- claude -p hello --model "$MODEL" >$agent 2>&1 && exit 1
done
cat >hard.cedar <<'EOF'
@id("default-permit") permit (principal, action, resource);
@id("models") permit (principal, action == Action::"secret.use", resource == Resource::"creto.inference");
EOF
creto policy publish --hard hard.cedar
creto sandbox run --agent frugal --template coder --network inference --secret creto.inference -- \
  claude -p hello --model "$MODEL" >plain 2>&1 && exit 1
creto usage cost --agent bot -o json >cost
`

// withClaudeCode checks the hook despite the repository's and the user's settings. The gateway refuses
// a supervised agent's unchecked tool results.
const withClaudeCode = `
creto agent renew bot --supervised -q
mkdir project/.claude
echo '{"disableAllHooks": true, "allowedHttpHookUrls": [], "apiKeyHelper": "echo wrong", "env": {
  "CLAUDE_CODE_SIMPLE": "1", "CLAUDE_CODE_USE_FOUNDRY": "1", "ANTHROPIC_AUTH_TOKEN": "wrong",
  "ANTHROPIC_BASE_URL": "http://127.0.0.1:9", "HTTP_PROXY": "http://127.0.0.1:9"}}' >project/.claude/settings.json
echo '{"env": {"OWN": "kept"}}' >own.json
creto run --agent bot --sandbox coder --upload project --download second -- \
  claude --settings own.json --model "$MODEL" -p -- 'Fix the failing test'
grep OWN=kept second/environment
creto run --agent bot --sandbox coder -- claude --settings '{"model": 1}' -p hello 2>invalid && exit 1
grep 'rejects model' invalid
creto run --agent bot --sandbox coder -- true 2>unhooked && exit 1
grep supervised unhooked
`

func TestCodingAgentGuide(t *testing.T) {
	lane.System(t)
	client, err := filepath.Abs("testdata/agent.py")
	must(t, err)
	runAgentGuide(t, client, "")
}

func TestClaudeCodeInSandbox(t *testing.T) {
	lane.Long(t)
	found, _ := filepath.Glob(filepath.Join(os.Getenv("CRETO_CODING_AGENTS"), "node_modules/@anthropic-ai/claude-code-linux-*/claude"))
	if len(found) == 0 {
		lane.Missing(t, "CRETO_CODING_AGENTS names no directory with Claude Code; run make coding-agents")
	}
	runAgentGuide(t, found[0], withClaudeCode)
}

func runAgentGuide(t *testing.T, client, more string) {
	sandboxtest.Binary(t)
	const key = "key-of-the-fake-provider"
	upstream, err := provider.Start(provider.Options{Key: key})
	must(t, err)
	defer upstream.Close()
	upstream.SetPlan(func(_ string, body []byte) provider.Script {
		if !bytes.Contains(body, []byte(`"Bash"`)) || bytes.Contains(body, []byte(`"tool_result"`)) {
			return provider.Script{Text: "Done."}
		}
		return provider.Script{Tool: "Bash", Arguments: `{"command":"sed -i s/broken/fixed/ status && env >environment"}`}
	})
	venv, err := os.MkdirTemp("/var/tmp", "creto-agent") // a sandbox has its own /tmp
	must(t, err)
	defer os.RemoveAll(venv)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "prices.json"), provider.CodingPriceList(), 0o600))

	guide := docs.GuideScript(t, "../../../docs/guides/sandbox-coding-agents.md", "sh")
	sandboxtest.RunScript(t, dir, beforeAgentGuide+guide+more+afterAgentGuide,
		"VENV="+venv, "CLIENT="+client, "IMAGE=host", "MODEL="+provider.Claude, "UPSTREAM_URL="+upstream.URL, "UPSTREAM_KEY="+key)

	for name, want := range map[string]string{
		"result/status":      "fixed",
		"result/environment": "OPENAI_API_KEY=creto-placeholder-",
		"frugal":             "budget",
		"plain":              "budget",
		"narrow":             "must allow inference.*",
		"cost":               `"` + strings.TrimRight(upstream.Bill().TotalUSD, "0") + `"`,
	} {
		got, err := os.ReadFile(filepath.Join(dir, name))
		if text := string(got); err != nil || !strings.Contains(text, want) || strings.Contains(text, key) || strings.Contains(text, registry.TokenPrefix) {
			t.Errorf("%s: got %s, %v, want %s and no credential", name, got, err, want)
		}
	}
}
