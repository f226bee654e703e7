package approvalapi

import (
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/nhi"
)

// ConfirmedRefusal is the ledger's refusal of an event that a person confirmed with a passkey.
type ConfirmedRefusal struct{ *refusal.Refusal }

func (r *ConfirmedRefusal) Error() string { return r.Text() }

// RelayConfirmed commits an event of a ledger.Confirmation, which the node signs in the person's
// name. A refusal is a *ConfirmedRefusal.
func (s *Service) RelayConfirmed(ctx context.Context, ev *nhi.Event, addenda []nhi.Addendum) error {
	r, err := s.cfg.SubmitEvent(ctx, ev, addenda)
	if err != nil {
		return err
	}
	return confirmedError(ev.Kind, r)
}

func confirmedError(kind string, r edge.Result) error {
	if r.State != ledger.Sequenced && r.State != ledger.Duplicate {
		return ResultError(r)
	}
	if why := refusal.Decode(kind, r.Outcome, r.Detail); why != nil {
		return &ConfirmedRefusal{why}
	}
	return nil
}
