package faults

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestMutationsNameExistingTests checks that each mutation's test pattern matches a test in its
// package, so that a renamed or moved test is noticed without running the mutations.
func TestMutationsNameExistingTests(t *testing.T) {
	script, err := os.ReadFile("mutate.sh")
	if err != nil {
		t.Fatal(err)
	}
	mutations := regexp.MustCompile(`(?m)^mutation (\S+) (\./\S+) (\S+)`).FindAllStringSubmatch(string(script), -1)
	if len(mutations) < 20 {
		t.Fatalf("got %d mutations, want at least 20", len(mutations))
	}
	tests := make(map[string][]string)
	for _, m := range mutations {
		name, pkg := m[1], m[2]
		pattern, _, _ := strings.Cut(strings.Trim(m[3], `'"`), "/")
		if tests[pkg] == nil {
			tests[pkg] = testNames(t, filepath.Join("..", "..", pkg))
		}
		if !slices.ContainsFunc(tests[pkg], regexp.MustCompile(pattern).MatchString) {
			t.Errorf("mutation %s: no test in %s matches %s", name, pkg, pattern)
		}
	}
}

// testNames returns the names of the tests in dir.
func testNames(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	testFunc := regexp.MustCompile(`\nfunc (Test\w+)`)
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testFunc.FindAllSubmatch(source, -1) {
			names = append(names, string(m[1]))
		}
	}
	return names
}

// TestEveryPlaceIsThere: code that has moved takes its mutation along.
func TestEveryPlaceIsThere(t *testing.T) {
	lane.E2E(t)
	for _, tool := range []string{"bash", "perl"} {
		lane.Program(t, tool)
	}
	if out, err := exec.CommandContext(t.Context(), "./mutate.sh", "--places").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestSoakMutations runs them all: several minutes.
func TestSoakMutations(t *testing.T) {
	lane.Long(t)
	t.Setenv(lane.Env, "") // the script runs tests of other lanes
	out, err := exec.CommandContext(t.Context(), "./mutate.sh").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
