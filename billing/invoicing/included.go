package invoicing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Release 0.7 applies included units by calendar month. Its invoices must still verify, so this file
// only finds out where the subscription's periods give another result.

// uncheckedIncluded names included units in CheckResult.Unverified.
const uncheckedIncluded = "the plan's included units"

// checkIncluded compares an invoice with the subscription's periods, and returns what to list as
// unverified. Only the cluster knows how many units were used before the invoice. Without it, the
// invoice is compared with both extremes.
func (s *Service) checkIncluded(ctx context.Context, src Source, done *checked) (unverified string, err error) {
	inv := src.Invoice
	if inv.Terms == nil {
		return "", nil
	}
	if !done.included {
		unverified = uncheckedIncluded
	}
	known, _ := s.periodsOf(ctx, inv) // a customer may verify without access to the cluster
	periods := known.all
	useKnown := len(periods) > 0
	if !useKnown && done.included {
		periods = done.periods
	}
	missing, err := missingAllowances(src, periods)
	if err != nil || len(missing) == 0 {
		return unverified, err
	}
	terms := inv.Terms
	if useKnown {
		if terms, err = withBilled(src, known); err != nil {
			return unverified, err
		}
	}
	most, err := recompute(ctx, src, terms.WithAllowances(missing))
	least := most
	if err == nil && !useKnown {
		least, err = recompute(ctx, src, terms.WithAllowances(usedUp(missing, src.Log.Header().From)))
	}
	_, corrected := inv.Terms.Correction()
	switch {
	case err != nil:
		s.warn(Notice, "included units not checked: %w", err)
		return uncheckedIncluded, ctx.Err()
	case corrected && agreesWithPeriods(inv, most) && agreesWithPeriods(inv, least):
		return uncheckedIncluded + ": the invoice applies them by calendar month, and its correction gives the right amount", nil
	case corrected && !useKnown && (terms.Billed != nil || isBetween(subtotal(inv), subtotal(most), subtotal(least))):
		return uncheckedIncluded + ": their correction depends on how many were used before the period", nil
	case sameAmounts(inv, most) && sameAmounts(inv, least) && !(sameUsage(inv, most) && sameUsage(inv, least)):
		return uncheckedIncluded + ": the invoice applies them by calendar month, which gives the right amount", nil
	case !sameUsage(most, least) && most.Total == inv.Total && least.Total == inv.Total:
		if terms.Billed != nil || isBetween(subtotal(inv), subtotal(most), subtotal(least)) {
			return uncheckedIncluded + ": the total is right, but what a wallet, commitment or discount absorbs depends on their earlier use", nil
		}
		s.warn(WrongIncluded, "%s has the right total, but its fees and usage come to %s %s before wallets, commitments and discounts; the subscription's periods give between %s and %s",
			invoiceName(inv), subtotal(inv), inv.Currency, subtotal(most), subtotal(least))
		return uncheckedIncluded + ": they differ from the subscription's periods", nil
	case !sameUsage(most, least):
		code, verdict := UncheckedIncluded, "may be"
		// With volume tiers, an amount between the extremes of use need not lie between theirs.
		hasVolume := slices.ContainsFunc(src.Book.Charges, func(c price.Charge) bool { return c.Mode == price.Volume })
		if terms.Billed == nil && !hasVolume && !isBetween(subtotal(inv), subtotal(most), subtotal(least)) {
			code, verdict = WrongIncluded, "is"
		}
		s.warn(code, "%s applies included units by calendar month, and %s wrong: it has %s; the subscription's periods give "+
			"between %s and %s, depending on how many units were used before %s",
			invoiceName(inv), verdict, describeIncluded(inv, missing), describeIncluded(most, missing), describeIncluded(least, missing), inv.From)
		return uncheckedIncluded + ": the invoice applies them by calendar month, and their earlier use is unknown", nil
	case !sameUsage(inv, most):
		s.warnIncluded(inv, most, missing)
		return uncheckedIncluded + ": they differ from the subscription's periods, which give " + describeIncluded(most, missing), nil
	}
	return unverified, nil
}

// ReviewIncluded warns if an issued invoice bills another amount than the subscription's periods
// give. src needs no log: openLog is called only if the periods are not calendar months.
func (s *Service) ReviewIncluded(ctx context.Context, src Source, openLog func() (Log, error)) error {
	periods, err := s.periodsOf(ctx, src.Invoice)
	if err != nil {
		return err
	}
	missing, err := missingAllowances(src, periods.all)
	if err != nil {
		return err
	}
	terms, err := withBilled(src, periods)
	if err != nil {
		return err
	}
	sameBilled := terms.Billed == nil || len(terms.Billed.Allowances) == len(src.Invoice.Terms.Billed.Allowances)
	if len(missing) == 0 && periods.billedCorrection == "" && sameBilled {
		return nil
	}
	if src.Log, err = openLog(); err != nil {
		return err
	}
	right, err := recompute(ctx, src, terms.WithAllowances(missing))
	if err == nil && !agreesWithPeriods(src.Invoice, right) {
		s.warnIncluded(src.Invoice, right, missing)
	}
	return err
}

func (s *Service) warnIncluded(inv, right *invoice.Invoice, meters []invoice.Allowance) {
	s.warn(WrongIncluded, "%s has the wrong included units, because it applies them by calendar month as release 0.7 does: "+
		"it has %s, but the subscription's periods give %s%s", invoiceName(inv), describeIncluded(inv, meters), describeIncluded(right, meters), absorbed(inv, right))
}

// absorbed explains equal totals of two invoices that have different amounts.
func absorbed(a, b *invoice.Invoice) string {
	if a.Total != b.Total {
		return ""
	}
	return "; a wallet, commitment or discount absorbs the difference"
}

// periodsOf asks the cluster for the allowances of an invoice's log.
// An issued invoice has those of its time: later invoices settle later subscription changes. One that
// states what it knows needs none, because it also states its periods.
func (s *Service) periodsOf(ctx context.Context, inv *invoice.Invoice) (list allowanceList, err error) {
	h, _, err := Inputs(inv)
	if err != nil || inv.Terms.Known != 0 {
		return list, err
	}
	who, err := nhi.ParseID(inv.Terms.Customer)
	if err != nil {
		return list, err
	}
	req := &cretov1.ListAllowancesRequest{Tenant: h.Tenant[:], Customer: who[:], FromNs: h.From, ToNs: h.To}
	if inv.Details.Number != "" {
		req.ReversedUntilNs = h.To
	}
	if inv.Terms.Billed != nil {
		own, err := parseRef(inv)
		if err != nil {
			return list, err
		}
		req.BilledUntilNs, req.ContinuedWithFunds = own.from, len(inv.Terms.Funds) > 0
	}
	err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		list, err = fetchAllowances(ctx, cl, req)
		return err
	})
	if err != nil {
		return allowanceList{}, err
	}
	return list, nil
}

// withBilled returns an invoice's terms with what the cluster says was billed before in its period.
func withBilled(src Source, list allowanceList) (*invoice.Terms, error) {
	terms := *src.Invoice.Terms
	// Without the earlier invoice, only a correction shows that the draft took it to follow the periods.
	if _, corrected := terms.Correction(); terms.Billed == nil || !list.billedStored && !corrected {
		return &terms, nil
	}
	own, err := parseRef(src.Invoice)
	if err != nil {
		return nil, err
	}
	log, err := parseLogRef(src.Invoice)
	if err != nil {
		return nil, err
	}
	draft, err := newDraft(src.Book, src.Invoice.Meters, nil)
	if err != nil {
		return nil, err
	}
	list.setBilled(&terms, draft, log.from, own.from)
	return &terms, nil
}

// missingAllowances returns the allowances that a draft would state, for the meters of which the
// invoice states none.
func missingAllowances(src Source, periods []invoice.Allowance) ([]invoice.Allowance, error) {
	if len(periods) == 0 {
		return nil, nil
	}
	t := src.Invoice.Terms
	h, _, err := Inputs(src.Invoice)
	if err != nil {
		return nil, err
	}
	draft, err := newDraft(src.Book, src.Invoice.Meters, nil)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(neededAllowances(draft, periods, t.Included, h.From, h.To), func(a invoice.Allowance) bool {
		return hasMeter(t.Allowances, a.Meter)
	}), nil
}

// usedUp returns allowances with nothing left of those that began before a time.
func usedUp(list []invoice.Allowance, before int64) []invoice.Allowance {
	return mapSlice(list, func(a invoice.Allowance) invoice.Allowance {
		if units, err := price.Parse(a.Units); err == nil && a.From.Before(time.Unix(0, before)) {
			a.Used = units
		}
		return a
	})
}

// recompute computes an invoice with other terms.
func recompute(ctx context.Context, src Source, terms *invoice.Terms) (*invoice.Invoice, error) {
	taxes, err := taxesOf(src.Invoice)
	if err != nil {
		return nil, err
	}
	return compute(ctx, src.Log, src.Book, src.Invoice.Meters, taxes, terms)
}

// sameAmounts compares more than the totals, because a discount or a wallet can absorb a difference.
func sameAmounts(a, b *invoice.Invoice) bool {
	return a.Total == b.Total && slices.EqualFunc(a.Balances, b.Balances, sameBalance) && subtotal(a).Equal(subtotal(b))
}

// agreesWithPeriods compares an invoice with the same one computed by the periods. A plain fee for a
// change can move a fund as it should only together with the correction, which the second lacks.
func agreesWithPeriods(inv, byPeriods *invoice.Invoice) bool {
	_, corrected := inv.Terms.Correction()
	plainChange := slices.ContainsFunc(inv.Terms.Fees, func(f invoice.Fee) bool { return settlesChange(f) && !isAdjustment(f) })
	if corrected && plainChange && len(inv.Balances) > 0 {
		return subtotal(inv).Equal(subtotal(byPeriods))
	}
	return sameAmounts(inv, byPeriods)
}

// sameBalance ignores credit that an invoice draws and also returns.
func sameBalance(a, b invoice.Balance) bool {
	return a.Closing.Equal(b.Closing) && a.Added.Equal(b.Added) && a.Expired.Equal(b.Expired) && a.Spent.Equal(b.Spent) && a.Over.Equal(b.Over)
}

// subtotal returns what a computed invoice's fees and usage cost before discounts, funds and adjustments.
func subtotal(inv *invoice.Invoice) price.Decimal {
	amount := func(text string) price.Decimal {
		n, _ := price.ParseAmount(text) // a client's draft with an invalid amount does not verify
		return n
	}
	sum := amount(inv.Net)
	for _, l := range inv.Lines {
		sum = sum.Sub(amount(l.Amount))
	}
	for _, f := range Fees(inv) {
		if IsAdjustment(f) {
			sum = sum.Sub(amount(f.Amount))
		}
	}
	return sum
}

func isBetween(n, a, b price.Decimal) bool {
	return !n.Less(price.Min(a, b)) && !price.Max(a, b).Less(n)
}

func sameUsage(a, b *invoice.Invoice) bool {
	return sameAmounts(a, b) && slices.EqualFunc(a.Items, b.Items, func(x, y invoice.Item) bool {
		return x.Amount == y.Amount && cmp.Or(x.Included, "0") == cmp.Or(y.Included, "0")
	})
}

// describeIncluded states an invoice's total, and what it includes of the meters of some allowances.
func describeIncluded(inv *invoice.Invoice, of []invoice.Allowance) string {
	var parts []string
	for i, a := range of {
		if hasMeter(of[:i], a.Meter) {
			continue
		}
		var sum price.Decimal
		for _, item := range inv.Items {
			if n, err := price.ParseAmount(item.Included); err == nil && item.Meter == a.Meter {
				sum = sum.Add(n)
			}
		}
		parts = append(parts, fmt.Sprintf("%s %s", sum, a.Meter))
	}
	text := strings.Join(parts, ", ") + " included"
	if fee, ok := inv.Terms.Correction(); ok {
		text += fmt.Sprintf(", and a correcting line of %s %s", fee.Amount, inv.Currency)
	}
	return fmt.Sprintf("a total of %s %s (%s)", inv.Total, inv.Currency, text)
}

func invoiceName(inv *invoice.Invoice) string {
	if inv.Details.Number == "" {
		return "the draft"
	}
	return "invoice " + inv.Details.Number
}
