package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/creto-systems/creto/billing/invoiceapi"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newInvoiceService wires InvoiceService to the node.
func (s *Server) newInvoiceService() invoiceapi.Server {
	return invoiceapi.New(invoiceapi.Config{
		Logs: snapshots{s}, Meter: s.domains.Meter, Scans: s.domains.Scans, Now: s.now, Seal: s.sealAfter, Anchor: s.anchor,
		Publish: func(ctx context.Context, tenant nhi.ID) error {
			_, err := (&ledgerService{s: s}).Published(ctx, tenant)
			return err
		},
		OpenAddendum: s.openAddendum,
		Issuer:       (&gatewayService{s: s}).invoiceIssuer,
	})
}

// invoiceIssuer returns a function that issues invoices under the caller's token.
func (g *gatewayService) invoiceIssuer(ctx context.Context, tenant nhi.ID) (invoiceapi.Issuer, error) {
	token, err := g.token(ctx, tenant)
	if err != nil || !token.Covers(kind.InvoiceIssue) {
		return nil, &Error{
			Kind: KindDenied, Message: "issuing an invoice requires a service token for invoice.issue", Cause: err,
			Hint: "create one with creto token create --agent SERVICE --under LINK --kind invoice.issue",
		}
	}
	return func(ctx context.Context, body, document []byte) (*cretov1.Result, error) {
		return g.issueInvoice(ctx, tenant, token, body, document)
	}, nil
}

func (g *gatewayService) issueInvoice(ctx context.Context, tenant nhi.ID, token *registry.Token, body, document []byte) (*cretov1.Result, error) {
	intent := sha256.Sum256(body)
	e := tokenEvent{key: hex.EncodeToString(intent[:]), kind: kind.InvoiceIssue, account: tenant, body: body, intent: intent}
	if document != nil {
		e.addenda = []nhi.Addendum{{Data: document}}
		rand.Read(e.addenda[0].Salt[:]) // never fails
	}
	r, err := g.submitForToken(ctx, tenant, token, e)
	if err != nil {
		return nil, err
	}
	outcome := verify.OutcomeCode(r.GetOutcomeCode())
	refused := &Error{Kind: KindDenied, Message: fmt.Sprintf("invoice.issue refused: %s: %s", r.GetOutcome(), r.GetReason())}
	if why := refusal.Decode(kind.InvoiceIssue, outcome, r.GetDetail()); why != nil && why.Message != "" {
		refused.Message = "invoice.issue refused: " + cmp.Or(r.GetReason(), why.Text())
	}
	switch state := r.GetState(); {
	case state == cretov1.Result_STATE_STALE:
		refused.Kind = KindUnavailable
	case state != cretov1.Result_STATE_SEQUENCED && state != cretov1.Result_STATE_DUPLICATE:
		refused.Kind = KindInvalid
	case outcome.Accepted():
		return r, nil
	case outcome == verify.OutcomeConflict || outcome == verify.OutcomeNotFound:
		refused.Kind = KindConflict
	}
	return nil, refused
}
