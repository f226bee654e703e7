package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var errUnproven = &Error{Kind: KindUnavailable, Message: "this node's own state is not confirmed yet", Hint: "use another node, or wait until a quorum-signed checkpoint confirms the state"}

// loadProof finds out whether this node has to have its state confirmed before it signs.
func (s *Server) loadProof() error {
	giver, err := os.ReadFile(s.cfg.Path(unprovenFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.giver, _ = nhi.ParseID(string(giver)) // before its name was kept: nobody is left out
	s.unproven.Store(true)
	return nil
}

// prove waits, after this node has taken over the state of another, for a published head of the quorum that agrees with it. Until then
// the node signs no heads and gives its state to nobody. A head that contradicts it stops the node: what it was given is not the ledger.
func (s *Server) prove(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for s.unproven.Load() {
		for _, p := range withoutGiver(s.peers(), s.giver) {
			ok, err := s.confirmedBy(ctx, p.ID())
			if errors.Is(err, publish.ErrDiverged) {
				return err
			}
			if err != nil {
				s.log.DebugContext(ctx, "state is not confirmed", "by", p.ID().String(), "err", err)
			}
			if !ok {
				continue
			}
			if err := os.Remove(s.cfg.Path(unprovenFile)); err != nil {
				return fmt.Errorf("keep that the state is confirmed: %w", err)
			}
			s.unproven.Store(false)
			s.log.InfoContext(ctx, "the quorum's head agrees with the state that was taken over", "by", p.ID().String())
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// withoutGiver are the voters that can confirm state. Who votes stands in that very state, so its giver could confirm whatever it has made up: it
// does not count, unless there is nobody else.
func withoutGiver(peers []publish.Peer, giver nhi.ID) []publish.Peer {
	others := slices.DeleteFunc(slices.Clone(peers), func(p publish.Peer) bool { return p.ID() == giver })
	if len(others) == 0 {
		return peers
	}
	return others
}

// confirmedBy compares this node's spine with the head that another node shows, if the quorum has cosigned that.
func (s *Server) confirmedBy(ctx context.Context, id nhi.ID) (bool, error) {
	cc, err := s.conns.to(id)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h, err := cretov1.NewLedgerServiceClient(cc).GetHeads(ctx, &cretov1.GetHeadsRequest{})
	if err != nil {
		return false, err
	}
	if len(h.GetSpineCheckpoint()) == 0 {
		// Nothing was ever published: there is nothing to contradict, and without this node there may never be.
		return s.published.Sealed().Size <= publish.MaxUnpublished, nil
	}
	return s.publisher.Confirms(h.GetSpineCheckpoint())
}
