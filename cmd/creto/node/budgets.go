package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/internal/budgetapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newBudgetService wires BudgetService to the node.
func (s *Server) newBudgetService() cretov1.BudgetServiceServer {
	g := &gatewayService{s: s}
	return budgetapi.New(budgetapi.Config{Reads: s, Meter: s.domains.Meter, Token: g.token, Submit: g.submitForToken})
}

// submitForToken signs one event for a token's holder and commits it.
func (g *gatewayService) submitForToken(ctx context.Context, tenant nhi.ID, token *registry.Token, ev budgetapi.Event) (*cretov1.Result, error) {
	e := &nhi.Event{
		V: 1, LedgerID: g.s.identity.LedgerID, Tenant: tenant, Kind: ev.Kind, Agent: token.Agent, Link: token.Link, Account: ev.Account,
		ID: gatewayID(tenant, token.Agent, ev.Key), ClientTime: g.s.now(), Body: ev.Body,
		Gateway: &nhi.Gateway{Token: token.ID, Intent: sha256.Sum256(slices.Concat(ev.Account[:], ev.Body))},
	}
	rand.Read(e.Nonce[:]) // never fails
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	signed, err := g.sign(tenant, [][]byte{payload}, [][]nhi.Addendum{nil})
	if err != nil {
		return nil, err
	}
	resp, err := (&eventService{s: g.s}).Submit(ctx, &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(signed)})
	if err != nil {
		return nil, err
	}
	g.explainRefusals(ctx, tenant, token, resp.GetResults())
	return resp.GetResults()[0], nil
}
