package server

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
)

// sealAfter returns once a checkpoint is published that is not older than a time in the past. Only
// such a checkpoint proves a period complete. Checkpoints follow new leaves, so on an idle ledger
// this records the caller's request in the system log.
func (s *Server) sealAfter(ctx context.Context, until int64) error {
	ctx, cancel := context.WithTimeout(ctx, publishWait)
	defer cancel()
	// A record is too early if its time was capped by an old time certificate, so it may be repeated.
	retry := time.NewTicker(2 * time.Second)
	defer retry.Stop()
	for recorded := false; ; {
		applied := s.ledger.Applied()
		snap, err := s.ledger.Read()
		if err != nil {
			return err
		}
		_, epoch, epochErr := snap.EpochsAround(until, until)
		sealDue, newsErr := snap.News()
		now := snap.Time()
		if err := errors.Join(epochErr, newsErr, snap.Close()); err != nil {
			return err
		}
		switch {
		case epoch != 0:
			if s.publisher.WaitPublished(ctx, epoch) != nil {
				return errNotPublished
			}
			return nil
		case until > max(now, s.now()):
			return errNoLaterHead
		case !sealDue && !recorded:
			method, _ := grpc.Method(ctx)
			act := &ledger.ActBody{Method: method, By: callerOf(ctx).principal.ID, Request: sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(until)))}
			if err := s.act(ctx, ledger.KindAct, act); err != nil {
				return err
			}
			recorded = true
		}
		select {
		case <-applied:
		case <-retry.C:
			recorded = false
		case <-ctx.Done():
			return errNoLaterHead
		}
	}
}
