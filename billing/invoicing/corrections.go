package invoicing

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Lines that correct another invoice have its number after one of these prefixes, or after that of
// an adjustment. In an invoice by calendar month, only the name identifies them.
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

// correctedInvoice returns the number of the invoice that a line corrects, or "".
func correctedInvoice(f invoice.Fee) string {
	prefix := prefixOf(f)
	if prefix == "" {
		return ""
	}
	number, _, _ := strings.Cut(f.Name[len(prefix):], ",")
	return number
}

// IsAdjustment reports whether a line adjusts another invoice's usage, in either form.
func IsAdjustment(f invoice.Fee) bool { return isAdjustment(f) || settlesChange(f) }

// RefundedInvoices returns the numbers of the invoices that inv adjusts for reversed usage.
func RefundedInvoices(inv *invoice.Invoice) (numbers []string) {
	for _, f := range Fees(inv) {
		if hasPrefix(f, invoice.ReversalPrefix) || settlesChange(f) && strings.HasSuffix(f.Name, invoice.ReversalSuffix) {
			numbers = append(numbers, correctedInvoice(f))
		}
	}
	return numbers
}

// LateFee returns the line for a fee that belongs in the time of an issued invoice.
func LateFee(issued *cretov1.Invoice, f billing.Fee) *cretov1.InvoiceCorrection {
	name, whole := feeText(f.Fee.Name, f.Fee.Amount, f.Refund, issued.GetCurrency())
	return &cretov1.InvoiceCorrection{Name: lateFeePrefix + issued.GetNumber() + ", " + name, Price: whole, Days: uint32(f.Days), OfDays: uint32(f.Of)}
}

// TakeBack returns the line that cancels what an issued invoice has settled of subscription changes
// for some void ones, or nil if that is nothing. ok is false if no amount of money cancels it.
// book is that of inv, or nil if it is not stored.
func TakeBack(record *cretov1.Invoice, inv *invoice.Invoice, book *price.Book, void []string) (line *cretov1.InvoiceCorrection, ok bool) {
	var sum, plain, gross price.Decimal // plain lines come before discounts
	var found, plainChange, otherPlainChange bool
	for _, f := range Fees(inv) {
		amount, _ := price.ParseAmount(f.Amount)
		isPlainChange := settlesChange(f) && !isAdjustment(f)
		if isPlainChange {
			gross = gross.Add(amount)
		}
		switch {
		case !settlesChange(f) && !hasPrefix(f, lateFeePrefix) || !slices.Contains(void, correctedInvoice(f)):
			otherPlainChange = otherPlainChange || isPlainChange
		case isAdjustment(f) && len(f.Adjusts.Funds) > 0:
			return nil, false
		case isAdjustment(f):
			found, sum = true, sum.Add(amount)
		default:
			found, plain, plainChange = true, plain.Add(amount), plainChange || isPlainChange
		}
	}
	if !found {
		return nil, true
	}
	discounts := inv.Terms.Discounts
	// A plain line can have counted toward a commitment. With discounts, the plain lines of changes are
	// exact only all together.
	isContract := func(f invoice.Fund) bool { return f.Fees && f.Type != kind.Wallet.String() }
	if !plain.IsZero() && slices.ContainsFunc(inv.Terms.Funds, isContract) || len(discounts) > 0 && (book == nil || plainChange && otherPlainChange) {
		return nil, false
	}
	gross = gross.Add(subtotal(inv))
	if sum = sum.Add(afterDiscounts(book, gross, discounts)).Sub(afterDiscounts(book, gross.Sub(plain), discounts)); sum.IsZero() {
		return nil, true
	}
	return &cretov1.InvoiceCorrection{Name: takeBackPrefix + record.GetNumber(), Price: sum.Neg().String(), Days: 1, OfDays: 1, TakesBack: record.GetSha256()}, true
}

func afterDiscounts(book *price.Book, net price.Decimal, discounts []invoice.Discount) price.Decimal {
	for _, d := range discounts {
		net = net.Sub(d.Of(book, net))
	}
	return net
}

// addCorrections adds the lines for subscription changes that do not depend on usage.
func (s *Service) addCorrections(ctx context.Context, req *DraftRequest, r *reversals, t *invoice.Terms) error {
	if !r.hasSubscription() {
		return nil
	}
	h := req.Log.Header()
	var res *cretov1.ListCorrectionsResponse
	err := s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		res, err = cretov1.NewAllowanceServiceClient(cl).ListCorrections(ctx, &cretov1.ListCorrectionsRequest{
			Tenant: h.Tenant[:], Customer: r.customer[:], FromNs: r.from, ToNs: h.To,
		})
		return err
	})
	for _, line := range res.GetLines() {
		fee := invoice.Fee{Name: line.GetName(), Price: line.GetPrice(), Days: int(line.GetDays()), Of: int(line.GetOfDays())}
		if hash := line.GetTakesBack(); len(hash) > 0 {
			fee.Adjusts = &invoice.Adjustment{SHA256: hex.EncodeToString(hash), Reversed: []uint64{}, TakesBack: true}
		}
		t.Fees = append(t.Fees, fee)
	}
	for _, w := range res.GetWarnings() {
		s.warn(ErrorOf(w).Code, "%s", w.GetMessage())
	}
	return err
}
