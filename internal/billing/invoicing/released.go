package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// StatesPeriods reports whether an invoice has the fields about included units that release 0.7 cannot read.
func StatesPeriods(inv *invoice.Invoice) bool {
	t := inv.Terms
	return len(t.Allowances) > 0 || t.Billed != nil && len(t.Billed.Allowances) > 0 || slices.ContainsFunc(t.Fees, adjustsByPeriods)
}

func adjustsByPeriods(f invoice.Fee) bool {
	a := f.Adjusts
	return a != nil && (len(a.Allowances)+len(a.Billed)+len(a.Used)+len(a.BilledUsed) > 0 || a.Inclusion != nil || a.TakesBack || a.Draws)
}

// UnreadableWarning tells a client that may be release 0.7 why it cannot read an invoice. detail may be empty.
func UnreadableWarning(detail string) *Error {
	return &Error{Code: Notice, Err: fmt.Errorf(
		"release 0.7 cannot read this invoice, because it states the periods of included units%s; use a newer CLI to make, download and verify it", detail)}
}

// billedCorrection names the fee that subtracts the previous invoice's invoice.IncludedCorrection.
// An invoice computes its whole billing period again, and its items subtract only the earlier items.
const billedCorrection = invoice.IncludedCorrection + ", billed before"

func isBilledCorrection(f invoice.Fee) bool {
	return f.Subscription == "" && f.Name == billedCorrection
}

// WithoutPeriods returns a draft in the form that release 0.7 reads: its items apply included units by
// calendar month, and a fee corrects the amount. A fee cannot draw on a wallet that covers only usage.
// So if the amounts still differ, it warns and returns inv, which is the draft of req.
func (s *Service) WithoutPeriods(ctx context.Context, req DraftRequest, inv *invoice.Invoice) (*invoice.Invoice, error) {
	if !StatesPeriods(inv) {
		return inv, nil
	}
	detail := ", as an earlier invoice of the month does"
	if slices.ContainsFunc(inv.Terms.Fees, draws) {
		detail = ", or a reversal that draws on a wallet or contract"
	} else if !onlyBilledHasPeriods(inv.Terms) {
		old, err := s.byCalendarMonth(ctx, req, inv)
		if err != nil || sameAmounts(inv, old) && !StatesPeriods(old) && canBeContinued(old.Terms) {
			return old, err
		}
		detail = ", on which the balance of a wallet or contract depends"
		if len(inv.Balances) == 0 {
			detail = ", on which its rounding or its discount depends"
		}
	}
	s.warn(Notice, "%w", UnreadableWarning(detail).Err)
	return inv, nil
}

// canBeContinued reports whether later invoices can take an invoice's corrections back. That is a fee,
// which moves a fund differently than the usage that it corrects.
func canBeContinued(t *invoice.Terms) bool {
	_, corrected := t.Correction()
	return !t.Interim || len(t.Funds) == 0 || !corrected && !slices.ContainsFunc(t.Fees, isBilledCorrection)
}

func draws(f invoice.Fee) bool { return f.Adjusts != nil && f.Adjusts.Draws }

// onlyBilledHasPeriods reports whether a meter has periods in the part that was billed before, but
// not in the whole month. Only the month's periods replace a correction in a review or an adjustment.
func onlyBilledHasPeriods(t *invoice.Terms) bool {
	return t.Billed != nil && slices.ContainsFunc(t.Billed.Allowances, func(a invoice.Allowance) bool { return !hasMeter(t.Allowances, a.Meter) })
}

// byCalendarMonth drafts an invoice without periods, with the fees that give it the amount of right.
func (s *Service) byCalendarMonth(ctx context.Context, req DraftRequest, right *invoice.Invoice) (*invoice.Invoice, error) {
	req.byCalendarMonth = true
	if i := slices.IndexFunc(right.Terms.Fees, isBilledCorrection); i >= 0 {
		req.ExtraFees = slices.Concat(right.Terms.Fees[i:i+1], req.ExtraFees)
	}
	old, err := s.quiet().Draft(ctx, req)
	if err != nil {
		return nil, err
	}
	difference := subtotal(right).Sub(subtotal(old))
	billed, err := billedDifference(ctx, req, right, old)
	if err != nil {
		return nil, err
	}
	difference = difference.Sub(billed)
	if difference.IsZero() && billed.IsZero() && sameAdjustments(right.Terms, old.Terms) && !slices.ContainsFunc(right.Terms.Fees, settlesChange) {
		return old, nil
	}
	terms := *old.Terms
	terms.Fees = slices.DeleteFunc(slices.Clone(terms.Fees), isAdjustment)
	if !billed.IsZero() {
		terms.Fees = append(terms.Fees, invoice.Fee{Name: billedCorrection, Price: billed.String(), Days: 1, Of: 1})
	}
	if !difference.IsZero() {
		terms.Fees = append(terms.Fees, invoice.Fee{Name: invoice.IncludedCorrection, Price: difference.String(), Days: 1, Of: 1})
	}
	terms.Fees = append(terms.Fees, changeFees(right, req.Book)...)
	for _, f := range right.Terms.Fees {
		if isAdjustment(f) && !f.Adjusts.SettlesChange() {
			terms.Fees = append(terms.Fees, adjustmentWithoutPeriods(f, old.Terms.Fees))
		}
	}
	corrected, err := compute(ctx, req.Log, req.Book, old.Meters, req.Taxes, &terms)
	if err != nil {
		return nil, err
	}
	corrected.Details = old.Details
	return corrected, req.TaxHook.Apply(ctx, corrected, req.Book)
}

// billedDifference returns the part of an interim invoice's correction that is due to the periods
// of the invoice before it. That needs its own line, because the next invoice takes the correction
// for that of the whole month so far.
func billedDifference(ctx context.Context, req DraftRequest, right, old *invoice.Invoice) (n price.Decimal, err error) {
	terms := *right.Terms
	if !terms.Interim || terms.Billed == nil || len(terms.Billed.Allowances) == 0 {
		return n, nil
	}
	terms.Billed = old.Terms.Billed
	mixed, err := compute(ctx, req.Log, req.Book, right.Meters, req.Taxes, &terms)
	if err != nil {
		return n, err
	}
	return subtotal(right).Sub(subtotal(mixed)), nil
}

// changeFees returns plain fees in place of the adjustments that settle subscription changes, which
// release 0.7 refuses. Unlike adjustments, fees come before discounts and funds. So each has what
// credit pays for too, and the last one makes up for the discounts.
func changeFees(inv *invoice.Invoice, book *price.Book) (fees []invoice.Fee) {
	var sum, last price.Decimal
	for _, f := range inv.Terms.Fees {
		if !f.Adjusts.SettlesChange() {
			continue
		}
		last = priceOf(f)
		for _, r := range f.Adjusts.Funds {
			isCredit := func(x invoice.Fund) bool { return x.ID == r.Fund && x.Type != kind.Postpaid.String() }
			lapsed := slices.ContainsFunc(f.Adjusts.Lapsed(inv.Terms.Funds), func(x invoice.Return) bool { return x.Fund == r.Fund })
			if !lapsed && slices.ContainsFunc(inv.Terms.Funds, isCredit) {
				last = last.Sub(r.Spent).Sub(r.Rolled)
			}
		}
		sum = sum.Add(last)
		fees = append(fees, invoice.Fee{Name: f.Name, Price: last.String(), Days: 1, Of: 1})
	}
	if len(fees) == 0 {
		return nil
	}
	want := subtotal(inv).Add(sum)
	for _, l := range inv.Lines {
		if l.Kind == invoice.LineDiscount {
			want = want.Add(price.MustParse(l.Amount))
		}
	}
	extra := book.Round(beforeDiscounts(want, inv.Terms.Discounts)).Sub(subtotal(inv)).Sub(sum)
	fees[len(fees)-1].Price = last.Add(extra).String()
	return fees
}

// beforeDiscounts returns the amount of which discounts leave net, if there is one.
func beforeDiscounts(net price.Decimal, discounts []invoice.Discount) price.Decimal {
	for _, d := range slices.Backward(discounts) {
		if left := price.Int(100).Sub(d.Percent); net.Sign() > 0 && left.Sign() > 0 {
			net = net.Add(d.Amount).Mul(price.Int(100)).Quo(left)
		}
	}
	return net
}

// adjustmentWithoutPeriods returns an adjustment in the form that release 0.7 reads. byCalendar has
// the fees that the release would compute.
func adjustmentWithoutPeriods(f invoice.Fee, byCalendar []invoice.Fee) invoice.Fee {
	a := *f.Adjusts
	a.Allowances, a.Billed, a.Used = nil, nil, nil
	a.BilledUsed, a.Inclusion = nil, nil
	if !slices.ContainsFunc(byCalendar, func(other invoice.Fee) bool { return isAdjustment(other) && effect(other) == effect(f) }) {
		hideFromRelease(&a) // no verifier can recompute the amount without the periods
	}
	f.Adjusts = &a
	return f
}

// hideFromRelease marks an adjustment that release 0.7 would compute differently. That release looks
// up the earlier invoice by its hash in lower case, so it reports the line as unchecked, and not as wrong.
func hideFromRelease(a *invoice.Adjustment) { a.SHA256 = strings.ToUpper(a.SHA256) }

func isHiddenFromRelease(a *invoice.Adjustment) bool { return a.SHA256 != strings.ToLower(a.SHA256) }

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
