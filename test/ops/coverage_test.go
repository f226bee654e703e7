package ops

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const drillsFile = "test/ops/testdata/drills.yaml"

// drillTable names the tests that exercise alerts and runbooks, each as DIRECTORY.TEST.
type drillTable struct {
	Alerts   map[string]string   `yaml:"alerts"`
	Runbooks map[string][]string `yaml:"runbooks"`
}

func readDrillTable(t *testing.T) drillTable {
	t.Helper()
	var table drillTable
	if err := yaml.Unmarshal([]byte(read(t, drillsFile)), &table); err != nil {
		t.Fatalf("%s: %v", drillsFile, err)
	}
	return table
}

// drilledBy returns the sorted names of the alerts that a test of this package must make fire.
func drilledBy(t *testing.T, test string) []string {
	t.Helper()
	var alerts []string
	for alert, drill := range readDrillTable(t).Alerts {
		if drill == "test/ops."+test {
			alerts = append(alerts, alert)
		}
	}
	slices.Sort(alerts)
	return alerts
}

// TestDrillCoverage checks that every alert and runbook has a drill, and that those tests exist.
func TestDrillCoverage(t *testing.T) {
	table := readDrillTable(t)
	for _, r := range rules(t) {
		page := path.Base(r.Annotations["runbook_url"])
		if drill := table.Alerts[r.Alert]; !slices.Contains(table.Runbooks[page], drill) {
			t.Errorf("%s: %s: got drill %q, want one of the tests of %s", drillsFile, r.Alert, drill, page)
		}
		delete(table.Alerts, r.Alert)
	}
	for alert := range table.Alerts {
		t.Errorf("%s: %s is not an alert of %s", drillsFile, alert, rulesFile)
	}

	entries, err := os.ReadDir(filepath.Join(root, "docs/runbooks"))
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		page := entry.Name()
		if page != "README.md" && len(table.Runbooks[page]) == 0 {
			t.Errorf("%s lists no test for %s", drillsFile, page)
		}
		for _, drill := range table.Runbooks[page] {
			dir, name, _ := strings.Cut(drill, ".")
			if !hasTest(t, dir, name) {
				t.Errorf("%s: %s: %s has no test %q", drillsFile, page, dir, name)
			}
		}
		delete(table.Runbooks, page)
	}
	for page := range table.Runbooks {
		t.Errorf("%s: %s is not a page of docs/runbooks", drillsFile, page)
	}
}
