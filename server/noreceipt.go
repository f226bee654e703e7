package server

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
)

// noReceiptHeader says that a client, or a follower that forwards events, needs no receipts.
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

func declinesReceipts(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, noReceiptHeader)) > 0
}

// receiptsAsRequested applies the caller's noReceiptHeader.
func receiptsAsRequested(ctx context.Context, commit commitFunc) commitFunc {
	if declinesReceipts(ctx) {
		return withoutReceipts(commit)
	}
	return commit
}
