package node

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/internal/metering/budgetapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newBudgetService wires BudgetService to the node.
func (s *Server) newBudgetService() cretov1.BudgetServiceServer {
	g := &gatewayService{s: s}
	submit := func(ctx context.Context, tenant nhi.ID, token *registry.Token, e budgetapi.Event) (*cretov1.Result, error) {
		intent := sha256.Sum256(slices.Concat(e.Account[:], e.Body))
		return g.submitForToken(ctx, tenant, token, tokenEvent{key: e.Key, kind: e.Kind, account: e.Account, body: e.Body, intent: intent})
	}
	return budgetapi.New(budgetapi.Config{Reads: s, Meter: s.domains.Meter, Token: g.token, Submit: submit, CustomerAccount: g.customerAccount})
}
