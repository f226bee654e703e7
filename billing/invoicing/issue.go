package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Submitter signs and submits events for one tenant. [creto.Agent] implements it.
type Submitter interface {
	Tenant() nhi.ID
	Do(ctx context.Context, kind string, body []byte, opts ...creto.EventOption) (*creto.Result, error)
}

// IssueRequest asks the ledger to number a drafted invoice.
type IssueRequest struct {
	Invoice *invoice.Invoice
	Series  string // prefix of the number; empty for the default
	// LeaveUnpriced allows usage without a price. No later invoice will bill that usage.
	LeaveUnpriced bool
	// Quantities formats the usage in errors. It can be nil.
	Quantities Quantities
}

// Validate runs the checks of Issue that need no connection.
func (r IssueRequest) Validate() error {
	_, err := r.Body()
	return err
}

// Body checks the request and returns the body of its invoice.issue event.
func (r IssueRequest) Body() (*kind.InvoiceBody, error) {
	d := r.Invoice.Details
	if d.Preview {
		return nil, newError(IsPreview, "cannot issue a preview: its period had not ended when it was made")
	}
	if usage := r.unpricedUsage(); usage != "" {
		return nil, newError(Unpriced, "some usage has no price, and no later invoice would bill it: %s", usage)
	}
	if err := CheckNoGuess(r.Invoice, r.Quantities); err != nil {
		return nil, err
	}
	body, err := issueBody(r.Invoice)
	if err != nil {
		return nil, err
	}
	if d.Salt == "" && d.Seller+d.Buyer+d.Note != "" {
		return nil, newError(NoSalt, "the invoice has no salt, so its hash could reveal the names in it")
	}
	body.Series = r.Series
	if err := body.Check(); err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	return body, nil
}

// Issue records an invoice on the ledger and sets the number and date in req.Invoice. It is
// idempotent: an invoice that is already issued keeps its number.
func Issue(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, req IssueRequest) (*cretov1.Invoice, error) {
	body, err := req.Body()
	if err != nil {
		return nil, err
	}
	record, err := issueOnce(ctx, conn, signer, body, req.Invoice)
	if err != nil {
		return nil, err
	}
	SetIssued(req.Invoice, record)
	return record, nil
}

// SetIssued writes the number, date and credit that the ledger assigned into an invoice.
func SetIssued(inv *invoice.Invoice, record *cretov1.Invoice) {
	inv.Details.Number, inv.Details.Issued = record.GetNumber(), issueDate(record.GetIssuedNs())
	inv.Details.Credit = creditOf(record)
}

// creditOf formats the credit that an invoice has used, or returns "".
func creditOf(record *cretov1.Invoice) string {
	if record.GetCreditApplied() == 0 || record.GetRefund() {
		return ""
	}
	return FormatMoney(record.GetCreditApplied(), record.GetCurrency())
}

// FetchIssued returns the record of an invoice whose event was accepted with a detail. Only the ledger
// knows how much credit it has used.
func FetchIssued(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, detail []byte) (*cretov1.Invoice, error) {
	n, err := kind.DecodeNumbered(detail)
	if err != nil {
		return nil, fmt.Errorf("decode response: %w", err)
	}
	record, err := getInvoice(ctx, conn, tenant, n.Number)
	if err != nil {
		return nil, fmt.Errorf("the invoice was issued as %s, but cannot be read; try again to get its files: %w", n.Number, err)
	}
	return record, nil
}

// CheckNoGuess refuses to bill usage at a price that nobody has chosen, and that is deliberately too
// high: a family's fallback price, or a generated ceiling. q can be nil.
func CheckNoGuess(inv *invoice.Invoice, q Quantities) error {
	for _, item := range inv.Items {
		if err := guessedPrice(item, q); err != nil {
			return err
		}
	}
	return nil
}

// guessedPrice returns why an item cannot be billed, or nil.
func guessedPrice(item invoice.Item, q Quantities) *Error {
	switch {
	case price.IsEstimate(item.Charge):
		return newError(EstimatedPrice, "item %q is for a model that the price book does not list, and an invoice cannot bill an estimate", item.Charge)
	case item.Charge != price.GeneratedCeilingID(item.Meter) || item.Events == 0:
		return nil
	}
	usage := q.format(item.Meter, item.Units) + " of " + item.Meter
	var parts []string
	for _, s := range item.Steps {
		if s.Part != "" && !slices.Contains(parts, s.Part) {
			parts = append(parts, s.Part)
		}
	}
	if len(parts) > 0 {
		usage += " (" + summarize(parts) + ")"
	}
	return newError(Ceiling, "the price book does not list %s, and an invoice cannot bill the generated ceiling %q", usage, item.Charge)
}

// maxNamed is how many kinds of unpriced usage are named one by one: a book may know none of thousands of models.
const maxNamed = 20

// UnpricedUsage summarizes the billable usage that has no price. It returns "" if there is none.
func UnpricedUsage(inv *invoice.Invoice, q Quantities) string {
	var list []string
	for _, u := range allUnpriced(inv) {
		if u.Owed() {
			list = append(list, q.unpriced(u))
		}
	}
	return summarize(list)
}

// allUnpriced returns the usage without a price in an invoice's own time and in those that it restates.
func allUnpriced(inv *invoice.Invoice) []invoice.Unknown {
	list := slices.Clone(inv.Unpriced)
	for _, r := range restatements(inv) {
		if !r.Left {
			list = append(list, r.Unpriced...)
		}
	}
	return list
}

// unpricedUsage returns the usage without a price that stops the invoice.
func (r IssueRequest) unpricedUsage() string {
	if r.LeaveUnpriced {
		return ""
	}
	return UnpricedUsage(r.Invoice, r.Quantities)
}

// summarize joins the first maxNamed items and counts the rest.
func summarize(list []string) string {
	if more := len(list) - maxNamed; more > 0 {
		list = append(list[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, "; ")
}

// issueOnce issues an invoice unless it is: a command that ended before it wrote its file can be run again.
func issueOnce(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, body *kind.InvoiceBody, inv *invoice.Invoice) (*cretov1.Invoice, error) {
	tenant, rpc := signer.Tenant(), cretov1.NewBillingServiceClient(conn)
	billed := &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: body.Customer[:], TimeNs: body.From}}
	r, err := rpc.GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: tenant[:], Which: billed})
	if err == nil && string(r.GetInvoice().GetSha256()) == string(body.SHA256[:]) {
		return r.GetInvoice(), nil
	}
	if err != nil && status.Code(err) != codes.NotFound {
		return nil, err
	}
	b, err := body.Encode()
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	opts := []creto.EventOption{creto.WithAccount(tenant)}
	stored, err := BookStored(ctx, conn, tenant, body.Book)
	if err != nil {
		return nil, err
	}
	if packed := Pack(inv); stored && packed != nil {
		opts = append(opts, creto.WithAddendum(packed))
	}
	done, err := signer.Do(ctx, kind.InvoiceIssue, b, opts...)
	if err != nil {
		return nil, err
	}
	return FetchIssued(ctx, conn, tenant, done.Detail)
}

// UnnumberedRecord returns an invoice's record without what the ledger adds to its body.
func UnnumberedRecord(body *kind.InvoiceBody) *cretov1.Invoice {
	return &cretov1.Invoice{
		Sha256: body.SHA256[:], Customer: body.Customer[:], FromNs: body.From, ToNs: body.To, Currency: body.Currency, Total: body.Total,
		Interim: body.Interim, Refund: body.Refund, State: "issued", FirstIndex: body.First, EndIndex: body.End, Book: body.Book[:],
	}
}

// issueBody is what the ledger has to know of an invoice.
func issueBody(inv *invoice.Invoice) (*kind.InvoiceBody, error) {
	ref, err := parseRef(inv)
	if err != nil {
		return nil, err
	}
	if inv.Terms == nil {
		return nil, newError(NoCustomer, "the invoice has no customer: it covers all of the tenant's usage")
	}
	customer, err := nhi.ParseID(inv.Terms.Customer)
	if err != nil {
		return nil, newError(Invalid, "read invoice: customer: %w", err)
	}
	funds, err := inv.Drawdowns()
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	amount, refund := strings.CutPrefix(inv.Total, "-")
	total, err := ParseMoney(amount, inv.Currency)
	if err != nil {
		return nil, newError(Invalid, "total of the invoice: %w", err)
	}
	prices, err := bookSpans(inv.Terms)
	if err != nil {
		return nil, err
	}
	body := &kind.InvoiceBody{
		SHA256: inv.Hash(), Customer: customer, From: ref.from, To: ref.to, First: inv.Log.First, End: inv.Log.End, Book: ref.book, Currency: inv.Currency, Total: total,
		Funds: funds, Interim: inv.Terms.Interim, Refund: refund, Prices: prices,
	}
	if inv.Terms.Finalized != nil { // the record has no due date below level.CustomerTerms
		if _, err := time.Parse(time.DateOnly, inv.Details.Due); err == nil {
			body.Due = inv.Details.Due
		} else if inv.Details.Due == "" {
			body.DaysToPay = inv.Details.DaysToPay
		}
	}
	return body, nil
}

func issueDate(ns int64) string { return time.Unix(0, ns).UTC().Format(time.DateOnly) }
