package server

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// tokenEvent is an event that the node signs for a token's holder.
type tokenEvent struct {
	key     string // idempotency key, scoped to the token's agent
	kind    string
	account nhi.ID
	link    nhi.LinkID // zero means the token's
	body    []byte
	intent  nhi.Digest // what makes a retry the same event
	addenda []nhi.Addendum
}

// submitForToken signs one event for a token's holder and commits it. The result may have no receipt.
func (g *gatewayService) submitForToken(ctx context.Context, tenant nhi.ID, token *registry.Token, ev tokenEvent) (*cretov1.Result, error) {
	e := &nhi.Event{
		V: 1, LedgerID: g.s.identity.LedgerID, Tenant: tenant, Kind: ev.kind, Agent: token.Agent, Link: cmp.Or(ev.link, token.Link), Account: ev.account,
		ID: gatewayID(tenant, token.Agent, ev.key), ClientTime: g.s.now(), Body: ev.body, Gateway: &nhi.Gateway{Token: token.ID, Intent: ev.intent},
	}
	rand.Read(e.Nonce[:]) // never fails
	signed, err := g.signOne(e, ev.addenda)
	if err != nil {
		return nil, err
	}
	req := &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(signed)}
	resp, err := (&eventService{s: g.s}).admitAndSubmit(ctx, req, withoutReceipts(g.s.edge.Submit))
	if err != nil {
		return nil, err
	}
	g.explainRefusals(ctx, tenant, token, resp.GetResults())
	return resp.GetResults()[0], nil
}

// signOne sets the addenda of an event and signs it with the node's key.
func (g *gatewayService) signOne(e *nhi.Event, addenda []nhi.Addendum) ([]edge.Submission, error) {
	e.Addenda = nil
	for _, a := range addenda {
		e.Addenda = append(e.Addenda, nhi.AddendumDigest(a))
	}
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	return g.sign(e.Tenant, [][]byte{payload}, [][]nhi.Addendum{addenda})
}
