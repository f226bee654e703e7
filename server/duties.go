package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/ledger"
)

// duties is what the leader does on its own: the genesis, ticks when timers are due, and Raft configuration changes that
// the log has announced.
func (s *Server) duties(ctx context.Context) error {
	tick := time.NewTicker(dutyInterval)
	defer tick.Stop()
	for {
		if s.raft.Leading() {
			for _, duty := range []func(context.Context) error{s.begin, s.tick, s.watch, s.reconcile, s.yield, s.saySkips} {
				if err := duty(ctx); err != nil && ctx.Err() == nil {
					// Leadership moved, or a bound was reached: the next round, here or elsewhere, does it.
					s.log.Debug("duty not done", "err", err)
				}
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		case <-s.wake:
		}
	}
}

func (s *Server) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// begin proposes the genesis to a log that has none. A second one has no effect.
func (s *Server) begin(ctx context.Context) error {
	if _, err := s.ledger.LedgerID(); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	_, err := s.propose(ctx, &ledger.Command{Type: ledger.CommandGenesis, Time: s.now(), Genesis: s.identity.Raw, Active: s.opt.Level})
	return err
}

// tick lets consensus time pass when a timer is due by this node's clock, and goes on while others are.
func (s *Server) tick(ctx context.Context) error {
	for {
		snap, err := s.ledger.Read()
		if err != nil {
			return err
		}
		last := snap.Time()
		due, ok, err := snap.NextTimer()
		if err := errors.Join(err, snap.Close()); err != nil {
			return err
		}
		// Consensus time can be ahead of this node's clock: what it has passed is due.
		now := s.now()
		if !ok || due > max(now, last) {
			return nil
		}
		tctx, cancel := context.WithTimeout(ctx, proposeWait)
		r, err := s.propose(tctx, &ledger.Command{Type: ledger.CommandTick, Time: now})
		cancel()
		if err != nil {
			return err
		}
		if t, ok := r.(ledger.TickResult); !ok || t.Expired == 0 && !t.More {
			return nil
		}
	}
}

// readiness closes Ready when writes work, and then keeps health in step with it.
func (s *Server) readiness(ctx context.Context) error {
	const fast, slow = 10 * time.Millisecond, 500 * time.Millisecond
	interval := fast
	for {
		ok := s.writable(ctx) && !s.drains.On()
		if ok && interval == fast {
			interval = slow
			close(s.ready)
			s.log.InfoContext(ctx, "ready", "ledger", fmt.Sprintf("%x", s.identity.LedgerID[:8]))
			if err := s.levelGate.check(); err != nil {
				s.log.WarnContext(ctx, "clients are refused until `creto cluster finalize` has run", "err", err)
			}
		}
		select {
		case <-s.stopping:
		default:
			mixed := s.time.LeapConflict()
			if s.mixed.Swap(mixed) != mixed && mixed {
				s.log.WarnContext(ctx, "this node is not ready: it is told otherwise of leap seconds than the other voters", "time.leap", s.cfg.Time.Leap)
			}
			s.serving.Store(ok)
			status := healthpb.HealthCheckResponse_NOT_SERVING
			if s.isReady() {
				status = healthpb.HealthCheckResponse_SERVING
			}
			s.health.SetServingStatus(healthService, status) // watchers are told only of a change
		}
		timer := time.NewTimer(interval)
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-timer.C:
		}
	}
}

// isReady is what readyz and health say.
func (s *Server) isReady() bool {
	return s.serving.Load() && !s.mixed.Load() && s.levelGate.check() == nil
}

// writable says whether this node has applied the genesis and knows a leader that takes writes.
func (s *Server) writable(ctx context.Context) bool {
	if _, err := s.ledger.LedgerID(); err != nil {
		return false
	}
	if s.raft.Leading() {
		return true
	}
	leader, err := s.leader()
	if err != nil || leader == s.identity.ID {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err = s.leaderIndex(metadata.AppendToOutgoingContext(ctx, probeHeader, "1"), leader)
	return err == nil
}

// saySkips is a duty of the leader: it puts into the log by whose word a command was stepped over.
func (s *Server) saySkips(ctx context.Context) error {
	unsaid, err := s.ledger.UnsaidSkips()
	if err != nil {
		return err
	}
	for _, raw := range unsaid {
		ctx, cancel := context.WithTimeout(ctx, proposeWait)
		r, err := s.propose(ctx, &ledger.Command{Type: ledger.CommandSkip, Time: s.now(), Skip: raw})
		cancel()
		if err != nil {
			return err
		}
		if r, ok := r.(ledger.SkipResult); ok && r.Refused == nil {
			s.log.WarnContext(ctx, "a command was stepped over by the word of the admins", "raft_index", r.Skipped, "leaf", r.Index)
		}
	}
	return nil
}
