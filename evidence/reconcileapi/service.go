// Package reconcileapi records a reconciliation for a person whose login has the finance role.
package reconcileapi

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Service implements ReconciliationService.
type Service struct {
	cretov1.UnsafeReconciliationServiceServer
	// Token returns the caller's token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// Submit signs an event for a token's holder and commits it.
	Submit func(ctx context.Context, tenant nhi.ID, token *registry.Token, e edge.TokenEvent) (*cretov1.Result, error)
}

// RecordReconciliation implements cretov1.ReconciliationServiceServer.
func (s *Service) RecordReconciliation(ctx context.Context, req *cretov1.RecordReconciliationRequest) (*cretov1.RecordReconciliationResponse, error) {
	tenant, body := nhi.ID(req.GetTenant()), req.GetBody()
	token, err := s.Token(ctx, tenant)
	if err != nil || !token.Covers(kind.CallReconcile) {
		const message = "only a login with the finance role can record a reconciliation without a key"
		return nil, refusal.Status(codes.PermissionDenied, message, refusal.Info("denied", "run `creto login --role finance`")).Err()
	}
	if _, err := kind.DecodeReconcileBody(body); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "%v", err)
	}
	digest := sha256.Sum256(body)
	event := edge.TokenEvent{Key: fmt.Sprintf("reconcile/%x", digest), Kind: kind.CallReconcile, Body: body, Intent: digest}
	result, err := s.Submit(ctx, tenant, token, event)
	if err != nil {
		return nil, err
	}
	outcome := verify.OutcomeCode(result.GetOutcomeCode())
	switch state := result.GetState(); {
	case state == cretov1.Result_STATE_INVALID:
		return nil, status.Errorf(codes.InvalidArgument, "%s", result.GetReason())
	case state != cretov1.Result_STATE_SEQUENCED && state != cretov1.Result_STATE_DUPLICATE:
		return nil, status.Errorf(codes.Unavailable, "the reconciliation was not recorded; try again")
	case !outcome.Accepted():
		return nil, status.Error(codes.FailedPrecondition, refusal.Decode(kind.CallReconcile, outcome, result.GetDetail()).Text())
	}
	return &cretov1.RecordReconciliationResponse{Index: result.GetIndex(), TimeNs: result.GetTimeNs(), Person: token.Agent[:]}, nil
}
