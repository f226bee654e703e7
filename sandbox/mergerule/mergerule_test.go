package mergerule

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	oneApproval  = `"merge":{"base":"main","approvals":1}`
	twoApprovals = `"merge":{"base":"main","approvals":2}`
)

func TestEscape(t *testing.T) {
	for name, c := range map[string]struct{ operation, arguments, want string }{
		"one approval":      {kind.ActionPullRequest, `{` + oneApproval + `}`, Alone},
		"two approvals":     {kind.ActionPullRequest, `{` + twoApprovals + `}`, ""},
		"unreadable rule":   {kind.ActionPullRequest, `{"merge":{"unknown":"403"}}`, Unknown},
		"release 0.7":       {kind.ActionPullRequest, `{}`, Unknown},
		"erased":            {kind.ActionPullRequest, ``, Unknown},
		"comment":           {kind.ActionPullRequest, `{"comment":true,` + oneApproval + `}`, ""},
		"first round":       {kind.ActionTask, `{` + oneApproval + `}`, ""},
		"review round":      {kind.ActionTask, `{"continues":"agent/1",` + oneApproval + `}`, Alone},
		"task without rule": {kind.ActionTask, `{"continues":"agent/1"}`, ""},
		"another operation": {"tool.Bash", `{` + oneApproval + `}`, ""},
	} {
		got := Escape(c.operation, []byte(c.arguments))
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLatestPrefersTheLastRecordedRule(t *testing.T) {
	var latest Latest
	want := func(text string) {
		t.Helper()
		got := latest.Warning()
		if !strings.Contains(got, text) || text == "" && got != "" {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	want("")
	latest.AddUnrecorded()
	want("did not record")
	latest.Add(9, kind.ActionPullRequest, nil)
	want("erased")
	latest.Add(5, kind.ActionPullRequest, []byte(`{`+oneApproval+`}`))
	want("only one approval")
	latest.Add(1, kind.ActionTask, []byte(`{`+twoApprovals+`}`))
	latest.Add(10, kind.ActionPullRequest, nil)
	want("only one approval")
	latest.Add(6, kind.ActionPullRequest, []byte(`{`+twoApprovals+`}`))
	want("")
}
