package python

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// needsFramework matches the files that are type-checked with the adapters' tests.
var needsFramework = regexp.MustCompile(`^(examples/\w+_refund\.py|creto/(agent_framework|claude_agent_sdk|crewai|gateway|langgraph|openai_agents|pydantic_ai)\.py)`)

// TestLint runs ruff on the files that ruff.toml selects, and mypy on the SDK's source among them.
func TestLint(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "test/*/testdata")
	python, root := lane.Python(t), repository(t)
	run(t, root, python, "-m", "ruff", "check", "--no-cache")

	sdk := filepath.Join(root, "sdk", "python")
	mypy := []string{"-m", "mypy", "--cache-dir", filepath.Join(filepath.Dir(python), "..", "mypy-cache")}
	for line := range strings.Lines(run(t, root, python, "-m", "ruff", "check", "--show-files")) {
		file, inSDK := strings.CutPrefix(strings.TrimSpace(line), sdk+"/")
		if inSDK && strings.HasSuffix(file, ".py") && !strings.HasPrefix(file, "tests/") && !needsFramework.MatchString(file) {
			mypy = append(mypy, file)
		}
	}
	run(t, sdk, python, mypy...)
}

func repository(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// run returns the output of a command that must succeed. The command cannot import from the
// checkout through PYTHONPATH.
func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PYTHONPATH=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
