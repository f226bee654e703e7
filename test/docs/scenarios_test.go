package docs

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const scenarioID = `(?:Raft|Tlog|Fault|Identity|Oversight|Sandbox|Messaging)[0-9]{2}`

// TestEveryScenarioIsShown checks test/SCENARIOS.md against the numbered tests in both directions.
// A scenario without its own test must name the tested scenarios that cover it.
func TestEveryScenarioIsShown(t *testing.T) {
	lane.Reads(t, ".")
	testFunc := regexp.MustCompile(`\nfunc Test(` + scenarioID + `)`)
	tested := make(map[string]bool)
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		b, err := os.ReadFile(root + "/" + path)
		for _, m := range testFunc.FindAllSubmatch(b, -1) {
			tested[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	row := regexp.MustCompile(`(?m)^\| (` + scenarioID + `) \|(.*)$`)
	reference := regexp.MustCompile(scenarioID)
	listed := make(map[string]bool)
	for _, m := range row.FindAllStringSubmatch(read(t, "test/SCENARIOS.md"), -1) {
		id := m[1]
		listed[id] = true
		_, note, _ := strings.Cut(m[2], "| Covered by ")
		covering := reference.FindAllString(note, -1)
		if !tested[id] && len(covering) == 0 {
			t.Errorf("%s has no test and is not covered by another scenario", id)
		}
		for _, other := range covering {
			if !tested[other] {
				t.Errorf("%s is covered by %s, which has no test", id, other)
			}
		}
	}
	for id := range tested {
		if !listed[id] {
			t.Errorf("Test%s has no row in test/SCENARIOS.md", id)
		}
	}
	for group, count := range map[string]int{"Raft": 35, "Tlog": 25, "Fault": 24, "Identity": 29, "Oversight": 40} {
		for i := 1; i <= count; i++ {
			if id := fmt.Sprintf("%s%02d", group, i); !listed[id] {
				t.Errorf("%s was removed from test/SCENARIOS.md", id)
			}
		}
	}
}
