package node

import (
	"context"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
)

// noReceiptHeader tells the leader that a follower needs no receipts for the events that it
// forwards. An older leader ignores it and signs them.
const noReceiptHeader = "creto-no-receipt"

// commitFunc is Edge.Submit or Edge.SubmitHere.
type commitFunc func(context.Context, nhi.ID, []edge.Submission) ([]edge.Result, error)

// withoutReceipts saves the receipts' signature for a caller that would discard it.
func withoutReceipts(commit commitFunc) commitFunc {
	return func(ctx context.Context, tenant nhi.ID, subs []edge.Submission) ([]edge.Result, error) {
		for i := range subs {
			subs[i].NoReceipt = true
		}
		return commit(ctx, tenant, subs)
	}
}
