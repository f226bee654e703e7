package server

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// evidenceService builds an evidence file on the node. The file of an engineer's request has events
// that they cannot read one by one, such as the votes and the policy.
type evidenceService struct {
	cretov1.UnsafeEvidenceServiceServer
	s *Server
}

// conn returns a connection to the services that approval.Fetch reads.
func (e *evidenceService) conn() auditorConn {
	s, direct := e.s, invoicing.Direct{}
	cretov1.RegisterEventServiceServer(direct, &eventService{s: s})
	cretov1.RegisterLedgerServiceServer(direct, &ledgerService{s: s})
	cretov1.RegisterIdentityServiceServer(direct, newIdentityService(s))
	cretov1.RegisterInferenceServiceServer(direct, newInferenceService(s))
	cretov1.RegisterNameServiceServer(direct, s.names)
	cretov1.RegisterApprovalServiceServer(direct, s.newApprovalService())
	return auditorConn{direct, s.log}
}

// GetApprovalEvidence implements cretov1.EvidenceServiceServer. The guard has checked that the caller
// may have this request's file.
func (e *evidenceService) GetApprovalEvidence(ctx context.Context, req *cretov1.GetApprovalEvidenceRequest) (*cretov1.GetApprovalEvidenceResponse, error) {
	options := approval.FetchOptions{Witnessed: req.GetWitnessed()}
	file, err := approval.Fetch(ctx, e.conn(), nhi.ID(req.GetTenant()), req.GetRequestId(), options)
	if err != nil {
		return nil, err
	}
	return &cretov1.GetApprovalEvidenceResponse{File: file}, nil
}

// auditorConn lets a handler call other handlers as an auditor of the tenant. It skips the guard.
type auditorConn struct {
	invoicing.Direct
	log *slog.Logger
}

// Invoke implements grpc.ClientConnInterface.
func (c auditorConn) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	outer := ctx.Value(callKey{}).(*call)
	auditor := &call{engine: outer.engine, held: held{token: roles.SetOf(roles.Auditor)}, on: roles.Tenant}
	err := c.Direct.Invoke(context.WithValue(ctx, callKey{}, auditor), method, request, reply)
	return toStatus(ctx, c.log, method, err)
}
