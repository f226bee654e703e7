package invoicing

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// In invoices of release 0.8 and earlier, a line that corrects another invoice has its number after
// one of these prefixes, or after that of an adjustment. In an invoice by calendar month, only the
// name identifies it.
const (
	lateFeePrefix  = "subscription backdated into "
	takeBackPrefix = "subscription change: already settled on "
)

func hasPrefix(f invoice.Fee, prefix string) bool {
	return f.Subscription == "" && strings.HasPrefix(f.Name, prefix)
}

// prefixOf returns the prefix of a line that corrects another invoice, or "".
func prefixOf(f invoice.Fee) string {
	for _, prefix := range []string{invoice.ChangePrefix, invoice.ReversalPrefix, lateFeePrefix, takeBackPrefix} {
		if hasPrefix(f, prefix) {
			return prefix
		}
	}
	return ""
}

// CorrectedInvoice returns the number of the invoice that a line corrects, or "".
func CorrectedInvoice(f invoice.Fee) string {
	prefix := prefixOf(f)
	if prefix == "" {
		return ""
	}
	number, _, _ := strings.Cut(f.Name[len(prefix):], ",")
	return number
}

// IsAdjustment reports whether a line adjusts another invoice's usage, in either form.
func IsAdjustment(f invoice.Fee) bool { return isAdjustment(f) || settlesChange(f) }

// settlesChange reports whether a line settles a subscription change or takes that back, in either form.
func settlesChange(f invoice.Fee) bool {
	return hasPrefix(f, invoice.ChangePrefix) || hasPrefix(f, takeBackPrefix)
}

// ExtraFees returns the lines that people have added to an invoice.
func ExtraFees(inv *invoice.Invoice) []invoice.Fee {
	return slices.DeleteFunc(slices.Clone(Fees(inv)), func(f invoice.Fee) bool {
		return f.Subscription != "" || isAdjustment(f) || prefixOf(f) != "" || strings.HasPrefix(f.Name, invoice.IncludedCorrection)
	})
}

// OldCorrection is a line with which an invoice of release 0.8 or earlier corrects another.
type OldCorrection struct {
	Invoice string        // the number of the other
	Amount  price.Decimal // after discounts, with any remainder for a credit note
	Funds   bool          // it also moves a wallet or contract
	// Reversal means that the line also holds for the replacement of the other invoice.
	Reversal bool
}

// OldCorrections returns the correcting lines of an invoice. book rounds its discounts.
func OldCorrections(inv *invoice.Invoice, book *price.Book) (list []OldCorrection) {
	gross := subtotal(inv) // before discounts, to which the plain lines belong
	for _, f := range Fees(inv) {
		if settlesChange(f) && !isAdjustment(f) {
			gross = gross.Add(amountOf(f))
		}
	}
	for _, f := range Fees(inv) {
		c := OldCorrection{Invoice: CorrectedInvoice(f), Reversal: hasPrefix(f, invoice.ReversalPrefix)}
		switch {
		case c.Invoice == "":
			continue
		case isAdjustment(f):
			c.Amount, c.Funds = priceOf(f), len(f.Adjusts.Funds) > 0
		default:
			rest := gross.Sub(amountOf(f))
			c.Amount, gross = afterDiscounts(book, gross, inv.Terms.Discounts).Sub(afterDiscounts(book, rest, inv.Terms.Discounts)), rest
			c.Funds = len(inv.Terms.Funds) > 0
		}
		list = append(list, c)
	}
	return list
}

// amountOf takes an invalid amount as zero. Such an invoice does not verify.
func amountOf(f invoice.Fee) price.Decimal {
	n, _ := price.ParseAmount(f.Amount)
	return n
}

func afterDiscounts(book *price.Book, net price.Decimal, discounts []invoice.Discount) price.Decimal {
	for _, d := range discounts {
		net = net.Sub(d.Of(book, net))
	}
	return net
}
