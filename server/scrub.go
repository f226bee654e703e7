package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
)

// firstScrub is how long after its start a node first reads its state.
const firstScrub = time.Minute

// scrub reads the whole state now and then, so that what nobody asks for does not rot unnoticed.
func (s *Server) scrub(ctx context.Context) error {
	for wait := min(firstScrub, s.cfg.Disk.ScrubInterval); ; wait = s.cfg.Disk.ScrubInterval {
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-timer.C:
		}
		start := time.Now()
		r, err := s.ledger.Scrub(ctx, s.cfg.Disk.ScrubBytes)
		switch {
		case errors.Is(err, ledger.ErrCorrupt):
			s.stateDamaged(err)
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ledger.ErrNoLedger):
		case err != nil:
			s.log.WarnContext(ctx, "state was not read through", "err", err)
		default:
			s.metrics.scrubbed(r, time.Since(start))
			s.log.InfoContext(ctx, "state was read through", "index", r.Index, "bytes", r.Bytes, "leaves", r.Leaves, "tiles", r.Tiles, "heads", r.Heads)
		}
	}
}

// stateDamaged stops the node for good because its state is not what was written, and keeps it from starting with it again.
func (s *Server) stateDamaged(err error) {
	s.damage.Do(func() {
		// It may be told from within the store, which must not wait for itself.
		go func() {
			if l := s.opened.Load(); l != nil {
				if qerr := l.Quarantine(err); qerr != nil {
					s.log.Error("cannot keep the evidence", "err", qerr)
				}
			}
			s.onFatal(consensus.ExitStorage, fmt.Errorf("state store: %w", err))
		}()
	})
}

// stateFailed stops the node because the store of its state cannot write. It is called with the store's lock held.
func (s *Server) stateFailed(err error) {
	s.onFatal(consensus.ExitStorage, fmt.Errorf("state store: %w", err))
}
