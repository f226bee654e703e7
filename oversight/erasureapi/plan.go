package erasureapi

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// PlanErasure implements cretov1.ErasureServiceServer.
func (s *Service) PlanErasure(ctx context.Context, req *cretov1.PlanErasureRequest) (*cretov1.PlanErasureResponse, error) {
	res := new(cretov1.PlanErasureResponse)
	err := s.Approvals.Current(ctx, nhi.ID(req.GetTenant()), func(state *approvalapi.State) (err error) {
		res.Read = state.Info
		res.Erased, res.Kept, err = s.Plan(ctx, state, nhi.ID(req.GetSubject()))
		if errors.Is(err, ledger.ErrInexactErasure) {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		return err
	})
	return res, err
}
