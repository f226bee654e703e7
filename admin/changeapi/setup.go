package changeapi

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A SetupHost is a node whose settings are from `creto setup`.
type SetupHost interface {
	// Tenant returns the tenant that setup has created. Its admins run the cluster.
	Tenant() nhi.ID
	// Bundle returns the cluster's CA certificates, in PEM.
	Bundle() []byte
	// DigestKey returns the key of the digests in creto.state.
	DigestKey() ([]byte, error)
	// Finalize raises the feature level. It fails unless this node leads and every voter supports the level.
	Finalize(ctx context.Context, level uint32) error
}

// setupOperator returns the caller, who must have a login as an admin of setup's tenant. It also returns
// the feature level that those admins have confirmed.
func (s *Service) setupOperator(ctx context.Context, tenant nhi.ID) (operator nhi.ID, confirmed uint32, _ error) {
	token, err := s.Token(ctx, tenant)
	if err != nil {
		return nhi.ID{}, 0, err
	}
	err = s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		switch active := state.View.Active(); {
		case !authn.RoleTokenRoles(token).Has(roles.TenantAdmin):
			return status.Error(codes.PermissionDenied, "only a tenant admin's login can run setup")
		case s.Host == nil || s.Host.Tenant() != tenant:
			return status.Error(codes.PermissionDenied, "setup did not create this tenant, so its admins cannot run setup")
		case active < level.LoginSetup:
			return status.Errorf(codes.FailedPrecondition, "a login can run setup from feature level %d, and the cluster is at level %d", level.LoginSetup, active)
		}
		confirmed = setuprun.ConfirmedLevel(state.View)
		return nil
	})
	return token.Agent, confirmed, err
}

// GetSetupAccess implements cretov1.SetupServiceServer.
func (s *Service) GetSetupAccess(ctx context.Context, req *cretov1.GetSetupAccessRequest) (*cretov1.GetSetupAccessResponse, error) {
	_, confirmed, err := s.setupOperator(ctx, nhi.ID(req.GetTenant()))
	if err != nil {
		return nil, err
	}
	key, err := s.Host.DigestKey()
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "a node cannot read the gateway's key: %v", err)
	}
	return &cretov1.GetSetupAccessResponse{Bundle: s.Host.Bundle(), DigestKey: key, ConfirmedLevel: confirmed}, nil
}

// RecordSetupRun implements cretov1.SetupServiceServer.
func (s *Service) RecordSetupRun(ctx context.Context, req *cretov1.RecordSetupRunRequest) (*cretov1.RecordSetupRunResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	operator, _, err := s.setupOperator(ctx, tenant)
	if err != nil {
		return nil, err
	}
	if n := len(req.GetRecord()); n == 0 || n > nhi.MaxAddendumBytes {
		return nil, status.Errorf(codes.InvalidArgument, "the record has %d bytes, want 1 to %d", n, nhi.MaxAddendumBytes)
	}
	addendum, digest := approvalapi.NewAddendum(req.GetRecord())
	// The node signs the record, so only this event says whose it is.
	if _, err := s.submit(ctx, tenant, setuprun.OperatorKind, &setuprun.OperatorBody{Human: operator, Instance: [8]byte(digest[:])}); err != nil {
		return nil, err
	}
	body := &setuprun.Body{Seen: req.GetSeenTreeSize(), Record: digest, Running: req.GetRunning()}
	r, err := s.Submit(ctx, tenant, setuprun.Kind, canon.MustMarshal(body), []nhi.Addendum{addendum})
	if err != nil {
		return nil, err
	}
	if r.State != ledger.Sequenced && r.State != ledger.Duplicate {
		return nil, errors.Join(fmt.Errorf("%s was not recorded: %s", setuprun.Kind, r.State), r.Err)
	}
	return &cretov1.RecordSetupRunResponse{Result: s.Result(r)}, nil
}

// FinalizeSetupLevel implements cretov1.SetupServiceServer.
func (s *Service) FinalizeSetupLevel(ctx context.Context, req *cretov1.FinalizeSetupLevelRequest) (*cretov1.FinalizeSetupLevelResponse, error) {
	_, confirmed, err := s.setupOperator(ctx, nhi.ID(req.GetTenant()))
	if err != nil {
		return nil, err
	}
	if req.GetLevel() > confirmed {
		return nil, status.Errorf(codes.FailedPrecondition, "the admins have not confirmed feature level %d; run `creto setup --finalize`", req.GetLevel())
	}
	return new(cretov1.FinalizeSetupLevelResponse), s.Host.Finalize(ctx, req.GetLevel())
}
