package server

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// reconciliationService signs a reconciliation for a person whose login has the finance role.
type reconciliationService struct {
	cretov1.UnsafeReconciliationServiceServer
	gateway *gatewayService
}

// RecordReconciliation implements cretov1.ReconciliationServiceServer.
func (r *reconciliationService) RecordReconciliation(ctx context.Context, req *cretov1.RecordReconciliationRequest) (*cretov1.RecordReconciliationResponse, error) {
	tenant, body := nhi.ID(req.GetTenant()), req.GetBody()
	token, err := r.gateway.token(ctx, tenant)
	if err != nil || !token.Covers(kind.CallReconcile) {
		return nil, &Error{
			Kind: KindDenied, Message: "only a login with the finance role can record a reconciliation without a key",
			Hint: "run `creto login --role finance`",
		}
	}
	if _, err := kind.DecodeReconcileBody(body); err != nil {
		return nil, refuse(KindInvalid, "%v", err)
	}
	digest := sha256.Sum256(body)
	event := tokenEvent{key: fmt.Sprintf("reconcile/%x", digest), kind: kind.CallReconcile, body: body, intent: digest}
	result, err := r.gateway.submitForToken(ctx, tenant, token, event)
	if err != nil {
		return nil, err
	}
	outcome := verify.OutcomeCode(result.GetOutcomeCode())
	switch state := result.GetState(); {
	case state == cretov1.Result_STATE_INVALID:
		return nil, refuse(KindInvalid, "%s", result.GetReason())
	case state != cretov1.Result_STATE_SEQUENCED && state != cretov1.Result_STATE_DUPLICATE:
		return nil, refuse(KindUnavailable, "the reconciliation was not recorded; try again")
	case !outcome.Accepted():
		return nil, status.Error(codes.FailedPrecondition, refusal.Decode(kind.CallReconcile, outcome, result.GetDetail()).Text())
	}
	return &cretov1.RecordReconciliationResponse{Index: result.GetIndex(), TimeNs: result.GetTimeNs(), Person: token.Agent[:]}, nil
}
