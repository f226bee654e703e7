package replay

import (
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestUnusedAndRefusedSparesAreNotCalls(t *testing.T) {
	l := newTestLog()
	spare := func(code verify.OutcomeCode) uint64 {
		b := meterkind.CallReserveBody{Deployment: "main", Model: "large", DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", Timeout: 1e9, Spare: 1}
		return l.event(meterkind.CallReserve, b, func(leaf *verify.Leaf) {
			leaf.Outcome.Code, leaf.Assurance, leaf.Token = code, verify.AssuranceGateway, nhi.Digest{1}
		})
	}
	spare(verify.OutcomeDenied)
	spare(verify.OutcomeLimit)
	l.event(meterkind.CallSettle, meterkind.CallSettleBody{Call: spare(verify.OutcomeAccepted), Unused: true}, nil)
	l.event(meterkind.CallSettle, meterkind.CallSettleBody{Call: spare(verify.OutcomeAccepted), Sent: 1}, nil)
	idle, running := spare(verify.OutcomeAccepted), spare(verify.OutcomeAccepted)
	progress := meterkind.CallProgressBody{Calls: []meterkind.RunningCall{{Call: idle}, {Call: running, RequestID: "req_1"}}}
	l.event(meterkind.CallProgress, progress, nil)
	l.event(meterkind.CallProgress, progress, nil)

	r := l.replay(t, false, Options{Draft: &kind.PublishBody{Hard: permit + `@id("x") forbid (principal, action == Action::"inference.reserve", resource);`}})
	if want(t, r, 2, Counts{"allow to deny": 2}, nil); r.Skipped != 0 {
		t.Errorf("got %d skipped calls, want none", r.Skipped)
	}
}
