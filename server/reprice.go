package server

import (
	"context"

	"github.com/creto-systems/creto/gateway/repricing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// repriceBudgets has the leader adjust budgets to prices that were approved after their calls.
func (s *Server) repriceBudgets(ctx context.Context) error {
	leader := repricing.Leader{
		Budgets: repricing.Budgets{Meter: s.domains.Meter}, Log: s.ledger, Leading: s.raft.Leading, Logger: s.log,
		Commit: func(ctx context.Context, tenant nhi.ID, body kind.RepriceBody) (*ledger.EventResult, error) {
			ctx, cancel := context.WithTimeout(ctx, proposeWait)
			defer cancel()
			r, err := s.actInWithResult(ctx, tenant, kind.CallReprice, body)
			if err != nil {
				return nil, err
			}
			return &r.EventResult, nil
		},
	}
	return leader.Run(ctx)
}
