package server

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
)

const (
	firstRollupsAfter = time.Minute // leaves a restarted node time to catch up
	rollupsEvery      = 10 * time.Minute
)

// prepareRollups keeps the rollups of the default cost reports current, with at most about a
// quarter of one core.
func (s *Server) prepareRollups(ctx context.Context) error {
	var resumed time.Time
	pause := func(d time.Duration) error {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
		resumed = time.Now()
		return ctx.Err()
	}
	p := cost.Preparer{Log: s.ledger, Options: s.domains.CostOptions(), Progress: func(uint64, uint64) error {
		return pause(min(3*time.Since(resumed), time.Second))
	}}
	for wait := firstRollupsAfter; pause(wait) == nil; wait = rollupsEvery {
		start := time.Now()
		switch err := p.Prepare(ctx); {
		case ctx.Err() != nil || errors.Is(err, ledger.ErrNoLedger):
		case err != nil:
			s.log.InfoContext(ctx, "some cost rollups are not built; their reports will show the error", "err", err)
		case wait == firstRollupsAfter:
			s.log.InfoContext(ctx, "cost rollups are built", "took", time.Since(start).Round(time.Millisecond))
		}
	}
	return ctx.Err()
}

func (s *Server) sweepRollups() error {
	snap, err := s.ledger.Read()
	if err != nil {
		return err
	}
	return errors.Join(s.domains.Rollups.Sweep(snap), snap.Close())
}
