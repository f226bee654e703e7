package invoicing

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// StatesPeriods reports whether an invoice has the fields about included units that release 0.7 cannot read.
func StatesPeriods(inv *invoice.Invoice) bool {
	t := inv.Terms
	return len(t.Allowances) > 0 || t.Billed != nil && len(t.Billed.Allowances) > 0 || slices.ContainsFunc(t.Fees, adjustsByPeriods)
}

func adjustsByPeriods(f invoice.Fee) bool {
	return f.Adjusts != nil && len(f.Adjusts.Allowances)+len(f.Adjusts.Used) > 0
}

// UnreadableWarning tells a client that may be release 0.7 why it cannot read an invoice. detail may be empty.
func UnreadableWarning(detail string) *Error {
	return &Error{Code: Notice, Err: fmt.Errorf(
		"release 0.7 cannot read this invoice, because it states the periods of included units%s; use a newer CLI to make, download and verify it", detail)}
}

// WithoutPeriods returns a draft in the form that release 0.7 reads, if that has the same amounts.
// Otherwise it warns, and returns inv, which is the draft of req.
func (s *Service) WithoutPeriods(ctx context.Context, req DraftRequest, inv *invoice.Invoice) (*invoice.Invoice, error) {
	if !StatesPeriods(inv) {
		return inv, nil
	}
	var detail string
	if billed := inv.Terms.Billed; billed == nil || len(billed.Allowances) == 0 {
		req.byCalendarMonth = true
		old, err := s.quiet().Draft(ctx, req)
		if err != nil || sameAmounts(inv, old) && sameAdjustments(inv.Terms, old.Terms) {
			return old, err
		}
		detail = fmt.Sprintf(": its total is %s %s, but calendar months give %s%s", inv.Total, inv.Currency, old.Total, absorbed(inv, old))
	}
	s.warn(Notice, "%w", UnreadableWarning(detail).Err)
	return inv, nil
}

func (s *Service) quiet() *Service { return New(Config{Call: s.cfg.Call}) }

// ReviewAdjustments warns if a draft's adjustments differ from those that the subscription's periods
// give. req needs a log with the draft's header, and FindEarlier.
func (s *Service) ReviewAdjustments(ctx context.Context, req DraftRequest, inv *invoice.Invoice) error {
	right := *inv.Terms
	right.Fees = nil
	if err := s.quiet().addAdjustments(ctx, &req, &right); err != nil {
		return err
	}
	if slices.ContainsFunc(right.Fees, adjustsByPeriods) && !sameAdjustments(inv.Terms, &right) {
		s.warn(WrongIncluded, "%s has the wrong adjustments, because it applies included units by calendar month as release 0.7 does: "+
			"they come to %s %s, but the subscription's periods give %s", invoiceName(inv), adjusted(inv.Terms), inv.Currency, adjusted(&right))
	}
	return nil
}

func adjusted(t *invoice.Terms) (sum price.Decimal) {
	for _, f := range t.Fees {
		if f.Adjusts != nil {
			sum = sum.Add(priceOf(f))
		}
	}
	return sum
}

// priceOf takes an invalid price in a client's draft as zero. Such an invoice does not verify.
func priceOf(f invoice.Fee) price.Decimal {
	n, _ := price.Parse(f.Price)
	return n
}

// sameAdjustments also compares what they return to wallets and contracts.
func sameAdjustments(a, b *invoice.Terms) bool {
	effects := func(t *invoice.Terms) (list []string) {
		for _, f := range t.Fees {
			if f.Adjusts != nil && (!priceOf(f).IsZero() || len(f.Adjusts.Funds) > 0) {
				list = append(list, fmt.Sprint(f.Adjusts.SHA256, priceOf(f), f.Adjusts.Funds))
			}
		}
		return slices.Sorted(slices.Values(list))
	}
	return slices.Equal(effects(a), effects(b))
}
