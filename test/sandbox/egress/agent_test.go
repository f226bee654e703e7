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

// afterAgentGuide runs the same template as agents that lack the budget and the scope.
const afterAgentGuide = `
creto agent create frugal --budget 0.000001USD/day -q
creto agent create narrow --scope sandbox.create,sandbox.kill -q
for agent in frugal narrow; do
  creto sandbox run --agent $agent --template coder --network inference --secret creto.inference -- \
    claude -p hello --model "$MODEL" >$agent 2>&1 && exit 1
done
creto usage cost --agent bot -o json >cost
`

func TestCodingAgentGuide(t *testing.T) {
	lane.System(t)
	client, err := filepath.Abs("testdata/agent.py")
	must(t, err)
	runAgentGuide(t, client)
}

func TestClaudeCodeInSandbox(t *testing.T) {
	lane.Long(t)
	found, _ := filepath.Glob(filepath.Join(os.Getenv("CRETO_CODING_AGENTS"), "node_modules/@anthropic-ai/claude-code-linux-*/claude"))
	if len(found) == 0 {
		lane.Missing(t, "CRETO_CODING_AGENTS names no directory with Claude Code; run make coding-agents")
	}
	runAgentGuide(t, found[0])
}

func runAgentGuide(t *testing.T, client string) {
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
	sandboxtest.RunScript(t, dir, beforeAgentGuide+guide+afterAgentGuide,
		"VENV="+venv, "CLIENT="+client, "IMAGE=host", "MODEL="+provider.Claude, "UPSTREAM_URL="+upstream.URL, "UPSTREAM_KEY="+key)

	for name, want := range map[string]string{
		"result/status":      "fixed",
		"result/environment": "OPENAI_API_KEY=creto-placeholder-",
		"frugal":             "budget",
		"narrow":             "must allow inference.*",
		"cost":               `"` + strings.TrimRight(upstream.Bill().TotalUSD, "0") + `"`,
	} {
		got, err := os.ReadFile(filepath.Join(dir, name))
		if text := string(got); err != nil || !strings.Contains(text, want) || strings.Contains(text, key) || strings.Contains(text, registry.TokenPrefix) {
			t.Errorf("%s: got %s, %v, want %s and no credential", name, got, err, want)
		}
	}
}
