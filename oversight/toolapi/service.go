// Package toolapi implements ToolService and SupervisionService.
package toolapi

import (
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/calltoken"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Config names the service's dependencies. The caller of an RPC is authorized before it runs.
type Config struct {
	Approvals *approvalapi.Service
	Oversight *oversight.Oversight
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// Policies returns the tenant's compiled policy and the guards of a chain, which can be nil.
	Policies func(v ledger.View, chain *registry.Chain) (*authz.Engine, []*authz.Guard, error)
	// Tokens signs identity tokens.
	Tokens *calltoken.Issuer
	// PersonalAgent returns the agent of a person's logins, or zero.
	PersonalAgent func(v ledger.View, human nhi.ID) nhi.ID
	// RunOfToken returns the sandbox run that a token belongs to, or 0.
	RunOfToken func(v ledger.View, token nhi.Digest) uint64
	// IsGateway reports whether the caller has the role inference.
	IsGateway func(ctx context.Context) bool
	// Submit commits an event that this node signs.
	Submit func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	Now    func() int64 // the ledger's clock, in Unix nanoseconds
}

// Service implements cretov1.ToolServiceServer and cretov1.SupervisionServiceServer.
type Service struct {
	cretov1.UnsafeToolServiceServer
	cretov1.UnsafeSupervisionServiceServer
	cfg    Config
	recent recentGaps

	recording   chan struct{} // full while RecordTools commits
	recentCalls hourlyCounts
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, recording: make(chan struct{}, 1)} }

// PrepareApproval implements cretov1.ToolServiceServer.
func (s *Service) PrepareApproval(ctx context.Context, req *cretov1.PrepareApprovalRequest) (*cretov1.PrepareApprovalResponse, error) {
	return s.cfg.Approvals.PrepareApproval(ctx, req)
}
