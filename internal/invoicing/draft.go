package invoicing

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// DraftRequest holds the inputs of a new invoice. Log and Book are required.
type DraftRequest struct {
	Log     Log
	Book    *price.Book
	Details invoice.Details // Buyer defaults to the customer's name, address and tax ID
	Taxes   []price.Tax
	// TaxHook returns additional taxes for the computed invoice. If it fails, so does the draft.
	TaxHook func(context.Context, *invoice.Invoice) ([]price.Tax, error)
	// OnePeriod treats the log as one billing period even if it spans several months.
	OnePeriod bool

	// Customer selects whom to bill. If nil, all of the tenant's usage is priced and the invoice
	// cannot be issued. The remaining fields need a customer.
	Customer      *nhi.ID
	Discounts     []invoice.Discount
	ExtraFees     []invoice.Fee
	Earlier       []Source // issued invoices whose usage this period reverses
	Interim       bool     // the billing period continues after this invoice
	LeaveReversed bool     // report a missing adjustment as a warning
}

// Draft verifies a log and computes its invoice.
func (s *Service) Draft(ctx context.Context, req DraftRequest) (*invoice.Invoice, error) {
	meters, err := s.fetchMeters(ctx, req.Log, req.Book, nil)
	if err != nil {
		return nil, err
	}
	var terms *invoice.Terms
	if req.Customer != nil {
		if terms, err = s.fetchTerms(ctx, &req, meters); err != nil {
			return nil, err
		}
		terms.Discounts = req.Discounts
		terms.Fees = append(terms.Fees, req.ExtraFees...)
		if err := s.addAdjustments(ctx, &req, terms); err != nil {
			return nil, err
		}
	} else if len(req.ExtraFees)+len(req.Earlier)+len(req.Discounts) > 0 || req.Interim {
		return nil, newError(NoCustomer, "extra lines, adjustments, discounts and interim invoices require a customer")
	}
	inv, err := compute(ctx, req.Log, req.Book, meters, req.Taxes, terms)
	if err != nil {
		return nil, err
	}
	if terms == nil {
		if err := s.checkTenantMonth(&req); err != nil {
			return nil, err
		}
	}
	inv.Details = req.Details
	inv.Details.Salt = rand.Text()
	if req.TaxHook != nil {
		more, err := req.TaxHook(ctx, inv)
		if err != nil {
			return nil, err
		}
		if err := inv.Tax(req.Book, slices.Concat(req.Taxes, more)); err != nil {
			return nil, newError(Invalid, "apply taxes: %w", err)
		}
	}
	s.warnUnreturned(inv)
	for _, u := range inv.Unpriced {
		why := "no charge in the price book matches it"
		if strings.HasPrefix(u.Units, "-") {
			why = "it reverses usage from an earlier period and belongs on that customer's invoice as an adjustment"
		}
		s.warn(Notice, "not in the total: %s: %s", u, why)
	}
	return inv, nil
}

// Simulate prices all usage in a log, without customer terms or taxes.
func (s *Service) Simulate(ctx context.Context, log Log, book *price.Book) (price.Invoice, error) {
	meters, err := s.fetchMeters(ctx, log, book, nil)
	if err != nil {
		return price.Invoice{}, err
	}
	inv, err := compute(ctx, log, book, meters, nil, nil)
	if err != nil {
		return price.Invoice{}, err
	}
	return inv.Rated(book)
}

// compute verifies a log and prices it. The invoice is one only if the log's proof holds.
func compute(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, taxes []price.Tax, terms *invoice.Terms) (*invoice.Invoice, error) {
	h := log.Header()
	draft := invoice.NewDraft(book)
	if err := draft.Define(meters); err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	if terms != nil {
		if err := draft.Bill(terms); err != nil {
			return nil, newError(Invalid, "%w", err)
		}
	}
	var err error
	var r *verify.Report
	for again := true; again; again = draft.Again() {
		r, err = log.Verify(ctx, draft.Add)
		if err != nil {
			return nil, err
		}
	}
	p := invoice.Period{
		Tenant: h.Tenant.String(), From: time.Unix(0, h.From), To: time.Unix(0, h.To), Log: invoice.Interval{First: h.A, End: h.B, Leaves: r.Period.Leaves},
	}
	inv, err := draft.Finish(p, taxes)
	if err != nil {
		return nil, newError(Invalid, "price the log: %w", err)
	}
	return inv, nil
}
