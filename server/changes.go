package server

import (
	"context"

	"github.com/creto-systems/creto/admin/changeapi"
)

// commitChanges has the leader commit the events of large change requests.
func (s *Server) commitChanges(ctx context.Context) error {
	leader := changeapi.Leader{Approvals: s.newApprovalService(), Log: s.ledger, Leading: s.raft.Leading, Submit: signer{s}.submitBatch, Logger: s.log}
	return leader.Run(ctx)
}
