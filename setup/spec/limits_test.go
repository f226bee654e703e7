package spec

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadRefusesOversizedInput(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	if err := os.Truncate(write("huge", ""), 2*MaxListSize); err != nil {
		t.Fatal(err)
	}
	teams := func(n int) string {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, "\n- {name: t%d, group: g%d, budget: 1USD/day}", i, i)
		}
		return "teams:" + text.String()
	}
	for text, want := range map[string]string{
		"prices: huge":                           "huge is larger than 33554432 bytes",
		"providers: [{name: p, key_file: huge}]": "huge is larger than 1048576 bytes",
		`teams: [{name: "a\e[2J"}]`:              `teams[0].name is "a\x1b[2J": remove the control character`,
		`teams: [{name: a, group: "a\nb"}]`:      `teams[0].group is "a\nb": remove the control character`,
		`teams: [{name: a, managers: ["\e"]}]`:   `teams[0].managers[0] is "\x1b": remove the control character`,
		`admins: ["\e"]`:                         `admins[0] is "\x1b": remove the control character`,
		teams(3000):                              "teams: list at most 200 teams, not 3000",
	} {
		if _, err := Load(write("creto.yaml", text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: got %.900v, want %q", text, err, want)
		}
	}
	if _, err := Load(write("creto.yaml", teams(200))); strings.Contains(err.Error(), "teams") {
		t.Errorf("got %v, want no error about 200 teams", err)
	}
}

func TestLoadReportsLongInputBriefly(t *testing.T) {
	const start = "url: https://creto.example.com\nhosts: [10.0.0.1]\nadmins: [ada]\n"
	repeat := func(format string) string {
		var text strings.Builder
		for i := range 20_000 {
			fmt.Fprintf(&text, format+", ", i)
		}
		return text.String()
	}
	workload := func(keys string) string {
		return start + "teams: [{name: t, group: g, workloads: [{name: w, owner: ada, subject: s, " + keys + "}]}]"
	}
	for text, want := range map[string]string{
		workload("starters: {" + repeat("u%d: ada") + "}"):              "line 4: the mapping has 20000 keys; write at most 5000",
		workload("quotas: {" + repeat("m%d: 1/day") + "}"):              "line 4: the mapping has 20000 keys; write at most 5000",
		workload("scope: [" + repeat("A %d") + "]"):                     "teams[0].workloads[0].scope: invalid scope",
		workload("scope: [admin." + strings.Repeat("a", 100_000) + "]"): "covers an administrative action",
	} {
		_, err := Load(writeTestFile(t.TempDir(), "creto.yaml", text))
		got := fmt.Sprint(err)
		if !strings.Contains(got, want) {
			t.Errorf("got %.900s, want %q", got, want)
		}
		if len(got) > 10_000 {
			t.Errorf("got an error of %d bytes: %.900s", len(got), got)
		}
	}

	unpriced := start + "teams:\n"
	for i := range 150 {
		unpriced += fmt.Sprintf("- {name: t%d, group: g%[1]d, budget: 5USD/day}\n", i)
	}
	f, err := Load(writeTestFile(t.TempDir(), "creto.yaml", unpriced))
	if err != nil {
		t.Fatal(err)
	}
	if last := f.Warnings[len(f.Warnings)-1]; !strings.HasSuffix(last, "further warnings: 200") {
		t.Errorf("got %d warnings that end with %q, want a count of the rest", len(f.Warnings), last)
	}
}
