package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

const (
	retainEvery = 5 * time.Second // between two looks of the leader at what is due
	retainWarn  = time.Minute     // between two warnings about the same
)

// retention is what the leader proposes over days: leaves that are past their time, erasures that go through the log, record keys
// that are not under the current key-encryption key yet. Each command is one bounded step; between two of them events have their
// turn, because steps are proposed one at a time.
func (s *Server) retention(ctx context.Context) error {
	warned, rounds := time.Time{}, make(billingHolds)
	for {
		worked := false
		if s.raft.Leading() {
			var err error
			if worked, err = s.retain(ctx, rounds); err != nil && ctx.Err() == nil {
				// Leadership moved, or a key cannot be reached: the next round, here or elsewhere, does it.
				if now := time.Now(); now.Sub(warned) > retainWarn {
					warned = now
					s.log.WarnContext(ctx, "retention, erasure or key rotation waits", "err", err)
				}
				worked = false
				clear(rounds)
			}
		} else {
			clear(rounds)
		}
		if worked {
			continue
		}
		wait := time.NewTimer(retainEvery)
		select {
		case <-ctx.Done():
			wait.Stop()
			return ctx.Err()
		case <-wait.C:
		}
	}
}

// retain proposes at most one step for each tenant and one of the rotation; worked says that there may be more.
func (s *Server) retain(ctx context.Context, rounds billingHolds) (worked bool, err error) {
	steps, err := s.retentionSteps()
	if err != nil {
		return false, err
	}
	rounds.dropFinished(steps)
	for _, step := range steps {
		c := step.Command
		if step.days > 0 {
			ready, err := rounds.limit(ctx, s.invoices, step, s.now())
			if err != nil && ctx.Err() == nil { // other tenants go on
				s.log.WarnContext(ctx, "pruning waits: cannot tell which usage invoices need", "tenant", c.Tenant, "err", err)
			}
			if !ready {
				continue
			}
		}
		c.Time = s.now()
		pctx, cancel := context.WithTimeout(ctx, proposeWait)
		r, err := s.propose(pctx, c)
		cancel()
		if err != nil {
			return false, err
		}
		switch r := r.(type) {
		case ledger.PruneResult:
			if worked = worked || r.More; r.Uncertain || r.Held != nil {
				rounds.end(c, c.Time+int64(holdRetry))
			} else if !r.More {
				rounds.end(c, c.Time+int64(holdEvery))
			}
		case ledger.EraseResult:
			worked = worked || r.Held == nil && !r.Done
		case ledger.RewrapResult:
			worked = worked || !r.Done
		}
	}
	return worked, nil
}

// retentionStep is a command, with the retention period if it prunes leaves.
type retentionStep struct {
	*ledger.Command
	days uint64
}

// retentionSteps returns what is due now. The state is not held while it is proposed.
func (s *Server) retentionSteps() (steps []retentionStep, err error) {
	snap, err := s.ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	var rotation error
	c, err := snap.RewrapStep(s.keys.Ring)
	if err != nil {
		rotation = err // a key that cannot be reached holds up nothing else
	} else if c != nil {
		steps = append(steps, retentionStep{Command: c})
	}
	for after := uint32(0); ; {
		tenants, err := snap.Tenants(after, 256)
		if err != nil || len(tenants) == 0 {
			return steps, errors.Join(rotationOnly(rotation, len(steps)), err)
		}
		for _, t := range tenants {
			after = t.Slot
			pausedFrom, err := reviewSince(snap, t)
			if err != nil {
				return nil, err
			}
			jobs, err := snap.EraseDue(t)
			if err != nil {
				return nil, err
			}
			for _, job := range jobs {
				if pausedFrom == 0 || isFromOldCluster(snap, t, job, pausedFrom) {
					steps = append(steps, retentionStep{Command: &ledger.Command{Type: ledger.CommandErase, Tenant: t.ID, Job: job}})
				}
			}
			if pausedFrom != 0 { // a restore can have lost a legal hold or an invoice
				continue
			}
			classes, err := snap.PruneDue(t, s.now())
			if err != nil {
				return nil, err
			}
			for _, class := range classes {
				step := retentionStep{Command: &ledger.Command{Type: ledger.CommandPrune, Tenant: t.ID, Class: class}}
				if class != ledger.RetainArguments {
					periods, err := snap.Retention(t)
					if err != nil {
						return nil, err
					}
					step.days = periods[slices.IndexFunc(periods, func(p ledger.Pruning) bool { return p.Class == class })].Days
				}
				steps = append(steps, step)
			}
		}
	}
}

// isFromOldCluster reports whether an erasure was accepted before a restore. It does not wait for the
// review, because the old cluster would have finished it.
func isFromOldCluster(snap *ledger.Snapshot, t ledger.Tenant, job, restore uint64) bool {
	if job < restore {
		return true
	}
	e, err := snap.Events(t.Slot)(job)
	if err != nil {
		return false
	}
	_, isRepeated := nhi.LostUsageIndex(e.Leaf.Token)
	return isRepeated
}

// reviewSince returns the index of the restore that waits for a tenant's review, or 0.
func reviewSince(snap *ledger.Snapshot, t ledger.Tenant) (index uint64, _ error) {
	v, err := snap.View(t)
	if err != nil {
		return 0, err
	}
	err = ledger.Guard(func() error {
		review, _ := ledger.PendingReview(v)
		index = review.Since
		return nil
	})
	return index, err
}

// rotationOnly keeps an error of the rotation back while there is something else to do.
func rotationOnly(err error, others int) error {
	if others > 0 {
		return nil
	}
	return err
}
