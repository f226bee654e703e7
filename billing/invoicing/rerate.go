package invoicing

import (
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// RerateRequest asks what an invoice would total under Source.Book.
type RerateRequest struct {
	Source
	// RefreshPayers uses the ledger's current assignment of usage to customers, and deducts
	// existing credit notes from the result.
	RefreshPayers bool
}

// Correction is the result of Rerate. At most one of Credit and Charge is set.
type Correction struct {
	BookSHA256 string
	Changes    []invoice.Change // ends with the net amount and the total
	Credit     string           // amount of the credit note to issue, including tax
	Charge     string           // amount to add to the next invoice, before tax
}

// Rerate prices an invoice's usage again and returns the difference. It changes nothing.
func (s *Service) Rerate(ctx context.Context, req RerateRequest) (*Correction, error) {
	given := req.Invoice
	taxes, err := taxesOf(given)
	if err != nil {
		return nil, err
	}
	if err := checkPeriod(given, req.Log); err != nil {
		return nil, err
	}
	meters, err := s.fetchMeters(ctx, req.Log, req.Book, given.Meters)
	if err != nil {
		return nil, err
	}
	terms := given.Terms
	var credited price.Decimal
	if req.RefreshPayers {
		if terms, err = s.refreshPayers(ctx, req.Source, meters); err != nil {
			return nil, err
		}
		if credited, err = s.fetchCredited(ctx, req.Source); err != nil {
			return nil, err
		}
	}
	if terms, err = s.ratedByPeriods(ctx, req.Source, terms); err != nil {
		return nil, err
	}
	rerated, err := compute(ctx, req.Log, req.Book, meters, taxes, terms)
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
	c := &Correction{BookSHA256: rerated.Book.SHA256, Changes: changes}
	net, total := changes[len(changes)-2], changes[len(changes)-1]
	if excess, overbilled := strings.CutPrefix(total.Difference, "-"); overbilled {
		if left := price.MustParse(excess).Sub(credited); left.Sign() > 0 {
			c.Credit = left.String()
		} else {
			s.warn(Notice, "the difference is already refunded: the invoice's credit notes total %s", credited)
		}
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

// refreshPayers returns an invoice's terms with the usage that is now assigned to its customer.
func (s *Service) refreshPayers(ctx context.Context, src Source, meters []aggregate.Meter) (*invoice.Terms, error) {
	if src.Invoice.Terms == nil {
		return nil, newError(NoCustomer, "cannot look up payers: the invoice has no customer")
	}
	terms := *src.Invoice.Terms
	if terms.Opening != nil {
		return nil, newError(NeedsHistory, "cannot look up payers: the invoice has a recurring meter, whose opening level depends on earlier payers too")
	}
	customer, err := nhi.ParseID(terms.Customer)
	if err != nil {
		return nil, newError(Invalid, "read invoice: customer: %w", err)
	}
	current, err := s.fetchTerms(ctx, &DraftRequest{Log: src.Log, Book: src.Book, Customer: &customer, OnePeriod: true}, meters)
	if err != nil {
		return nil, err
	}
	terms.Usage = current.Usage
	return &terms, nil
}

// fetchCredited returns the sum of an invoice's credit notes, or zero if it was not issued.
func (s *Service) fetchCredited(ctx context.Context, src Source) (credited price.Decimal, err error) {
	number := src.Invoice.Details.Number
	if number == "" {
		return credited, nil
	}
	err = s.call(ctx, func(ctx context.Context, cl Client) error {
		record, err := getInvoice(ctx, cl, src.Log.Header().Tenant, number)
		if creto.NotFound(err) {
			return nil
		}
		if err == nil {
			credited, err = price.Parse(FormatMoney(record.GetCredited(), src.Invoice.Currency))
		}
		return err
	})
	return credited, err
}
