package lost

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

const (
	checkEvery = time.Second
	retryAfter = 5 * time.Second
)

// Leader commits the queued usage of all tenants while its node leads.
type Leader struct {
	Log     *ledger.Log
	Leading func() bool
	// Submit signs and commits at least the first of a tenant's payloads.
	Submit func(ctx context.Context, tenant nhi.ID, payloads [][]byte) error
	Logger *slog.Logger
}

// Run returns when ctx ends.
func (l *Leader) Run(ctx context.Context) error {
	for wait := checkEvery; ctxtime.Sleep(ctx, wait) == nil; {
		wait = checkEvery
		if err := l.Drain(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
			l.Logger.WarnContext(ctx, "some lost usage is not recorded again yet; retrying", "err", err)
			wait = retryAfter
		}
	}
	return ctx.Err()
}

// Drain commits what is queued. A tenant that fails does not hold up the others.
func (l *Leader) Drain(ctx context.Context) (failed error) {
	for done := uint32(ledger.SystemSlot); l.Leading() && ctx.Err() == nil; {
		t, payloads, err := l.next(done)
		if len(payloads) == 0 {
			return errors.Join(failed, err)
		}
		done = t.Slot - 1
		if err := l.Submit(ctx, t.ID, payloads); err != nil {
			failed, done = errors.Join(failed, err), t.Slot
		}
	}
	return failed
}

// next returns the first tenant after a slot that has queued usage, and its first events.
func (l *Leader) next(after uint32) (t ledger.Tenant, payloads [][]byte, err error) {
	snap, err := l.Log.Read()
	if err != nil {
		return t, nil, err
	}
	defer snap.Close()
	err = ledger.Guard(func() error {
		system, err := snap.View(ledger.Tenant{Slot: ledger.SystemSlot, Zone: "UTC"})
		if err != nil {
			return err
		}
		if _, restored := ledger.LastRestore(system); !restored {
			return nil
		}
		for len(payloads) == 0 {
			tenants, err := snap.Tenants(after, 1)
			if len(tenants) == 0 {
				return err
			}
			t, after = tenants[0], tenants[0].Slot
			v, err := snap.View(t)
			if err != nil {
				return err
			}
			payloads = ledger.QueuedLostUsage(v, maxBatchEvents)
		}
		return nil
	})
	return t, payloads, err
}
