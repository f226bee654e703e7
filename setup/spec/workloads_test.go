package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestListsOfClaimValues(t *testing.T) {
	const start = "url: https://creto.example.com\nhosts: [10.0.0.1]\nadmins: [ada]\nsign_in: {issuer: 'https://id.example.com', client_id: x}\n" +
		"teams: [{name: t, group: &g g, budget: 1USD/day, workloads: [{name: w, owner: ada, claims: {repository_id: 017, event_name: "
	const invalid = "write a value, or a list of values"
	for value, want := range map[string]string{
		// creto.state has this text, so that of single values must not change.
		"push":                            `[{"event_name" "push"} {"repository_id" "017"}]`,
		"[push]":                          `[{"event_name" "push"} {"repository_id" "017"}]`,
		"*g":                              `[{"event_name" "g"} {"repository_id" "017"}]`,
		"[issues, issue_comment, issues]": `[{"event_name" "issue_comment"} {"event_name" "issues"} {"repository_id" "017"}]`,
		"[issues, pull_request_target]":   `{"event_name" "pull_request_target"}`,
		`[push, "${EVENT}"]`:              "is not expanded",
		"[]":                              invalid,
		"null":                            invalid,
		"[push, null]":                    invalid,
		"[push, [issues]]":                invalid,
		"{push: issues}":                  invalid,
	} {
		f, err := Load(writeTestFile(t.TempDir(), "creto.yaml", start+value+"}}]}]"))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%q %s", f.Teams[0].Workloads[0].Selector(f.URL), f.Warnings)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
