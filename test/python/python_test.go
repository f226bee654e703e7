// Package python lints, builds and tests sdk/python.
package python

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

var (
	skipLine = regexp.MustCompile(`(?m)^(.*) \.\.\. skipped (.*)$`)
	ranLine  = regexp.MustCompile(`(?m)^Ran [1-9]\d* tests`)
)

func TestPythonVerifier(t *testing.T) {
	lane.E2E(t)
	cmd := exec.CommandContext(t.Context(), lane.Python(t), "-m", "unittest", "-v")
	cmd.Dir = "../../sdk/python"
	out, err := cmd.CombinedOutput()
	if err != nil || !ranLine.Match(out) {
		t.Fatalf("unittest failed or found no tests: %v\n%s", err, out)
	}
	// Report Python's skips as subtests, so that the gate lists them.
	for _, m := range skipLine.FindAllStringSubmatch(string(out), -1) {
		t.Run(m[1], func(t *testing.T) { t.Skip(m[2]) })
	}
}
