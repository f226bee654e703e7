package server

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
)

// divergedWait bounds how long a node that must stop tries to say so in the log.
const divergedWait = 3 * time.Second

// publish runs the publisher. A node whose state is not the quorum's serves nobody any more, says in the system log what it
// has computed, and stops for good.
func (s *Server) publish(ctx context.Context) error {
	err := s.publisher.Run(ctx)
	if e, ok := errors.AsType[*publish.DivergedError](err); ok {
		s.log.Error("this node's state is not the quorum's", "err", e, "hint", e.Hint())
		s.stopServers()
		if err := s.confess(ctx, e); err != nil {
			s.log.Error("the divergence is not in the system log", "err", err)
		}
	}
	return diverged(err)
}

// diverged gives the error of a state that is not the quorum's its exit code.
func diverged(err error) error {
	if errors.Is(err, publish.ErrDiverged) {
		return &ExitError{Code: consensus.ExitDiverged, Err: err}
	}
	return err
}

// confess records this node's own spine leaf of the epoch in which it was contradicted. The spine holds the quorum's.
func (s *Server) confess(ctx context.Context, e *publish.DivergedError) error {
	snap, err := s.ledger.Read()
	if err != nil {
		return err
	}
	raw, _, err := snap.SpineLeaf(e.Epoch)
	if err := errors.Join(err, snap.Close()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, divergedWait)
	defer cancel()
	return s.act(ctx, ledger.KindDiverged, &ledger.DivergedBody{Epoch: e.Epoch, Leaf: raw, Root: e.Theirs})
}
