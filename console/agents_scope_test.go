package console

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/console/report"
)

func TestGroupActions(t *testing.T) {
	got := groupActions([]string{"approval.cancel", "approval.report", "inference.*", "message.ack", "message.prekeys", "refund", "tool.Bash"})
	want := []report.Fact{
		{Label: "Models", Value: "Call models."}, {Label: "Approvals", Value: "Follow up on its requests."},
		{Label: "Messages", Value: "Receive messages."}, {Label: "Operations", Value: "refund, tool.Bash"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
