package ops

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/test/lane"
)

const rulesFile = "deploy/prometheus/creto.rules.yaml"

type rule struct {
	Alert       string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

func rules(t *testing.T) []rule {
	t.Helper()
	var f struct {
		Groups []struct {
			Name  string `yaml:"name"`
			Rules []rule `yaml:"rules"`
		} `yaml:"groups"`
	}
	if err := yaml.Unmarshal([]byte(read(t, rulesFile)), &f); err != nil {
		t.Fatal(err)
	}
	var out []rule
	for _, g := range f.Groups {
		out = append(out, g.Rules...)
	}
	if len(out) == 0 {
		t.Fatalf("%s has no rules", rulesFile)
	}
	return out
}

// tool finds a program, or skips the test where CI does not install it.
func tool(t *testing.T, name, pkg string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err == nil {
		return path
	}
	lane.Missing(t, "%s is missing: .ci/run installs Debian's package %s", name, pkg)
	return ""
}

func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	c.Dir = filepath.Join(root, dir)
	out, err := c.CombinedOutput()
	if err != nil {
		t.Errorf("%s %s: %v\n%s", filepath.Base(name), strings.Join(args, " "), err, out)
	}
	return string(out)
}

// ruleTests are the files of unit tests. What takes days is looked at less often: promtool evaluates every rule at every step.
var ruleTests = []string{"creto.rules_test.yaml", "creto.rules_days_test.yaml"}

// promtool accepts the rules and the configuration, and the rules' unit tests pass.
func TestRulesUnderPromtool(t *testing.T) {
	lane.System(t)
	promtool := tool(t, "promtool", "prometheus")
	run(t, "deploy/prometheus", promtool, "check", "rules", "creto.rules.yaml")
	run(t, "deploy/prometheus", promtool, "check", "config", "--syntax-only", "prometheus.yaml")
	run(t, "deploy/prometheus", promtool, append([]string{"test", "rules"}, ruleTests...)...)
}

// Every alert has a unit test in which it fires, and one time at which it does not.
func TestEveryAlertHasAUnitTest(t *testing.T) {
	fires, quiet := make(map[string]bool), make(map[string]bool)
	for _, name := range ruleTests {
		var f struct {
			Tests []struct {
				Rules []struct {
					Alert string `yaml:"alertname"`
					Want  []any  `yaml:"exp_alerts"`
				} `yaml:"alert_rule_test"`
			} `yaml:"tests"`
		}
		if err := yaml.Unmarshal([]byte(read(t, "deploy/prometheus/"+name)), &f); err != nil {
			t.Fatal(err)
		}
		for _, test := range f.Tests {
			for _, r := range test.Rules {
				if len(r.Want) > 0 {
					fires[r.Alert] = true
				} else {
					quiet[r.Alert] = true
				}
			}
		}
	}
	for _, r := range rules(t) {
		if !fires[r.Alert] || !quiet[r.Alert] {
			t.Errorf("%s: fires in a unit test: %t, is quiet in one: %t, want both", r.Alert, fires[r.Alert], quiet[r.Alert])
		}
	}
}

var metricName = regexp.MustCompile(`\b(?:creto|process|go)_[a-z0-9_]+\b`)

// knownMetric holds the metrics of an expression against docs/reference/metrics.md, and so against what nodes give.
func knownMetric(docs map[string]documented, name string) bool {
	if _, ok := docs[name]; ok {
		return true
	}
	for _, suffix := range []string{"_bucket", "_sum", "_count"} {
		if base, ok := strings.CutSuffix(name, suffix); ok && docs[base].typ == "histogram" {
			return true
		}
	}
	return false
}

var drilled = regexp.MustCompile("`([a-z0-9/]+): (Test[A-Za-z0-9]+)`")

// Every alert has a severity, metrics that exist, and a page that names it; every page
// of an alert has its alert, and the index lists them all.
func TestRunbooks(t *testing.T) {
	lane.Reads(t, "docs")
	docs := nodeAndGatewayMetrics(t)
	index := read(t, "docs/runbooks/README.md")
	pages := make(map[string]bool)
	for _, r := range rules(t) {
		if s := r.Labels["severity"]; s != "critical" && s != "warning" {
			t.Errorf("%s: got severity %q, want critical or warning", r.Alert, s)
		}
		for _, name := range metricName.FindAllString(r.Expr, -1) {
			if !knownMetric(docs, name) {
				t.Errorf("%s looks at %s, which docs/reference/metrics.md does not list", r.Alert, name)
			}
		}
		page := r.Annotations["runbook_url"]
		pages[filepath.Base(page)] = true
		if !strings.HasPrefix(page, "docs/runbooks/") {
			t.Errorf("%s: got runbook %q, want a page of docs/runbooks", r.Alert, page)
			continue
		}
		text := read(t, page)
		if !strings.Contains(text, "`"+r.Alert+"`") {
			t.Errorf("%s does not name %s", page, r.Alert)
		}
		_, row, _ := strings.Cut(index, "\n| `"+r.Alert+"` | "+r.Labels["severity"]+" | [")
		row, _, _ = strings.Cut(row, "\n")
		if !strings.HasSuffix(row, "]("+filepath.Base(page)+") |") {
			t.Errorf("docs/runbooks/README.md does not list %s with its severity and %s", r.Alert, filepath.Base(page))
		}
		for _, name := range metricName.FindAllString(text, -1) {
			if !knownMetric(docs, name) {
				t.Errorf("%s names %s, which docs/reference/metrics.md does not list", page, name)
			}
		}
	}
	entries, err := os.ReadDir(filepath.Join(root, "docs/runbooks"))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		n := e.Name()
		if !pages[n] && strings.Contains(read(t, "docs/runbooks/"+n), "\nAlert: ") {
			t.Errorf("docs/runbooks/%s is the page of no alert", n)
		}
		if pages[n] || n == "README.md" {
			continue
		}
		if !strings.Contains(index, "("+n+")") {
			t.Errorf("docs/runbooks/%s is not in the index", n)
		}
	}
}

// The tests that pages name exist.
func TestPagesNameTestsThatExist(t *testing.T) {
	for _, page := range []string{"docs/operations/outage.md", "docs/threat-model.md"} {
		shown := drilled.FindAllStringSubmatch(read(t, page), -1)
		if len(shown) == 0 {
			t.Errorf("%s names no test", page)
		}
		for _, d := range shown {
			if !hasTest(t, d[1], d[2]) {
				t.Errorf("%s: %s has no %s", page, d[1], d[2])
			}
		}
	}
}

// The threat model says of everybody who could attack what they can and cannot do, by what it shows, and what holds it.
func TestThreatModelIsComplete(t *testing.T) {
	text := read(t, "docs/threat-model.md")
	for _, who := range []string{
		"Operator", "Malicious leader", "Stolen node keys", "Stolen log key", "Witness",
		"Malicious agent or stolen agent key", "Approver", "Network attacker", "Auditor",
	} {
		_, section, ok := strings.Cut(text, "\n### "+who+"\n")
		if !ok {
			t.Errorf("there is no section %q", who)
			continue
		}
		section, _, _ = strings.Cut(section, "\n##")
		for _, want := range []string{"\n- **Can** ", "\n- **Cannot** ", "\n- **Detection:** ", "\n- **Tests:** `"} {
			if strings.Count(section, want) != 1 {
				t.Errorf("%s: got %d of %q, want 1", who, strings.Count(section, want), strings.TrimSpace(want))
			}
		}
	}
}

// hasTest reports whether a folder's test files declare a test.
func hasTest(t *testing.T, dir, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(dir), "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(b), "\nfunc "+name+"(t *testing.T)") {
			return true
		}
	}
	return false
}

// systemd accepts the unit, and it restarts nothing that a restart does not mend.
func TestUnit(t *testing.T) {
	lane.System(t)
	unit := read(t, "deploy/systemd/creto.service")
	for _, want := range []string{
		"ExecStart=/usr/local/bin/creto server --dir /var/lib/creto", "RestartPreventExitStatus=1 72 73", "Restart=on-failure", "User=creto", "StateDirectoryMode=0700",
	} {
		if !strings.Contains(unit, want) {
			t.Errorf("the unit lacks %s", want)
		}
	}
	analyze := tool(t, "systemd-analyze", "systemd")
	// The program is not installed here; something executable stands for it.
	path := filepath.Join(t.TempDir(), "creto.service")
	if err := os.WriteFile(path, []byte(strings.Replace(unit, "/usr/local/bin/creto", "/bin/true", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := run(t, ".", analyze, "verify", "--man=no", path); strings.Contains(out, "creto.service:") {
		t.Errorf("systemd-analyze has something to say:\n%s", out)
	}
}
