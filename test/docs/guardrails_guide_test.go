//go:build unix

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

const guardrailsGuide = "docs/guides/guardrails.md"

// TestGuardrailsGuide shows with Presidio that a card number never reaches the provider. The Go
// and the Python verifier then check the evidence while the cluster is stopped.
func TestGuardrailsGuide(t *testing.T) {
	lane.Long(t)
	lane.Reads(t, "docs/guides/guardrails.md", "sdk/python")
	for _, program := range []string{"curl", "jq", "python3"} {
		lane.Program(t, program)
	}
	packages := os.Getenv("CRETO_PRESIDIO")
	if _, err := os.Stat(filepath.Join(packages, "presidio_analyzer")); err != nil {
		lane.Missing(t, "CRETO_PRESIDIO names no directory with presidio-analyzer")
	}
	sdk, err := filepath.Abs(filepath.Join(root, "sdk/python"))
	if err != nil {
		t.Fatal(err)
	}
	upstream, err := provider.Start(provider.Options{Key: "provider-key", KeepRequests: true})
	if err != nil {
		t.Fatal(err)
	}
	defer upstream.Close()
	settings := fmt.Sprintf("export UPSTREAM_URL=%s UPSTREAM_KEY=provider-key MODEL=small PYTHONPATH=%q\n", upstream.URL, packages)
	prices := regexp.MustCompile(`(?s)cat >prices\.json .*?\nEOF\n`).FindString(FencedScript(read(t, inferenceGuide), "sh"))
	offline := fmt.Sprintf(`
creto usage cost --agent bot --group-by guardrail | sed 's/^/usage /'
creto dev stop
grep -q -e '4111 1111' -e 'card number' blocked.creto-call && exit 1
creto verify blocked.creto-call --trust trust.txt | sed 's/^/current /'
PYTHONPATH=%q %q -m creto_verify blocked.creto-call --trust trust.txt | sed 's/^/python /'
`, sdk, lane.Python(t))
	out, err := runScript(t, settings+prices+FencedScript(read(t, guardrailsGuide), "sh")+offline, binaryDir(t)+":"+os.Getenv("PATH"))
	if t.Log(out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`The cause is in messages\[0\]\..*Reason: The prompt has an e-mail address\.`,
		`Reason: The prompt has a card number\.`, `could not check this request: connection refused`, `\ncurrent +cost +0\.00 USD`,
		`\nusage dlp:passed`, `\ncurrent +guardrail +"dlp": "blocked"`, `\npython +guardrail +"dlp": "blocked"`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the output lacks %s", want)
		}
	}
	if calls := upstream.Bill().Calls; len(calls) != 1 || !strings.Contains(string(calls[0].Body), "Say hello.") {
		t.Errorf("the provider got %d calls, want only the greeting", len(calls))
	}
}
