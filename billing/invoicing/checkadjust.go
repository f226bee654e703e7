package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
)

// checkAdjustments computes an invoice's adjustments again, as far as the files of the earlier invoices are given.
// It returns the lines that it could not check.
func (s *Service) checkAdjustments(ctx context.Context, earlier []Source, inv *invoice.Invoice) (unchecked []string, err error) {
	files, err := indexByHash(earlier)
	if err != nil {
		return nil, err
	}
	for n, f := range Fees(inv) {
		if f.Adjusts == nil {
			continue
		}
		if f.Adjusts.TakesBack {
			unchecked = append(unchecked, describeFee(f))
			continue
		}
		e, given := files[strings.ToLower(f.Adjusts.SHA256)]
		// A restated line with an upper-case hash does not show whether it also lacks periods.
		mayLackPeriods := hasUpperCaseHash(f.Adjusts) && !adjustsByPeriods(f)
		lacksPeriods := mayLackPeriods && !strings.HasSuffix(f.Name, invoice.RestatedSuffix)
		if given && !lacksPeriods {
			mismatch, err := s.checkAdjustment(ctx, e, inv, n)
			if err != nil {
				return nil, err
			}
			if mismatch != "" && !mayLackPeriods {
				return nil, newError(AmountMismatch, "the invoice is wrong: %q %s", f.Name, mismatch)
			}
			lacksPeriods = mismatch != ""
		}
		switch {
		case lacksPeriods:
			s.warn(Notice, "the amount of %q is not checked: it depends on the subscription's periods, which the invoice does not state", f.Name)
			unchecked = append(unchecked, describeFee(f))
		case !given:
			s.warn(UncheckedAdjustment, "the amount of %q is not checked", f.Name)
			unchecked = append(unchecked, describeFee(f))
		case len(f.Adjusts.Allowances) > 0 || f.Adjusts.Inclusion != nil:
			unchecked = append(unchecked, fmt.Sprintf("the included units of the invoice that %q adjusts", f.Name))
		case len(f.Adjusts.Used)+len(f.Adjusts.BilledUsed) > 0:
			unchecked = append(unchecked, fmt.Sprintf("how many included units were used before the invoice that %q adjusts", f.Name))
		}
	}
	return unchecked, nil
}

// checkAdjustment computes an invoice's nth fee again, and describes any difference. A line as release
// 0.7 computes it still verifies, with a warning.
func (s *Service) checkAdjustment(ctx context.Context, earlier Source, inv *invoice.Invoice, n int) (mismatch string, err error) {
	f := inv.Terms.Fees[n]
	line, err := adjustment(ctx, earlier, *f.Adjusts)
	if err != nil {
		return "", err
	}
	before := invoice.Terms{Funds: inv.Terms.Funds, Fees: inv.Terms.Fees[:n]}
	want, restated, err := before.Restate(earlier.Book, line)
	if err != nil {
		return "", err
	}
	if restated && describeMismatch(f, line.AsReleased()) == "" {
		s.warn(WrongAdjustment, "%q leaves out its effect on later invoices, as release 0.7 does: it is %s %s, but the term of the wallet or contract gives %s; "+
			"to correct that, void %s and bill its period again", f.Name, f.Price, inv.Currency, want.Price, invoiceName(inv))
		return "", nil
	}
	return describeMismatch(f, want), nil
}

func describeMismatch(got, want invoice.Fee) string {
	is, expected := fmt.Sprint(got.Adjusts.Funds, got.Adjusts.To), fmt.Sprint(want.Adjusts.Funds, want.Adjusts.To)
	switch {
	case is != expected:
		return fmt.Sprintf("returns %s to funds, expected %s", is, expected)
	case got.Adjusts.Draws != want.Adjusts.Draws:
		return fmt.Sprintf("has draws set to %t, expected %t", got.Adjusts.Draws, want.Adjusts.Draws)
	case !slices.Equal(got.Adjusts.Meters, want.Adjusts.Meters):
		return fmt.Sprintf("charges for the meters %q, expected %q", got.Adjusts.Meters, want.Adjusts.Meters)
	case got.Price != want.Price:
		return fmt.Sprintf("is %s, expected %s", got.Price, want.Price)
	}
	return ""
}
