//go:build unix

package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const sandboxGuide = "docs/guides/sandboxes.md"

func TestSandboxGuide(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/sandbox*.md", "sdk/python")
	path := filepath.Dir(sandboxtest.Installed(t)) + ":" + os.Getenv("PATH")
	out, err := runScript(t, FencedScript(read(t, sandboxGuide), "sh"), path)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{`"stdout": "42\n"`, "out of memory", "(timed_out)", "(killed)", "(quota_exhausted)"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %s:\n%s", want, out)
		}
	}
}
