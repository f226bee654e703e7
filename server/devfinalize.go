package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// finalize raises the directory of an earlier release to the lowest level that is served, and returns
// once every node has applied that.
func (d *Dev) finalize(ctx context.Context) error {
	for _, s := range d.Servers() {
		for target := min(level.MinServed, s.opt.Level); ; {
			active, err := s.levelGate.active()
			if err != nil && !errors.Is(err, ledger.ErrNoLedger) { // a new node is ready before its genesis is applied
				return err
			}
			if active >= target {
				break
			}
			err = d.raiseLevel(ctx, target)
			if err != nil && classify(err).Kind != KindUnavailable {
				return fmt.Errorf("finalize feature level %d: %w", target, err)
			}
			if err := ctxtime.Sleep(ctx, edge.RetryAfter); err != nil {
				return err
			}
		}
	}
	return nil
}

// raiseLevel has the leader raise the level to target. It does nothing while there is no leader.
func (d *Dev) raiseLevel(ctx context.Context, target uint32) error {
	i := d.Leader()
	if i < 0 {
		return nil
	}
	leader := d.Servers()[i]
	active, err := leader.levelGate.active()
	for err == nil && active < target {
		var order []byte
		if order, err = d.finalizeOrder(active + 1); err != nil {
			return err
		}
		var r ledger.ActivateResult
		if r, err = leader.activate(ctx, active+1, order); err == nil && r.Active == active {
			return fmt.Errorf("the admin's order was refused: %s, %s", r.Event.State, r.Event.Outcome)
		}
		active = r.Active
	}
	return err
}

func (d *Dev) finalizeOrder(next uint32) ([]byte, error) {
	body, err := (&ledger.FinalizeBody{Level: next}).Encode()
	if err != nil {
		return nil, err
	}
	e, err := newEvent(rand.Reader, d.LedgerID, nhi.ID{}, ledger.KindFinalize, d.Admin, d.Clock.Now().UnixNano(), body)
	if err != nil {
		return nil, err
	}
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	env, err := nhi.SignEvent(d.AdminKey, payload)
	if err != nil {
		return nil, err
	}
	return env.Encode()
}
