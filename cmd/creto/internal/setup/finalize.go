package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/consent"
	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// finalize raises the feature level if every host supports a higher one and the user agrees. It
// reports whether it did.
func (s *Setup) finalize(ctx context.Context) (bool, error) {
	var active uint32
	var supported []uint32
	for _, p := range s.hosts.Probes {
		active, supported = max(active, p.Status.GetActiveLevel()), append(supported, p.Status.GetSupportedLevel())
	}
	target := slices.Min(supported)
	if target <= active {
		if s.Finalize && slices.Max(supported) > active {
			return false, fmt.Errorf("cannot finalize, because %s is down or runs the previous version", s.File.Hosts[slices.Index(supported, target)])
		}
		return false, nil
	}
	s.Log("Every host supports feature level %d, and the cluster is at level %d. Finalizing turns on the new features.", target, active)
	s.Log("It cannot be undone: the previous version can then no longer run a node, or restore a later backup.")
	if s.Finalize {
		id := consent.ID{Verb: consent.Finalize, Object: fmt.Sprint(target)}
		if err := s.confirm(id.Describe("finalize feature level %d", target)); err != nil {
			return false, err
		}
	} else if s.Package == "" || !s.Offer("Finalize the upgrade now?") {
		s.Print("The upgrade is not finalized. When you no longer need to roll back, run `creto setup %s --finalize`.", s.Quote(s.File.Path))
		return false, nil
	}
	s.changes++
	for next := active + 1; next <= target; next++ {
		if err := s.atLeader(ctx, "a leader", func(l *leaderConn) error { return l.raiseLevel(ctx, next) }); err != nil {
			return false, fmt.Errorf("finalize feature level %d: %w", next, err)
		}
	}
	s.hosts.Observe(ctx)
	s.Log("The cluster is at feature level %d.", target)
	return true, nil
}

func (l *leaderConn) raiseLevel(ctx context.Context, level uint32) error {
	if l.Status.GetActiveLevel() >= level {
		return nil
	}
	body, err := (&ledger.FinalizeBody{Level: level}).Encode()
	if err != nil {
		return err
	}
	signed, err := l.admin.Sign(ledger.KindFinalize, body)
	if err != nil {
		return err
	}
	answer, err := cretov1.NewMaintenanceServiceClient(l.client).Finalize(ctx, &cretov1.FinalizeRequest{Envelope: signed.Message()})
	if err != nil {
		return err
	}
	result, err := creto.ResultOf(answer.GetResult(), "")
	if err != nil {
		return err
	}
	return result.Err()
}
