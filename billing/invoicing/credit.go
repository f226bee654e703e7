package invoicing

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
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
		if err := CheckUsageRefund(ctx, conn, signer.Tenant(), record, b.Amount); err != nil {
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

// CheckUsageRefund fails if a credit note for an invoice's usage exceeds what the customer's next invoice
// would refund for it. The amount is in the currency's smallest unit, with tax.
func CheckUsageRefund(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, record *cretov1.Invoice, amount uint64) error {
	r, err := cretov1.NewInvoiceServiceClient(conn).PreviewInvoice(ctx, &cretov1.InvoiceRequest{Tenant: tenant[:], Customer: record.GetCustomer()})
	if err != nil {
		return fmt.Errorf("compute the refund that is due: %w", err)
	}
	next, err := Parse([]byte(r.GetDocument()))
	if err != nil {
		return err
	}
	currency := record.GetCurrency()
	for _, x := range restatements(next) {
		due := x.Difference().Neg()
		if x.Invoice != record.GetNumber() || due.Sign() <= 0 {
			continue
		}
		if due.Less(x.WithoutTax(price.Major(amount, currency), currency)) {
			return newError(NoRefundDue, "the refund that is due for %s is only %s %s", x.Invoice, x.WithTax(due, currency).Fixed(price.CurrencyPlaces(currency)), currency)
		}
		return nil
	}
	return newError(NoRefundDue, "no refund is due for %s: nothing was reversed, it is already refunded, or a wallet or contract gets it back", record.GetNumber())
}
