package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/internal/coalesce"
)

const (
	// usageBatchBytes keeps a batch within one envelope; see batchLength.
	usageBatchBytes = nhi.MaxBatchBytes
	// usageOverhead is added to the size of each event. It covers the encryption of two addenda and
	// limits a batch to 256 events.
	usageOverhead = 512
	// usageBatchWait limits the wait for the previous batch, which may have gone to a lost leader.
	usageBatchWait = 50 * time.Millisecond
	// usageBatchGather is about the time of one commit.
	usageBatchGather = 3 * time.Millisecond
)

// usageBatchKey identifies the events that can share a signature.
type usageBatchKey struct {
	tenant    nhi.ID
	token     nhi.Digest // the edge charges an envelope's refusals to one token
	addenda   bool       // only events with addenda need the key-encryption key
	noReceipt bool       // a batch is submitted with the metadata of its first caller
}

// unsignedEvent is an encoded event that the node has yet to sign.
type unsignedEvent struct {
	payload []byte
	addenda []nhi.Addendum
}

type usageBatches = coalesce.Group[usageBatchKey, unsignedEvent, *cretov1.SubmitResponse]

func (s *Server) newUsageBatches() *usageBatches {
	return &usageBatches{Run: signer{s}.commitBatch, MaxSize: usageBatchBytes, MaxWait: usageBatchWait, Gather: usageBatchGather}
}

// commitUsage implements usageapi.Service.Commit.
func (g signer) commitUsage(ctx context.Context, tenant nhi.ID, token *registry.Token, payloads [][]byte, addenda [][]nhi.Addendum) (resp *cretov1.SubmitResponse, err error) {
	if len(payloads) == 1 {
		resp, err = g.commitOne(ctx, tenant, token.ID, unsignedEvent{payloads[0], addenda[0]})
	} else {
		resp, err = g.commit(ctx, tenant, payloads, addenda)
	}
	g.explainRefusals(ctx, tenant, token, resp.GetResults())
	return resp, err
}

// commitOne commits the only event of a request. Concurrent requests with the same token share one
// signature. If another event may have made this one fail, it is submitted again alone.
func (g signer) commitOne(ctx context.Context, tenant nhi.ID, token nhi.Digest, e unsignedEvent) (*cretov1.SubmitResponse, error) {
	size := len(e.payload) + usageOverhead
	for _, a := range e.addenda {
		size += len(a.Data)
	}
	resp, shared, err := g.s.usageBatches.Do(ctx, usageBatchKey{tenant, token, len(e.addenda) > 0, declinesReceipts(ctx)}, e, size)
	if shared && mayBlameOthers(resp, err) {
		return g.commit(ctx, tenant, [][]byte{e.payload}, [][]nhi.Addendum{e.addenda})
	}
	return resp, err
}

// mayBlameOthers reports whether a failure can be caused by another event of the same envelope.
// Such failures write nothing to the log.
func mayBlameOthers(resp *cretov1.SubmitResponse, err error) bool {
	if err == nil {
		return resp.GetResults()[0].GetState() == cretov1.Result_STATE_INVALID
	}
	if code := status.Code(err); code == codes.InvalidArgument || code == codes.ResourceExhausted {
		return true // from the leader, whose error type is lost
	}
	return errors.As(err, new(*edge.RefusalsError)) || errors.As(err, new(*edge.InvalidError)) || errors.As(err, new(*nhi.InvalidError))
}

// commitBatch commits events under one signature and returns a separate response for each.
func (g signer) commitBatch(ctx context.Context, key usageBatchKey, events []unsignedEvent) ([]*cretov1.SubmitResponse, error) {
	payloads, addenda := make([][]byte, len(events)), make([][]nhi.Addendum, len(events))
	for i, e := range events {
		payloads[i], addenda[i] = e.payload, e.addenda
	}
	all, err := g.commit(ctx, key.tenant, payloads, addenda)
	if err != nil {
		return nil, err
	}
	out := make([]*cretov1.SubmitResponse, len(events))
	for i, r := range all.GetResults() {
		out[i] = &cretov1.SubmitResponse{Results: []*cretov1.Result{r}, Height: all.GetHeight()}
		if n := r.GetReceiptSignature(); n > 0 {
			out[i].ReceiptSignatures, r.ReceiptSignature = all.GetReceiptSignatures()[n-1:n:n], 1
		}
	}
	return out, nil
}
