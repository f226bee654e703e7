package changeapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ClaimSetupRun implements cretov1.SetupServiceServer.
func (s *Service) ClaimSetupRun(ctx context.Context, req *cretov1.ClaimSetupRunRequest) (*cretov1.ClaimSetupRunResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.Token(ctx, tenant)
	if err != nil {
		return nil, err
	}
	if !authn.RoleTokenRoles(token).Has(roles.TenantAdmin) {
		return nil, status.Error(codes.PermissionDenied, "only a tenant admin's login can claim a run of setup")
	}
	body := &setuprun.OperatorBody{Human: token.Agent, Instance: [8]byte(req.GetInstance())}
	_, err = s.submit(ctx, tenant, setuprun.OperatorKind, body)
	return new(cretov1.ClaimSetupRunResponse), err
}
