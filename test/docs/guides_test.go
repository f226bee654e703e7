//go:build unix

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// testedSeparately lists the guides that TestGuides leaves to other tests.
var testedSeparately = []string{
	billingGuide, callTokensGuide, cloudsGuide, codingAgentsGuide, guardrailsGuide, inferenceGuide, reconcileGuide, sandboxGuide, signInGuide, supervisedGuide,
	seatsGuide,
	"docs/guides/frameworks.md",            // test/company
	"docs/guides/grpc-quota.md",            // test/company
	"docs/guides/kubernetes.md",            // test/helm
	"docs/guides/mcp-oauth.md",             // TestMCPWithKeycloak
	"docs/guides/sandbox-coding-agents.md", // test/sandbox/egress
	"docs/guides/sandbox-kubernetes.md",    // deploy/kubernetes
	"docs/guides/sandbox-secrets.md",       // test/sandbox/secrets
}

// optionalProgram matches the programs that guides use and a machine may lack.
var optionalProgram = regexp.MustCompile(`\b(curl|grpcurl|jq|python3) `)

// TestGuides runs the sh fences of each guide as one bash script in an empty directory. Each subtest
// is named like its file, which is how the gate selects it.
func TestGuides(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python/creto")
	path := binaryDir(t) + ":" + os.Getenv("PATH")
	t.Run("README", func(t *testing.T) { runReadme(t, path) })
	t.Run("archive", func(t *testing.T) { runPage(t, "docs/operations/archive.md", "sh", path) })
	guides, err := filepath.Glob(filepath.Join(root, "docs/guides/*.md"))
	if err != nil || len(guides) == 0 {
		t.Fatalf("got guides %v, %v, want at least one", guides, err)
	}
	for _, guide := range guides {
		name := filepath.Base(guide)
		page := "docs/guides/" + name
		if !slices.Contains(testedSeparately, page) {
			t.Run(strings.TrimSuffix(name, ".md"), func(t *testing.T) { runPage(t, page, "sh", path) })
		}
	}
}

// runPage runs the fences of a page that have the given info string, and returns their output.
func runPage(t *testing.T, page, fence, path string) string {
	t.Helper()
	script := FencedScript(read(t, page), fence)
	if script == "" {
		t.Fatalf("%s has no %q fence", page, fence)
	}
	for _, m := range optionalProgram.FindAllStringSubmatch(script, -1) {
		lane.Program(t, m[1])
	}
	out, err := runScript(t, script, path)
	t.Log(out)
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	return out
}
