package invoicing

import (
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// Correction is the result of Rerate. At most one of Credit and Charge is set.
type Correction struct {
	BookSHA256 string
	Changes    []invoice.Change // ends with the net amount and the total
	Credit     string           // amount of the credit note to issue, including tax
	Charge     string           // amount to add to the next invoice, before tax
}

// Rerate prices an invoice's usage with req.Book and returns the difference. It changes nothing.
func (s *Service) Rerate(ctx context.Context, req Source) (*Correction, error) {
	given := req.Invoice
	taxes, err := taxesOf(given)
	if err != nil {
		return nil, err
	}
	if req.Log, err = logOf(given, req.Log); err != nil {
		return nil, err
	}
	terms, err := s.ratedByPeriods(ctx, req, given.Terms)
	if err != nil {
		return nil, err
	}
	terms, last, err := s.withBook(ctx, req, terms)
	if err != nil {
		return nil, err
	}
	meters, err := s.fetchMeters(ctx, req.Log, invoice.AllCharges(last, terms), given.Meters)
	if err != nil {
		return nil, err
	}
	rerated, err := compute(ctx, req.Log, last, meters, taxes, terms)
	if err != nil {
		return nil, err
	}
	if err := CheckNoGuess(rerated, s.Quantities(ctx, rerated, req.Book)); err != nil {
		return nil, err
	}
	changes, err := invoice.Changes(given, rerated)
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	c := &Correction{BookSHA256: invoice.RefOf(req.Book).SHA256, Changes: changes}
	net, total := changes[len(changes)-2], changes[len(changes)-1]
	if excess, overbilled := strings.CutPrefix(total.Difference, "-"); overbilled {
		c.Credit = price.MustParse(excess).String()
	} else if price.MustParse(net.Difference).Sign() > 0 {
		c.Charge = net.Difference
	}
	return c, nil
}

// ratedByPeriods adds the subscription's periods to the terms of an invoice that follows them
// without stating them. Under other prices, calendar months and its correction can give another amount.
func (s *Service) ratedByPeriods(ctx context.Context, src Source, terms *invoice.Terms) (*invoice.Terms, error) {
	if terms == nil || terms.Interim {
		return terms, nil
	}
	periods, err := s.periodsOf(ctx, src.Invoice)
	_, corrected := terms.Correction()
	if err != nil && corrected {
		return nil, fmt.Errorf("the invoice has a correction for included units, which depends on the prices: %w", err)
	}
	isCorrectedDraft := corrected && src.Invoice.Details.Number == ""
	if !periods.adjustByPeriods && !isCorrectedDraft {
		return terms, nil
	}
	missing, err := missingAllowances(src, periods.all)
	if err != nil {
		return nil, err
	}
	src.Invoice = new(*src.Invoice) // leave the caller's invoice unchanged
	src.Invoice.Terms = terms
	if terms, err = withBilled(src, periods); err != nil {
		return nil, err
	}
	return terms.WithAllowances(missing), nil
}
