//go:build unix

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

const (
	inferenceGuide    = "docs/guides/inference.md"
	codingAgentsGuide = "docs/guides/coding-agents.md"
	reconcileGuide    = "docs/guides/reconcile.md"
	supervisedGuide   = "docs/guides/supervised-agents.md"
)

// TestInferenceGuide runs four guides with the official OpenAI client. A script
// takes the place of Claude Code, which test/clients runs.
func TestInferenceGuide(t *testing.T) {
	lane.System(t)
	lane.Reads(t,
		"docs/guides/coding-agents.md", "docs/guides/inference.md", "docs/guides/reconcile.md",
		"docs/guides/supervised-agents.md",
	)
	for _, program := range []string{"curl", "jq", "python3"} {
		lane.Program(t, program)
	}
	packages := filepath.Join(os.Getenv("CRETO_MODEL_CLIENTS"), "python")
	if _, err := os.Stat(filepath.Join(packages, "openai")); err != nil {
		lane.Missing(t, "CRETO_MODEL_CLIENTS names no directory with the Python clients")
	}
	standIn := t.TempDir()
	if err := os.WriteFile(filepath.Join(standIn, "claude"), []byte("#!/bin/sh\nexec python3 app.py\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	path := standIn + ":" + binaryDir(t) + ":" + os.Getenv("PATH")
	guide := FencedScript(read(t, inferenceGuide), "sh")
	files := regexp.MustCompile(`(?s)cat >(prices\.json|app\.py) .*?\nEOF\n`).FindAllString(guide, -1)
	if len(files) != 2 {
		t.Fatalf("the guide writes %d of prices.json and app.py", len(files))
	}
	// 3 input tokens at 0.15 and 16 output tokens at 0.60 USD per million. Tables show six places.
	const firstCall = `small +0\.000010\n`
	for _, c := range []struct {
		name, script string
		calls        int
		output       string // pattern, such as for the row of the first cost query
	}{
		{"guide", guide, 6, firstCall},
		{"coding agents", files[0] + files[1] + FencedScript(read(t, codingAgentsGuide), "sh"), 2, ` 0\.000020\n`},
		{"reconciliation", files[0] + files[1] + FencedScript(read(t, reconcileGuide), "sh"), 1, `1 matched, 0 different, 1 only at the provider, 0 only in Creto`},
		{"supervised agents", files[0] + files[1] + FencedScript(read(t, supervisedGuide), "sh"), 1, `parameters +\{"command":"git push --force"\}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			upstream, err := provider.Start(provider.Options{Key: "provider-key"})
			if err != nil {
				t.Fatal(err)
			}
			defer upstream.Close()
			// Until the script sets OPENAI_BASE_URL, the client must not fall back to its vendor.
			settings := fmt.Sprintf("export UPSTREAM_URL=%[1]s OPENAI_BASE_URL=%[1]s UPSTREAM_KEY=provider-key MODEL=small PYTHONPATH=%[2]q\n", upstream.URL, packages)
			out, err := runScript(t, settings+c.script, path)
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if !regexp.MustCompile(c.output).MatchString(out) {
				t.Errorf("the output lacks %s:\n%s", c.output, out)
			}
			if got := len(upstream.Bill().Calls); got != c.calls {
				t.Errorf("the provider got %d calls, want %d", got, c.calls)
			}
		})
	}
}
