// Package python lints, builds and tests sdk/python.
package python

import (
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

var (
	skipLine = regexp.MustCompile(`(?m)^(.*) \.\.\. skipped (.*)$`)
	ranLine  = regexp.MustCompile(`(?m)^Ran [1-9]\d* tests`)
)

// alteredFileTests verify thousands of changed files, which takes most of the time.
var alteredFileTests = []string{"tests/test_differential.py", "tests/test_files.py", "tests/test_forged.py"}

func TestPythonVerifier(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "evidence/testdata")
	files, err := fs.Glob(os.DirFS("../../sdk/python"), "tests/test_*.py")
	if err != nil {
		t.Fatal(err)
	}
	runUnittest(t, slices.DeleteFunc(files, func(file string) bool { return slices.Contains(alteredFileTests, file) }))
}

func TestPythonVerifierOnAlteredFiles(t *testing.T) {
	lane.E2E(t)
	runUnittest(t, alteredFileTests)
}

func runUnittest(t *testing.T, files []string) {
	cmd := exec.CommandContext(t.Context(), lane.Python(t), append([]string{"-m", "unittest", "-v"}, files...)...)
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
