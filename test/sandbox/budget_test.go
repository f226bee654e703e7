//go:build linux

package sandbox

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// spendInParallel has four threads ask for long replies until each gets a final refusal.
const spendInParallel = `
import json, os, sys, urllib.error, urllib.request
from concurrent.futures import ThreadPoolExecutor
headers = {"content-type": "application/json", "x-api-key": os.environ["ANTHROPIC_API_KEY"], "user-agent": "claude-cli/2", "anthropic-version": "2023-06-01"}
body = json.dumps({"model": sys.argv[1], "max_tokens": 32000, "messages": [{"role": "user", "content": "hello"}]}).encode()
def spend(_):
    while True:
        try:
            urllib.request.urlopen(urllib.request.Request("http://inference.creto.internal/v1/messages", body, headers)).read()
        except urllib.error.HTTPError as error:
            if error.status != 429:
                return f"{error.status} {error.headers['x-should-retry']} {error.read().decode().strip()}"
print(*ThreadPoolExecutor(4).map(spend, range(4)), sep="\n")
`

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got no %q in:\n%s", part, text)
		}
	}
}

// checkRunBudget spends budgets that are smaller than the hold of one call as it is sent.
func checkRunBudget(t *testing.T, c *sandboxtest.Cluster, agent *sandboxtest.Agent, upstream *provider.Server) {
	upstream.SetScript(provider.Script{Input: 10, Output: 1000, Chunks: 1})
	setTemplate := func(flags ...string) string {
		return c.Run(t, append([]string{"sandbox", "template", "set", sandboxtest.Template, "-o", "json"}, flags...)...)
	}
	wantIn(t, setTemplate("--budget", "0.3USD", "--max-budget", "0.4USD"), `"budget": "0.3 USD"`, `"max_budget": "0.4 USD"`)
	for _, run := range []struct{ asked, budget, advice string }{
		{"", "0.3 USD", "Start a new run with a larger --budget."},
		{"0.4USD", "0.4 USD", "raise the template's max_budget"},
	} {
		before := upstream.Bill().Total
		s := agent.Create(t, creto.SandboxOptions{Secrets: []string{kind.InferenceSecret, kind.RunSecret}, Budget: run.asked})
		for _, refusal := range strings.Split(sandboxtest.Python(t, s, spendInParallel, provider.Claude), "\n") {
			wantIn(t, refusal, "402 false", "This run's budget of", run.advice)
		}
		got := kill(t, s).GetSession().GetRun()
		billed := uint64(upstream.Bill().Total - before)
		limit, _ := kind.Amount(run.budget).Split()
		if got.GetBudget() != run.budget || got.GetCost() != string(kind.NewAmount(billed, "USD")) || billed > limit || billed < limit/2 {
			t.Errorf("got %v and a bill of %d, want most of %s to be spent", got, billed, run.budget)
		}
		file := filepath.Join(t.TempDir(), "run.creto-run")
		c.Run(t, "sandbox", "evidence", strconv.FormatUint(s.ID(), 10), "--run", "--out", file)
		wantIn(t, c.Run(t, "verify", file, "--trust", c.Ready.Trust), run.budget+"; every reservation fit", got.GetCost()+" for settled")
	}

	// Waiting would never free the hold of a call without usage, so the next refusal is final.
	upstream.SetScript(provider.Script{Usage: "missing"})
	s := agent.Create(t, creto.SandboxOptions{Secrets: []string{kind.InferenceSecret, kind.RunSecret}, Budget: "0.1USD"})
	const url = "http://inference.creto.internal/v1/messages"
	call := `{"model":"` + provider.Claude + `","max_tokens":4000,"messages":[{"role":"user","content":"hello"}]}`
	sandboxtest.Python(t, s, postJSON, url, call)
	wantIn(t, sandboxtest.Python(t, s, postJSON, url, call), "400 ", "This run's budget of 0.10 USD", "Its unresolved calls hold 0.08")

	dir := filepath.Join(t.TempDir(), "manifests")
	c.Run(t, "export", "-f", dir)
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, os.WriteFile(file, []byte(strings.Replace(string(text), "max_budget: 0.4 USD", "max_budget: 3USD", 1)), 0o600))
	}
	c.Run(t, "apply", "-f", dir, "--yes")
	c.Run(t, "diff", "-f", dir)
	if got := setTemplate("--budget", ""); strings.Contains(got, `"budget"`) || !strings.Contains(got, `"max_budget": "3 USD"`) {
		t.Errorf("got %s, want only the manifest's maximum", got)
	}
}
