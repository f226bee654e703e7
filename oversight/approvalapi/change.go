package approvalapi

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// ChangeURL returns the page of a change request in the console.
func (s *Service) ChangeURL(tenant nhi.ID, id uint64) string {
	return fmt.Sprintf("%st/%s/requests/%d", s.cfg.ConsoleURL, tenant, id)
}

// OpenChange records a change request with its encoded plan, and returns its ID. A refusal is a *ConfirmedRefusal.
func (s *Service) OpenChange(ctx context.Context, tenant nhi.ID, b *request.Body, plan []byte) (uint64, error) {
	var addendum nhi.Addendum
	addendum, b.Plan = NewAddendum(plan)
	r, err := s.cfg.SubmitAsNode(ctx, tenant, request.KindRequest, canon.MustMarshal(b), []nhi.Addendum{addendum})
	if err != nil {
		return 0, err
	}
	return r.Index, confirmedError(request.KindRequest, r)
}

// CloseChange ends a change request. A refusal is a *ConfirmedRefusal.
func (s *Service) CloseChange(ctx context.Context, tenant nhi.ID, b *request.CloseBody) error {
	r, err := s.cfg.SubmitAsNode(ctx, tenant, request.KindClose, canon.MustMarshal(b), nil)
	if err != nil {
		return err
	}
	return confirmedError(request.KindClose, r)
}
