package invoiceapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"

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

// TokenSigner has the node sign invoices under the caller's token.
type TokenSigner struct {
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// Submit signs an event for a token's holder and commits it.
	Submit func(ctx context.Context, tenant nhi.ID, token *registry.Token, e edge.TokenEvent) (*cretov1.Result, error)
}

// Issuer implements Config.Issuer.
func (s TokenSigner) Issuer(ctx context.Context, tenant nhi.ID) (Issuer, error) {
	token, err := s.Token(ctx, tenant)
	if err != nil || !token.Covers(kind.InvoiceIssue) {
		info := refusal.Info("denied", "create one with creto token create --agent SERVICE --under LINK --kind invoice.issue")
		return nil, refusal.Status(codes.PermissionDenied, "issuing an invoice requires a service token for invoice.issue", info).Err()
	}
	return func(ctx context.Context, body, document []byte) (*cretov1.Result, error) {
		return s.issue(ctx, tenant, token, body, document)
	}, nil
}

func (s TokenSigner) issue(ctx context.Context, tenant nhi.ID, token *registry.Token, body, document []byte) (*cretov1.Result, error) {
	intent := sha256.Sum256(body)
	e := edge.TokenEvent{Key: hex.EncodeToString(intent[:]), Kind: kind.InvoiceIssue, Account: tenant, Body: body, Intent: intent}
	if document != nil {
		e.Addenda = []nhi.Addendum{{Data: document}}
		rand.Read(e.Addenda[0].Salt[:]) // never fails
	}
	r, err := s.Submit(ctx, tenant, token, e)
	if err != nil {
		return nil, err
	}
	outcome := verify.OutcomeCode(r.GetOutcomeCode())
	code, reason := codes.PermissionDenied, r.GetOutcome()+": "+r.GetReason()
	if why := refusal.Decode(kind.InvoiceIssue, outcome, r.GetDetail()); why != nil && why.Message != "" {
		reason = cmp.Or(r.GetReason(), why.Text())
	}
	switch state := r.GetState(); {
	case state == cretov1.Result_STATE_STALE:
		code = codes.Unavailable
	case state != cretov1.Result_STATE_SEQUENCED && state != cretov1.Result_STATE_DUPLICATE:
		code = codes.InvalidArgument
	case outcome.Accepted():
		return r, nil
	case outcome == verify.OutcomeConflict || outcome == verify.OutcomeNotFound:
		code = codes.AlreadyExists
	}
	return nil, status.Error(code, "invoice.issue refused: "+reason)
}
