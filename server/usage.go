package server

import (
	"context"

	"github.com/creto-systems/creto/access/identityapi"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/meter/usageapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// usageService implements GatewayService, which is for usage and is not the model gateway.
type usageService struct {
	cretov1.UnsafeGatewayServiceServer
	*usageapi.Service
	identities *identityapi.Service
}

func newUsageService(s *Server) usageService {
	return usageService{identities: newIdentityService(s), Service: &usageapi.Service{
		LedgerID: s.identity.LedgerID, Now: s.now, Token: signer{s}.token, Commit: signer{s}.commitUsage, CustomerAccount: customerCreator(s).Account,
		Splitter: declarations{s}.splitter, View: s.View,
	}}
}

func (u usageService) ListTokens(ctx context.Context, req *cretov1.ListTokensRequest) (*cretov1.ListTokensResponse, error) {
	return u.identities.ListTokens(ctx, req)
}

func customerCreator(s *Server) customeraccount.Creator {
	return customeraccount.Creator{Reads: s, Submit: signer{s}.submitForToken}
}
