package repricing

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	checkEvery = 2 * time.Second
	retryAfter = 30 * time.Second
)

// Leader adjusts the budgets of all tenants while its node leads.
type Leader struct {
	Budgets Budgets
	Log     *ledger.Log
	Leading func() bool
	// Commit signs and commits an inference.reprice. A refusal is an error.
	Commit func(ctx context.Context, tenant nhi.ID, body kind.RepriceBody) (*ledger.EventResult, error)
	Logger *slog.Logger
}

// Run returns when ctx ends.
func (l *Leader) Run(ctx context.Context) error {
	for wait := checkEvery; ctxtime.Sleep(ctx, wait) == nil; {
		wait = checkEvery
		for slot := uint32(0); l.Leading() && ctx.Err() == nil; {
			t, events, err := l.planNext(ctx, slot)
			if err == nil && t != nil {
				err = l.commit(ctx, t.ID, events)
			}
			if err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
				l.Logger.WarnContext(ctx, "some budgets are not adjusted to a later price yet; retrying", "err", err)
				wait = retryAfter
			}
			if t == nil {
				break
			}
			slot = t.Slot
		}
	}
	return ctx.Err()
}

// planNext returns the tenant after a slot, or nil, and the events that it needs.
func (l *Leader) planNext(ctx context.Context, after uint32) (*ledger.Tenant, []kind.RepriceBody, error) {
	snap, err := l.Log.Read()
	if err != nil {
		return nil, nil, err
	}
	defer snap.Close()
	tenants, err := snap.Tenants(after, 1)
	if len(tenants) == 0 {
		return nil, nil, err
	}
	events, err := l.Budgets.Plan(ctx, snap, tenants[0])
	return &tenants[0], events, err
}

func (l *Leader) commit(ctx context.Context, tenant nhi.ID, events []kind.RepriceBody) error {
	for i, body := range events {
		r, err := l.Commit(ctx, tenant, body)
		if err != nil {
			return err
		}
		if len(r.Detail) > 0 {
			l.Logger.WarnContext(ctx, "a corrected price has taken budgets above their limits; see the console's Budgets page", "tenant", tenant, "index", r.Index)
		}
		if i+1 < len(events) {
			events[i+1].Previous = r.Index
		}
	}
	return nil
}
