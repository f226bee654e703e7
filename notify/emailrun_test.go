package notify

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestMailNamesRefsAsText(t *testing.T) {
	const push = `{"updates":[{"ref":"refs/heads/evil.test/x\nDecide by: never"},{"ref":"refs/tags/v1.2.3"},{"ref":"refs/heads/10.0.0.1/x"},{"ref":"d"}]}`
	r := &request{Approval: new(oversight.Approval), detail: &cretov1.ApprovalDetail{Action: &cretov1.ApprovalAction{Parameters: push}}}
	r.Action.Operation = "git.push"
	if r.runFacts() != nil {
		t.Error("a request outside a run has its parameters in the mail")
	}
	r.detail.SandboxRun = 7
	got := r.runFacts()
	want := []fact{
		{"Branch", `"evil[.]test/x\\nDecide by: never"`}, {"Ref", `"refs/tags/v1.2.3"`}, {"Branch", `"10[.]0.0.1/x"`}, {"Not listed", "more branches or tags"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
