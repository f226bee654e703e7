package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/meter/budgetapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newBudgetService wires BudgetService to the node.
func (s *Server) newBudgetService() cretov1.BudgetServiceServer {
	g := signer{s}
	submit := func(ctx context.Context, tenant nhi.ID, token *registry.Token, e budgetapi.Event) (*cretov1.Result, error) {
		intent := sha256.Sum256(slices.Concat(e.Account[:], e.Body))
		return g.submitForToken(ctx, tenant, token, edge.TokenEvent{Key: e.Key, Kind: e.Kind, Account: e.Account, Body: e.Body, Intent: intent})
	}
	return budgetapi.New(budgetapi.Config{
		Reads: s, Meter: s.domains.Meter, Token: g.token, Submit: submit, AwaitsRestore: g.awaitsRestore, CustomerAccount: customerCreator(s).Account,
	})
}

// awaitsRestore implements budgetapi.Config.AwaitsRestore.
func (g signer) awaitsRestore(v ledger.View, token *registry.Token, key string) (bool, error) {
	if stop := oversight.StopOf(v, nhi.ID{}); stop == nil || !stop.By.IsZero() {
		return false, nil
	}
	snap, err := g.s.ledger.Read()
	if err != nil {
		return false, err
	}
	defer snap.Close()
	tenant := v.Tenant()
	if _, err = snap.Request(tenant.Slot, token.Agent, edge.TokenEventID(tenant.ID, token.Agent, key)); errors.Is(err, ledger.ErrNotFound) {
		return true, nil
	}
	return false, err
}
