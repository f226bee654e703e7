package invoicing

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Statuses of an invoice and of its price book. The values appear in machine-readable output.
const (
	NotChecked = "not checked" // the ledger was not reachable

	Preview   = "preview"
	Draft     = "draft"
	Issued    = "issued"
	WasIssued = "issued; not checked for a later void or credit"
	NotIssued = "not issued" // the invoice has a number that is not on the ledger

	InForce    = "in force"
	NotInForce = "not in force"
)

// CheckResult describes an invoice whose figures follow from its stated terms.
type CheckResult struct {
	Invoice    *invoice.Invoice // as recomputed, without Details
	BookStatus string
	State      string   // the ledger's state, such as "paid", or one of the statuses above
	Unverified []string // inputs that were taken from the invoice itself
	Wrong      bool     // the rules of an earlier release gave a wrong amount, which a warning states
}

// Check recomputes an invoice and compares its terms with the records in the log. When online, it
// also compares the invoice with the ledger. An adjustment of release 0.8 is recomputed only if the
// invoice that it corrects is in earlier.
func (s *Service) Check(ctx context.Context, src Source, earlier []Source) (*CheckResult, error) {
	r, err := s.check(ctx, src, earlier)
	if _, isEvidence := src.Log.(*Evidence); err != nil && !isEvidence {
		err = s.explainLostLog(ctx, src, err)
	}
	return r, err
}

func (s *Service) check(ctx context.Context, src Source, earlier []Source) (*CheckResult, error) {
	r, cfg, outer := new(CheckResult), s.cfg, s.cfg.Warn
	cfg.Warn = func(w *Error) {
		r.Wrong = r.Wrong || w.Code == WrongIncluded || w.Code == WrongAdjustment
		if outer != nil {
			outer(w)
		}
	}
	s = New(cfg)
	given := src.Invoice
	taxes, err := taxesOf(given)
	if err != nil {
		return nil, err
	}
	if src.Log, err = logOf(given, src.Log); err != nil {
		return nil, err
	}
	if err := s.loadBooks(ctx, src.Log.Header().Tenant, given.Terms, src.books()); err != nil {
		return nil, err
	}
	log := &recordingLog{Log: src.Log}
	inv, err := compute(ctx, log, src.Book, given.Meters, taxes, given.Terms)
	if err != nil {
		return nil, err
	}
	if d := invoice.Diff(given, inv); d != "" && given.Book.SHA256 != inv.Book.SHA256 {
		return nil, newError(AmountMismatch, "the invoice names another price book: its book.sha256 is %s; `creto price show HASH` prints that book", given.Book.SHA256)
	} else if d != "" {
		return nil, newError(AmountMismatch, "the invoice is wrong: %s", d)
	}
	var done checked
	if done.meters, err = s.checkMeters(ctx, src.Log, invoice.AllCharges(src.Book, inv.Terms), inv); err != nil {
		return nil, err
	}
	past := log.history
	if evidence, ok := src.Log.(*Evidence); ok {
		past, done.selected, done.redacted = evidence.history, true, evidence.redacted
		if done.issued, err = evidence.checkIssue(given); err != nil {
			return nil, err
		}
	}
	if err := past.check(ctx, given, src, &done); err != nil {
		return nil, err
	}
	if done.aboutIncluded, err = s.checkIncluded(ctx, src, &done); err != nil {
		return nil, err
	}
	adjustments, err := s.checkAdjustments(ctx, earlier, inv)
	if err != nil {
		return nil, err
	}
	restated, err := checkRestated(ctx, src, inv, &done)
	if err != nil {
		return nil, err
	}
	r.Invoice = inv
	if r.BookStatus, err = s.BookStatus(ctx, inv); err != nil {
		return nil, err
	}
	if r.State, err = s.ledgerState(ctx, given); err != nil {
		return nil, err
	}
	onLedger := false
	switch {
	case r.State != NotChecked && r.State != NotIssued && r.State != DraftState(given):
		done.issued, done.funds, onLedger = true, true, true
	case done.issued: // the ledger accepts an invoice only under a book that is in force
		r.State, r.BookStatus = WasIssued, InForce
	}
	stated := *inv
	stated.Details = given.Details
	r.Unverified = slices.Concat(done.unverified(&stated), unverifiedCharges(src), adjustments, restated)
	if credit := given.Details.Credit; credit != "" && !onLedger {
		r.Unverified = append(r.Unverified, "that credit has paid "+credit+" of the total")
	}
	if slices.ContainsFunc(inv.Books(), func(b invoice.BookRef) bool { return b.Approval == price.OnePerson }) {
		r.Unverified = append(r.Unverified, "that a second person approved the prices: the book has one-person pricing")
	}
	return r, nil
}

// checked says which inputs of an invoice were compared with the log or the ledger.
type checked struct {
	meters, funds, issued bool
	selected              bool            // the issuer chose the events, so some may be missing
	redacted              int             // events from which the issuer has removed its costs
	included              bool            // included units, and whether the customer had a plan
	subscriptions         map[string]bool // by ID: the fees of these
	restated              map[int]bool    // by position: the fees and included units of these

	stored        bool                // terms.stored
	laterTerms    bool                // the customer's terms changed between the draft and the evidence
	periods       []invoice.Allowance // as the log's records give them, without their earlier use
	aboutIncluded string              // what is unverified of the included units
}

// unverified lists the inputs that rest on the issuer's statement alone.
func (c *checked) unverified(inv *invoice.Invoice) (list []string) {
	note := func(applies bool, format string, args ...any) {
		if applies {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	note(c.selected, "that no event or record was left out; an auditor checks this with --log")
	note(c.redacted > 0, "the contents of %d events, from which the issuer has removed its own costs; an auditor checks them with --log", c.redacted)
	note(!c.meters, "meter definitions")
	if t := inv.Terms; t != nil {
		ref, _ := parseLogRef(inv) // Check has parsed it
		note(true, "which accounts and external IDs belong to the customer, and their trials")
		for _, f := range t.Fees {
			note(f.Adjusts == nil && !c.subscriptions[f.Subscription], "%s", describeFee(f))
		}
		note(c.aboutIncluded != "", "%s", c.aboutIncluded)
		note(slices.ContainsFunc(t.Allowances, func(a invoice.Allowance) bool { return ref.from > a.From.UnixNano() }),
			"how many included units were used before the period")
		note(len(t.Prices) > 0, "when each price book applies to the customer")
		note(t.Opening != nil, "the levels of recurring meters at the start of the period")
		note(t.Billed != nil, "the part of the period that was billed before")
		note(len(t.Discounts) > 0 && !c.confirms(inv, invoice.PartDiscounts), "discounts")
		note(!c.funds, "wallets and contracts")
		note(len(t.Shifts) > 0, "by how much restated months change wallets and contracts")
		note(t.Known != 0, "which records the invoice counts, and which it leaves to the next one (terms.known)")
		note(t.Known != 0, "from which event on the rules of feature level 9 apply, if any (terms.finalized)")
		note(t.EventTime != nil, "until when late usage counts on this invoice (terms.event_time)")
		note(len(t.SellerCosts) > 0, "which meters are the issuer's costs, and are not billed (terms.seller_costs)")
	}
	list = append(list, c.unverifiedTerms(inv)...)
	note(!c.issued, "number, dates, seller, buyer and note")
	return list
}

func describeFee(f invoice.Fee) string { return fmt.Sprintf("line %q (%s)", f.Name, f.Amount) }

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
	switch {
	case isAbsent(err) || status.Code(err) == codes.InvalidArgument:
		s.warn(Notice, "invoice %s is not on the ledger: it was never issued, or another system numbered it", inv.Details.Number)
		return NotIssued, nil
	case err != nil:
		s.warn(Notice, "could not check whether invoice %s was issued: %w", inv.Details.Number, explainHidden(err))
		return NotChecked, nil
	case string(known.GetSha256()) != string(hash[:]) || !matchesRecord(inv, known):
		return "", newError(RecordMismatch, "the ledger has a different invoice %s: total %s %s, hash %x", inv.Details.Number,
			FormatMoney(known.GetTotal(), known.GetCurrency()), known.GetCurrency(), known.GetSha256())
	case inv.Details.Issued != issueDate(known.GetIssuedNs()):
		return "", newError(RecordMismatch, "invoice %s was issued on %s, but the document says %q", inv.Details.Number, issueDate(known.GetIssuedNs()), inv.Details.Issued)
	case inv.Details.Credit != creditOf(known):
		return "", newError(RecordMismatch, "invoice %s has used a credit of %q, but the document says %q", inv.Details.Number, creditOf(known), inv.Details.Credit)
	case funds != "":
		return "", newError(FundMismatch, "the invoice's wallets or contracts differ from the ledger: %s", funds)
	}
	return known.GetState(), nil
}

// isAbsent reports whether the ledger lacks a billing record. A node also answers NotFound, with
// another message, to a caller who may not see the tenant.
func isAbsent(err error) bool {
	s, ok := errors.AsType[statusError](err)
	return ok && s.GRPCStatus().Code() == codes.NotFound && s.GRPCStatus().Message() == billing.ErrNotFound.Error()
}

type statusError interface {
	error
	GRPCStatus() *status.Status
}

// explainHidden words the NotFound of a tenant that the caller cannot see.
func explainHidden(err error) error {
	if status.Code(err) == codes.NotFound {
		return errors.New("the cluster does not show the invoice's tenant; sign in, or pass a token of that tenant")
	}
	return err
}

// matchesRecord says whether what was signed beside an invoice's hash is what the invoice says.
func matchesRecord(inv *invoice.Invoice, known *cretov1.Invoice) bool {
	b, err := issueBody(inv)
	return err == nil && b.Customer.String() == idString(known.GetCustomer()) && b.Total == known.GetTotal() && b.Currency == known.GetCurrency() &&
		b.From == known.GetFromNs() && b.To == known.GetToNs() && string(b.Book[:]) == string(known.GetBook()) && b.Interim == known.GetInterim() && b.Refund == known.GetRefund()
}
