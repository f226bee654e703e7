package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// CreditRequest describes a credit note.
type CreditRequest struct {
	Invoice string // number of the invoice to credit
	Amount  string // decimal, in the invoice's currency
	Reason  string // see UsageRefund and Goodwill
	Series  string // prefix of the number; empty for the default
}

// These begin the reason of a credit note, and say how it relates to the refunds of later invoices.
const (
	UsageRefund = "usage refund: " // it is such a refund
	Goodwill    = "goodwill: "     // it is in addition to them
)

// CreditNote is an issued credit note.
type CreditNote struct {
	Number, Amount, Reason string
	Issued                 time.Time
}

// Credit issues a credit note for part or all of an invoice.
func Credit(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, req CreditRequest) (*CreditNote, error) {
	record, err := getInvoice(ctx, conn, signer.Tenant(), req.Invoice)
	if err != nil {
		return nil, err
	}
	total, currency := record.GetTotal(), record.GetCurrency()
	b := kind.CreditNoteBody{Invoice: req.Invoice, Reason: req.Reason, Series: req.Series}
	if b.Amount, err = ParseMoney(req.Amount, currency); err != nil {
		return nil, newError(Invalid, "credit amount: %w", err)
	}
	if left := total - record.GetCredited(); b.Amount > left { // the ledger would refuse it too, in cents
		return nil, newError(ExcessCredit, "%s exceeds the invoice's uncredited amount: %s of %s %s",
			req.Amount, FormatMoney(left, currency), FormatMoney(total, currency), currency)
	}
	if strings.HasPrefix(req.Reason, UsageRefund) {
		if err := CheckUsageRefund(ctx, conn, signer.Tenant(), record); err != nil {
			return nil, err
		}
	}
	body, err := b.Encode()
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	r, err := signer.Do(ctx, kind.InvoiceCredit, body, creto.WithAccount(signer.Tenant()))
	if err != nil {
		return nil, err
	}
	n, err := kind.DecodeNumbered(r.Detail)
	if err != nil {
		return nil, fmt.Errorf("decode response: %w", err)
	}
	return &CreditNote{n.Number, FormatMoney(b.Amount, currency), b.Reason, r.Time}, nil
}

// CheckUsageRefund fails if a credit note for an invoice's usage could refund it a second time: a
// wallet or contract has paid for some of it and would get that back, or a later invoice has corrected it.
func CheckUsageRefund(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, record *cretov1.Invoice) error {
	all, err := listInvoices(ctx, conn, tenant, nhi.ID(record.GetCustomer()))
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.GetIssuedIndex() < record.GetIssuedIndex() || other.GetState() == "void" {
			continue
		}
		doc, _, err := FetchDocument(ctx, conn, tenant, other.GetNumber())
		if creto.NotFound(err) { // no invoice refunds a month without these documents
			continue
		}
		if err != nil {
			return err
		}
		if other.GetNumber() != record.GetNumber() {
			if corrects(doc, record.GetNumber()) {
				return newError(RefundedElsewhere, "invoice %s has already corrected the amount of %s", other.GetNumber(), record.GetNumber())
			}
			continue
		}
		for _, b := range doc.Balances {
			if !b.Drawn.IsZero() {
				return newError(RefundedElsewhere, "%s %q has paid for usage of %s, and gets that back if the usage is reversed", b.Type, b.Name, record.GetNumber())
			}
		}
	}
	return nil
}

// corrects reports whether an invoice has a line for the time of an earlier one.
func corrects(inv *invoice.Invoice, number string) bool {
	return slices.ContainsFunc(restatements(inv), func(r invoice.Restatement) bool { return r.Invoice == number }) ||
		slices.ContainsFunc(Fees(inv), func(f invoice.Fee) bool { return CorrectedInvoice(f) == number })
}
