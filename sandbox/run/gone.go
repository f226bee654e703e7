package run

import (
	"context"
	"errors"
	"slices"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// probeTime limits each question about whether a run is still there.
const probeTime = 20 * time.Second

func hasEnded(run *cretov1.Run) bool {
	return !slices.Contains([]string{"queued", "starting", "running", "stopping"}, run.GetState())
}

// readEnded returns the record of a run that has ended, or nil.
func (r *run) readEnded(ctx context.Context) *cretov1.Run {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if run, err := r.Caller.ReadRun(ctx, r.ID); err == nil && hasEnded(run) {
		return run
	}
	return nil
}

// findGone returns nil if the command may still be able to deliver the run's work.
func (r *run) findGone(ctx context.Context, s *creto.Sandbox) *GoneError {
	if run := r.readEnded(ctx); run != nil {
		return &GoneError{Record: run, Ended: true}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if _, err := s.Dir(ctx); err != nil && ctx.Err() == nil && !creto.Unavailable(err) {
		return &GoneError{Ended: errors.Is(err, creto.ErrSandboxIdle)}
	}
	return nil
}
