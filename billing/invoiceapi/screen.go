package invoiceapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// screenTimeout is below the time for which a client waits for its event.
const screenTimeout = 8 * time.Second

// Screen refuses to issue an invoice that bills a guessed price, or that could settle a difference
// twice. It has the type of edge.Config.Screen. A fact that a draft does not know is no reason to
// refuse it, because the next invoice restates its month.
func (s *service) Screen(ctx context.Context, ev *nhi.Event, addenda []nhi.Addendum) (refusal error) {
	if ev.Kind != kind.InvoiceIssue || len(addenda) == 0 {
		return nil
	}
	body, err := kind.DecodeInvoiceBody(ev.Body)
	if err != nil {
		return err
	}
	record := invoicing.UnnumberedRecord(body)
	inv := invoicing.Unpack(addenda[0].Data, record)
	if inv == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, screenTimeout)
	defer cancel()
	progress, end := s.Scans.Begin(ctx, ev.Tenant, func(uint64, uint64) error { return nil })
	defer end()
	_ = s.withSession(ctx, ev.Tenant[:], progress, func(x *session) error {
		if refusal = x.screen(body, inv); refusal != nil && x.isIssued(ctx, body) {
			refusal = nil
		}
		return nil
	})
	return refusal
}

func (s *session) screen(body *kind.InvoiceBody, inv *invoice.Invoice) error {
	if guess := invoicing.CheckNoGuess(inv, nil); guess != nil {
		return fmt.Errorf("%w; add its price to the book, and make the invoice again", guess)
	}
	if inv.Terms.Known == 0 {
		return errors.New("an earlier release made the draft, which restates no earlier month; upgrade the CLI, and make the invoice again")
	}
	if inv.Terms.Known > s.view.NextIndex() {
		return errors.New("the draft counts events that a restore has lost; make the invoice again")
	}
	if _, overlaps := billing.BilledFor(s.view, body.Customer, body.From, body.To); overlaps {
		return nil // Apply refuses it, and names the invoice
	}
	if terms := customer.LookupTerms(s.view, body.Customer, versions.Latest); terms != nil && terms.Version != inv.Terms.StoredVersion() {
		return errors.New("the customer's terms have changed since the draft was made; make the invoice again")
	}
	if number, ok := billing.IssuedSince(s.view, body.Customer, inv.Terms.Known); ok {
		return fmt.Errorf("invoice %s was issued since the draft was made, and both could settle the same months; make the invoice again", number)
	}
	return nil
}

// isIssued keeps a repeated event from being refused after its first attempt was committed.
func (s *session) isIssued(ctx context.Context, body *kind.InvoiceBody) bool {
	r, _ := cretov1.NewBillingServiceClient(s.client).GetInvoice(ctx, &cretov1.GetInvoiceRequest{
		Tenant: s.tenant.ID[:], Which: &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: body.Customer[:], TimeNs: body.From}},
	})
	return bytes.Equal(r.GetInvoice().GetSha256(), body.SHA256[:])
}
