package usageapi

import (
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file recognizes the replay of usage whose sender a restore has lost.

// replayFinder returns the result for an event that repeats such usage, and otherwise nil. The event's body
// still has all dimensions. A replayFinder is nil for a sender that cannot repeat any.
type replayFinder func(e *nhi.Event, u *cretov1.Usage) (*cretov1.Result, error)

// replaysOf reads this node's own state. A restore records its events before the sender's token exists.
func (s *Service) replaysOf(ctx context.Context, tenant, sender nhi.ID) (replayFinder, error) {
	view := func(fn func(ledger.View)) error {
		return s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(v ledger.View, _ *cretov1.ReadInfo) error {
			fn(v)
			return nil
		})
	}
	var registered uint64
	err := view(func(v ledger.View) {
		if !meter.MayReplayLost(v, v.NextIndex()) {
			return
		}
		if who, err := registry.ResolveIdentity(ledger.RegistryView(v), sender, v.NextIndex()); err == nil && meter.MayReplayLost(v, who.Registered) {
			registered = who.Registered
		}
	})
	if err != nil || registered == 0 {
		return nil, err
	}
	return func(e *nhi.Event, u *cretov1.Usage) (result *cretov1.Result, _ error) {
		err := view(func(v ledger.View) {
			lost, ok := meter.FindLostByKey(v, e, registered, func(earlier nhi.ID) [16]byte { return edge.TokenEventID(tenant, earlier, u.GetId()) })
			if ok && lost.Intent == usageIntent(u, e.Body, lost.Account) {
				result = &cretov1.Result{
					State: cretov1.Result_STATE_DUPLICATE, Index: lost.Index, TimeNs: lost.Committed,
					Outcome: verify.OutcomeAccepted.String(), OutcomeCode: uint32(verify.OutcomeAccepted),
				}
			}
		})
		return result, err
	}, nil
}

// replayError ends the encoding of an event that needs no commit.
type replayError struct{ result *cretov1.Result }

func (replayError) Error() string { return "a restore has already recorded the event" }

// check returns a replayError if an event is a replay.
func (find replayFinder) check(e *nhi.Event, u *cretov1.Usage) error {
	if find == nil {
		return nil
	}
	switch result, err := find(e, u); {
	case err != nil:
		return readError{err}
	case result != nil:
		return replayError{result}
	}
	return nil
}
