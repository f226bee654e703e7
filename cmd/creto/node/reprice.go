package node

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/internal/billing/repricing"
	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	repriceEvery = 2 * time.Second
	repriceRetry = 30 * time.Second
)

// repriceBudgets has the leader adjust budgets to prices that were approved after their calls.
func (s *Server) repriceBudgets(ctx context.Context) error {
	budgets := repricing.Budgets{Meter: s.domains.Meter}
	for wait := repriceEvery; ctxtime.Sleep(ctx, wait) == nil; {
		wait = repriceEvery
		for slot := uint32(0); s.raft.Leading(); {
			t, events, err := s.planRepricing(ctx, &budgets, slot)
			if err == nil && t != nil {
				err = s.commitRepricing(ctx, *t, events)
			}
			if err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
				s.log.WarnContext(ctx, "some budgets are not adjusted to a later price yet; retrying", "err", err)
				wait = repriceRetry
			}
			if t == nil || ctx.Err() != nil {
				break
			}
			slot = t.Slot
		}
	}
	return ctx.Err()
}

// planRepricing returns the tenant after a slot, or nil, and the events that it needs.
func (s *Server) planRepricing(ctx context.Context, budgets *repricing.Budgets, after uint32) (*ledger.Tenant, []kind.RepriceBody, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return nil, nil, err
	}
	defer snap.Close()
	tenants, err := snap.Tenants(after, 1)
	if len(tenants) == 0 {
		return nil, nil, err
	}
	events, err := budgets.Plan(ctx, snap, tenants[0])
	return &tenants[0], events, err
}

func (s *Server) commitRepricing(ctx context.Context, t ledger.Tenant, events []kind.RepriceBody) error {
	for i, body := range events {
		proposal, cancel := context.WithTimeout(ctx, proposeWait)
		r, err := s.actInWithResult(proposal, t.ID, kind.CallReprice, body)
		cancel()
		if err != nil {
			return err
		}
		if len(r.Detail) > 0 {
			s.log.WarnContext(ctx, "a corrected price has taken budgets above their limits; `creto budget list` shows them", "tenant", t.ID, "index", r.Index)
		}
		if i+1 < len(events) {
			events[i+1].Previous = r.Index
		}
	}
	return nil
}
