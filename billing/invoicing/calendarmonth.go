package invoicing

import (
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// An invoice by calendar month states no periods. Stored ones can have a line that corrects the amount
// (invoice.IncludedCorrection), and plain fees in place of adjustments that settle subscription changes.
// Those come before discounts and funds, and the last one makes up for the discounts. No draft has
// this form, but later invoices build on it.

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

// priceOf takes an invalid price in a client's draft as zero. Such an invoice does not verify.
func priceOf(f invoice.Fee) price.Decimal {
	n, _ := price.Parse(f.Price)
	return n
}
