package spec

import (
	"strings"
	"testing"
)

func loadWithSandboxes(t *testing.T, lines string) (*File, error) {
	dir := t.TempDir()
	writeTestFile(dir, "git.token", "the-token")
	return Load(writeTestFile(dir, "creto.yaml", lines+`
url: https://creto.example.org
hosts: [10.0.0.1]
admins: [ada]
prices: https://prices.example.org/list.json
providers: [{name: p, url: "https://models.example.org/v1"}]
`))
}

func TestSandboxMistakes(t *testing.T) {
	_, err := loadWithSandboxes(t, `sandboxes:
  hosts: ["a:22", ../b]
  templates:
    a: {destinations: ["https://pypi.org"]}
    b: {image: b, memory: lots}
    c: {image: c, secrets: [none]}
  secrets: {s: {file: missing}}
  egress: {proxy: "ftp://proxy"}
teams: [{name: t, budget: 5USD/day, sandboxes: [d], workloads: [{name: w, claims: {ref: main}}]}]`)
	for _, want := range []string{
		"2: sandboxes.hosts[0]", "2: sandboxes.hosts[1]", "4: sandboxes.templates.a.image", "4: sandboxes.templates.a.destinations[0]",
		`memory "lots"`, "6: sandboxes.templates.c.secrets[0]", "7: sandboxes.secrets.s.file", "set hosts", "8: sandboxes.egress",
		"9: teams[0].sandboxes[0]", "9: teams[0].workloads[0].owner", "any repository on GitHub",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTemplateBudgetMistakes(t *testing.T) {
	for keys, want := range map[string]string{
		"budget: 5":                      "is not an amount with a currency",
		"max_budget: 0USD":               "max_budget must be above zero",
		"budget: 6USD, max_budget: 5USD": "must be at most max_budget",
	} {
		_, err := loadWithSandboxes(t, "sandboxes: {templates: {a: {image: a, "+keys+"}}}")
		if err == nil || !strings.Contains(err.Error(), "sandboxes.templates.a") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
