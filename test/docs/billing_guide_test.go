//go:build unix

package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const billingGuide = "docs/guides/billing.md"

func TestBillingGuideOutput(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "curl")
	lane.Program(t, "jq")
	page := read(t, billingGuide)
	out, err := runScript(t, FencedScript(page, "sh"), binaryDir(t)+":"+os.Getenv("PATH"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, fence := range []string{"text run", "text api"} {
		shown := FencedScript(page, fence)
		if shown == "" {
			t.Errorf("the guide has no %q fence", fence)
		}
		for line := range strings.Lines(shown) {
			if !strings.Contains(out, line) {
				t.Errorf("the output lacks the line %q:\n%s", line, out)
			}
		}
	}
}

func TestBillingGuideStartIsShort(t *testing.T) {
	first, _, _ := strings.Cut(read(t, billingGuide), "\n## Verify an invoice")
	script := regexp.MustCompile(`(?s)<<'EOF'\n.*?\nEOF`).ReplaceAllString(FencedScript(first, "sh"), "")
	commands, verified := strings.Count(script, "\n"), strings.Count(script, "creto invoice verify ")
	if commands > 12 || verified != 2 {
		t.Errorf("got %d commands that verify %d invoices, want at most 12 that verify 2", commands, verified)
	}
}
