package server

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Whoever looks at the outcome alone never takes an event for accepted that has no leaf, through a follower neither.
func TestOnlyLeavesAreAccepted(t *testing.T) {
	for state := range states {
		leaf := state == ledger.Sequenced || state == ledger.Duplicate
		resp := answer([]edge.Result{{EventResult: ledger.EventResult{State: state}}})
		for _, hop := range []string{"the leader", "a follower"} {
			r := resp.GetResults()[0]
			if code := verify.OutcomeCode(r.GetOutcomeCode()); code.Accepted() != leaf || code.String() != r.GetOutcome() {
				t.Errorf("%s, by %s: got outcome %d, %q", r.GetState(), hop, code, r.GetOutcome())
			}
			resp = answer(fromAnswer(resp))
		}
	}
}

func TestForwardedResultsKeepUnpricedMeters(t *testing.T) {
	payload, err := (&nhi.Event{
		V: 1, Nonce: [16]byte{1},
		LedgerID: nhi.Digest{1}, Tenant: nhi.ID{1}, Agent: nhi.ID{2}, ID: [16]byte{1}, Kind: meterkind.MessageSend, Body: []byte{0xa0},
	}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	detail := canon.MustMarshal(meterkind.UsageDetail{Unpriced: []string{"messages"}})
	forwarded := fromAnswer(&cretov1.SubmitResponse{Results: []*cretov1.Result{{State: cretov1.Result_STATE_SEQUENCED, Detail: detail}}})
	restoreKinds(forwarded, []edge.Submission{{Envelope: &nhi.Envelope{Payloads: [][]byte{payload}}}})
	if got := results(forwarded)[0].GetUnpricedMeters(); len(got) != 1 {
		t.Errorf("got unpriced meters %q, want messages", got)
	}
}
