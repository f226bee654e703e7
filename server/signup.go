package server

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/signup"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/rest"
)

// signUpHost wires the sign-up API to the node. A follower serves it too.
type signUpHost struct{ *Server }

func (s signUpHost) api() rest.SignUp {
	return rest.SignUp{
		Service: &signup.Service{
			Meter: s.domains.Meter, OpenAddendum: s.openAddendum, Read: s.readLatest, Submit: signer{s.Server}.submitSignUp, Preview: s.previewMonth,
		},
		Status:      func(ctx context.Context, err error) error { return toStatus(ctx, s.log, "sign-up", err) },
		AwaitBackup: backupSource(s).awaitBeforeResponse,
	}
}

func (s signUpHost) readLatest(ctx context.Context, tenant nhi.ID, fn func(ledger.View, int64) error) error {
	return s.tenantRead(ctx, tenant[:], cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		return fn(v, max(snap.Time(), s.now()))
	})
}

// submitSignUp is submitForToken outside a gRPC call. It waits for a new leader.
func (g signer) submitSignUp(ctx context.Context, tenant nhi.ID, token *registry.Token, ev edge.TokenEvent) (ledger.EventResult, error) {
	if g.s.raft.Leading() { // a follower's event is counted when it reaches the leader
		size := len(ev.Body)
		for _, a := range ev.Addenda {
			size += len(a.Data)
		}
		if err := g.s.limiter.Take(tenant, 1, size, func() bool { return false }); err != nil {
			return ledger.EventResult{}, err
		}
	}
	r, err := g.submitEvent(ctx, &nhi.Event{
		V: 1, LedgerID: g.s.identity.LedgerID, Tenant: tenant, Kind: ev.Kind, Agent: token.Agent, Link: token.Link, Account: ev.Account,
		ID: edge.TokenEventID(tenant, token.Agent, ev.Key), Body: ev.Body, Gateway: &nhi.Gateway{Token: token.ID, Intent: ev.Intent},
	}, ev.Addenda)
	if err == nil && r.State == ledger.Invalid {
		err = errors.New("submit " + ev.Kind + ": " + r.Reason)
	}
	return r.EventResult, err
}

// previewMonth implements signup.Service.Preview. Taxes do not change what a wallet pays.
func (s signUpHost) previewMonth(ctx context.Context, tenant, customer nhi.ID, month string) (*invoice.Invoice, error) {
	r, err := s.invoices.PreviewInvoice(ctx, &cretov1.InvoiceRequest{
		Tenant: tenant[:], Customer: customer[:], Period: month,
		Options: &cretov1.InvoiceOptions{StateAllowances: true, Taxes: []*cretov1.InvoiceRate{{Name: "none"}}},
	})
	if code := status.Code(err); code == codes.FailedPrecondition || code == codes.InvalidArgument || code == codes.NotFound {
		return nil, &signup.FieldError{Field: "base", Code: "ongoing_balance_unknown", Text: status.Convert(err).Message()}
	}
	if err != nil || r.GetAlreadyIssued() || r.GetNothingToBill() {
		return nil, err
	}
	return invoicing.Parse([]byte(r.GetDocument()))
}
