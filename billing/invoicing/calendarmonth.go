package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// An invoice by calendar month states no periods. Stored ones can have a line that corrects the amount
// (invoice.IncludedCorrection), and plain fees in place of adjustments that settle subscription changes.
// Those come before discounts and funds, and the last one makes up for the discounts. No draft has
// this form, but later invoices build on it.

// StatesPeriods reports whether an invoice states a subscription's periods, or an adjustment by them.
func StatesPeriods(inv *invoice.Invoice) bool {
	t := inv.Terms
	return len(t.Allowances) > 0 || t.Billed != nil && len(t.Billed.Allowances) > 0 || slices.ContainsFunc(t.Fees, adjustsByPeriods)
}

func adjustsByPeriods(f invoice.Fee) bool {
	a := f.Adjusts
	return a != nil && (len(a.Allowances)+len(a.Billed)+len(a.Used)+len(a.BilledUsed) > 0 || a.Inclusion != nil || a.TakesBack || a.Draws)
}

// billedCorrection names the fee that subtracts the previous invoice's invoice.IncludedCorrection.
// An invoice computes its whole billing period again, and its items subtract only the earlier items.
const billedCorrection = invoice.IncludedCorrection + ", billed before"

func isBilledCorrection(f invoice.Fee) bool {
	return f.Subscription == "" && f.Name == billedCorrection
}

// hasUpperCaseHash reports the mark of a stored adjustment that was restated, or that depends on
// periods which the invoice does not state.
func hasUpperCaseHash(a *invoice.Adjustment) bool { return a.SHA256 != strings.ToLower(a.SHA256) }

func isAdjustment(f invoice.Fee) bool { return f.Adjusts != nil }

func (s *Service) quiet() *Service { return New(Config{Call: s.cfg.Call}) }

// ReviewAdjustments warns if a draft's adjustments differ from those that the subscription's periods
// give. req needs a log with the draft's header and FindEarlier.
func (s *Service) ReviewAdjustments(ctx context.Context, req DraftRequest, inv *invoice.Invoice) error {
	right := *inv.Terms
	right.Fees = nil
	if len(right.Funds) > 0 && right.Billed != nil { // it subtracts the invoice before it by the periods, whatever it states
		periods, err := s.periodsOf(ctx, inv)
		if err != nil {
			return err
		}
		if periods.billedStored {
			right.Billed = new(*right.Billed)
			right.Billed.Allowances = periods.billed
			right.Billed.Included = withoutMeters(slices.Clone(right.Billed.Included), periods.billed)
		}
	}
	if err := s.quiet().addAdjustments(ctx, &req, &right); err != nil {
		return err
	}
	for _, want := range right.Fees {
		same := func(f invoice.Fee) bool {
			return correctedInvoice(f) == correctedInvoice(want) && prefixOf(f) == prefixOf(want)
		}
		if (settlesChange(want) || hasPrefix(want, lateFeePrefix)) && !slices.ContainsFunc(inv.Terms.Fees, same) {
			s.warn(UnsettledChange, "%s does not settle the subscription change that concerns invoice %s: it lacks the line %q", invoiceName(inv), correctedInvoice(want), want.Name)
			return nil
		}
	}
	right.Fees = slices.DeleteFunc(right.Fees, settlesChange)
	if !StatesPeriods(inv) && slices.ContainsFunc(right.Fees, adjustsByPeriods) && !sameAdjustments(inv.Terms, &right) {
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
			if f.Adjusts != nil && hasEffect(f) {
				list = append(list, effect(f))
			}
		}
		return slices.Sorted(slices.Values(list))
	}
	return slices.Equal(effects(a), effects(b))
}

// effect describes what an adjustment returns, and of which invoice.
func effect(f invoice.Fee) string {
	return fmt.Sprint(strings.ToLower(f.Adjusts.SHA256), priceOf(f), f.Adjusts.Funds)
}
