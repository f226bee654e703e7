package invoicing

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/invoice"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Statuses of an invoice and of its price book. The values appear in machine-readable output.
const (
	NotChecked = "not checked" // the ledger was not reachable

	Preview   = "preview"
	Draft     = "draft"
	NotIssued = "not issued" // the invoice has a number that is not on the ledger

	InForce    = "in force"
	NotInForce = "not in force"
)

// CheckResult describes an invoice whose figures are correct.
type CheckResult struct {
	Invoice    *invoice.Invoice // as recomputed, without Details
	BookStatus string
	State      string   // the ledger's state, such as "paid", or one of the statuses above
	Unverified []string // inputs that were taken from the invoice itself
}

// Check recomputes an invoice and, when online, compares it with the ledger. An adjustment is
// recomputed only if the invoice that it corrects is in earlier.
func (s *Service) Check(ctx context.Context, src Source, earlier []Source) (*CheckResult, error) {
	given := src.Invoice
	taxes, err := taxesOf(given)
	if err != nil {
		return nil, err
	}
	if err := checkPeriod(given, src.Log); err != nil {
		return nil, err
	}
	inv, err := compute(ctx, src.Log, src.Book, given.Meters, taxes, given.Terms)
	if err != nil {
		return nil, err
	}
	if d := invoice.Diff(given, inv); d != "" {
		return nil, newError(AmountMismatch, "the invoice is wrong: %s", d)
	}
	metersChecked, err := s.checkMeters(ctx, src.Log, src.Book, inv)
	if err != nil {
		return nil, err
	}
	if err := s.checkAdjustments(ctx, earlier, inv); err != nil {
		return nil, err
	}
	r := &CheckResult{Invoice: inv}
	if r.BookStatus, err = s.BookStatus(ctx, inv); err != nil {
		return nil, err
	}
	if r.State, err = s.ledgerState(ctx, given); err != nil {
		return nil, err
	}
	onLedger := r.State != NotChecked && r.State != NotIssued && r.State != DraftState(given)
	r.Unverified = inv.Stated(metersChecked, onLedger)
	return r, nil
}

// DraftState is the state of an invoice that has no number on the ledger.
func DraftState(inv *invoice.Invoice) string {
	if inv.Details.Preview {
		return Preview
	}
	return Draft
}

// ledgerState says how an invoice stands on the ledger. What is known there under its number has to be exactly this invoice.
func (s *Service) ledgerState(ctx context.Context, inv *invoice.Invoice) (string, error) {
	if s.offline() {
		return NotChecked, nil
	}
	if inv.Details.Number == "" {
		return DraftState(inv), nil
	}
	ref, err := parseRef(inv)
	if err != nil {
		return "", err
	}
	var known *cretov1.Invoice
	var funds string // in what they differ
	err = s.call(ctx, func(ctx context.Context, cl Client) error {
		of := &cretov1.GetInvoiceRequest_Number{Number: inv.Details.Number}
		r, err := cretov1.NewBillingServiceClient(cl).GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: ref.tenant[:], Which: of})
		if known = r.GetInvoice(); err == nil && matchesRecord(inv, known) {
			funds, err = checkFunds(ctx, cl, ref.tenant[:], inv, known)
		}
		return err
	})
	hash := inv.Hash()
	switch c := status.Code(err); {
	case c == codes.NotFound || c == codes.InvalidArgument:
		s.warn(Notice, "invoice %s is not on the ledger: it was never issued, or another system numbered it", inv.Details.Number)
		return NotIssued, nil
	case err != nil:
		s.warn(Notice, "ledger record not checked: %w", err)
		return NotChecked, nil
	case string(known.GetSha256()) != string(hash[:]) || !matchesRecord(inv, known):
		return "", newError(RecordMismatch, "the ledger has a different invoice %s: total %s %s, hash %x", inv.Details.Number,
			FormatMoney(known.GetTotal(), known.GetCurrency()), known.GetCurrency(), known.GetSha256())
	case inv.Details.Issued != issueDate(known):
		return "", newError(RecordMismatch, "invoice %s was issued on %s, but the document says %q", inv.Details.Number, issueDate(known), inv.Details.Issued)
	case funds != "":
		return "", newError(FundMismatch, "the invoice's wallets or contracts differ from the ledger: %s", funds)
	}
	return known.GetState(), nil
}

// matchesRecord says whether what was signed beside an invoice's hash is what the invoice says.
func matchesRecord(inv *invoice.Invoice, known *cretov1.Invoice) bool {
	b, err := issueBody(inv)
	return err == nil && b.Customer.String() == idString(known.GetCustomer()) && b.Total == known.GetTotal() && b.Currency == known.GetCurrency() &&
		b.From == known.GetFromNs() && b.To == known.GetToNs() && string(b.Book[:]) == string(known.GetBook()) && b.Interim == known.GetInterim() && b.Refund == known.GetRefund()
}
