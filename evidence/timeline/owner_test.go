package timeline

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestOwnersConfirmationIsNoApproval(t *testing.T) {
	l := newLog(t)
	always := l.add(ada, oversight.Standing, verify.OutcomeAccepted, oversight.StandingBody{Agent: ada, Operation: "tool.Bash", Always: true, Command: "make"}, nil)
	vote := func(index uint64) []*cretov1.Vote {
		return []*cretov1.Vote{{Approver: ada[:], Decision: "approve", Index: index, Counted: true}}
	}
	for _, a := range []*cretov1.Approval{{State: "unknown", Prompted: true}, {State: "approved", Votes: vote(99)}, {State: "executed", Votes: vote(always)}} {
		index := l.add(bot, oversight.Request, verify.OutcomeAccepted, request("tool.Bash", `{"command":"make"}`), oversight.Opened{Request: uint64(len(l.views))})
		a.Owner, l.approvals[index] = ada[:], a
	}
	var got []string
	for _, r := range readPage(t, l, Query{}).Rows {
		got = append(got, r.Text.String()+" | "+r.Note())
	}
	want := []string{
		"Allowed make in tool.Bash always, for the agents of ada | ",
		`Asked its owner to let it run the command "make" | Request 2; Left to its owner's prompt, by the client's report`,
		`Asked its owner to let it run the command "make" | Request 3; Confirmed by its owner, ada`,
		`Ran the command "make" | Request 4; Always allowed by its owner, ada`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
