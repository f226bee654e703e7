package display

import (
	"strings"
	"testing"
)

func TestRunActionsAreNotJSON(t *testing.T) {
	for _, c := range []struct{ operation, parameters, want, warning string }{
		{"run.command", `{"sandbox":9,"argv":["make","-C","a b"]}`, `start "make -C 'a b'"`, ""},
		{"run.result", `{"sandbox":9,"branch":"b","undelivered":["x"]}`, `record the run's result (branch: "b")`, ""},
		{"git.pull_request", `{"repository":"r","number":7,"comment":true}`, `comment on pull request 7 of "r"`, ""},
		{"git.pull_request", `{"repository":"r","number":7,"merge":{"approvals":2}}`, `update pull request 7 of "r"`, ""},
		{"git.pull_request", `{"repository":"r","number":7,"merge":{"approvals":1}}`, `update pull request 7 of "r"`, "only one approval"},
	} {
		s := Summarize(Request{Operation: c.operation, Parameters: []byte(c.parameters), InRun: true})
		if s.Action != c.want {
			t.Errorf("got %s, want %s", s.Action, c.want)
		}
		warnings := strings.Join(s.Warnings, " ")
		if !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: got the warnings %q, want %q", c.parameters, warnings, c.warning)
		}
	}
}
