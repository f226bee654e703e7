package server

import (
	"context"
	"crypto/rand"

	"github.com/creto-systems/creto/admin/changeapi"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
)

// commitChanges has the leader commit the events of large change requests.
func (s *Server) commitChanges(ctx context.Context) error {
	leader := changeapi.Leader{Approvals: s.newApprovalService(), Log: s.ledger, Leading: s.raft.Leading, Submit: (&gatewayService{s: s}).submitBatch, Logger: s.log}
	return leader.Run(ctx)
}

// submitBatch is submitEvent for the first events of a tenant that fit into one envelope.
func (g *gatewayService) submitBatch(ctx context.Context, events []*nhi.Event, addenda [][]nhi.Addendum) ([]edge.Result, error) {
	payloads := make([][]byte, len(events))
	for i, e := range events {
		e.ClientTime = g.s.now()
		rand.Read(e.Nonce[:]) // never fails
		payload, err := e.Encode()
		if err != nil {
			return nil, err
		}
		payloads[i] = payload
	}
	n := batchLength(payloads, addenda)
	signed, err := g.sign(events[0].Tenant, payloads[:n], addenda[:n])
	if err != nil {
		return nil, err
	}
	signed[0].NoReceipt = true
	return g.submitSigned(ctx, events[0], signed)
}
