package approval

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/test/lane"
)

// TestPolicyPage holds the examples of docs/guides/policies.md against the check that publishing makes.
func TestPolicyPage(t *testing.T) {
	lane.Reads(t, "docs/guides/policies.md")
	page, err := os.ReadFile("../../../docs/guides/policies.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	fences := regexp.MustCompile("(?s)```(cedar hard|cedar soft|yaml)\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	args := make(map[string]string) // the soft set and its chains belong to the hard set before them
	for i, f := range fences {
		path := filepath.Join(dir, strconv.Itoa(i))
		if err := os.WriteFile(path, []byte(f[2]), 0o600); err != nil {
			t.Fatal(err)
		}
		args[f[1]] = path
		if f[1] == "cedar soft" {
			continue // its chains follow
		}
		p := &policyFiles{hard: args["cedar hard"], soft: args["cedar soft"], chains: args["yaml"]}
		if _, err := p.read(new(cmdenv.Env), policy.PlaceholderID); err != nil {
			t.Errorf("%s\n%v %q", f[2], err, cmdenv.Explain(err).Hints)
		}
	}
	if len(args) != 3 {
		t.Errorf("got examples of %v, want hard, soft and chains", args)
	}
}
