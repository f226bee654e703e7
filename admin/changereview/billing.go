package changereview

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/gateway/calls"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

// invoiceText has an invoice's total, customer and period.
func (d *describer) invoiceText(b *meterkind.InvoiceBody) string {
	total := either(b.Refund, "-", "") + minorText(b.Total, b.Currency)
	return fmt.Sprintf("%s to %s, for %s to %s", total, d.name(b.Customer), minuteText(b.From), minuteText(b.To))
}

// invoiceOf returns the invoice that an event issues or names, or nil.
func (d *describer) invoiceOf(e *event) *meterkind.InvoiceBody {
	var number string
	switch b := e.body.(type) {
	case *meterkind.InvoiceBody:
		return b
	case *meterkind.MoveBody:
		number = b.Number
	case *meterkind.CollectBody:
		number = b.Number
	case *meterkind.CreditNoteBody:
		number = b.Invoice
	default:
		return nil
	}
	if invoice, _, ok := billing.LookupInvoice(d.state.View, number); ok {
		return &invoice.Body
	}
	return nil
}

// invoiceClause says which invoice the number at the end of a sentence stands for, or is empty.
func (d *describer) invoiceClause(e *event) string {
	if b := d.invoiceOf(e); b != nil {
		return " (" + d.invoiceText(b) + ")"
	}
	return ""
}

// sums has an amount for each currency. An amount stays at the largest value instead of overflowing.
type sums map[string]uint64

func (s sums) add(currency string, n uint64) { s[currency] = min(s[currency], math.MaxUint64-n) + n }

func (s sums) text(format func(n uint64, currency string) string) string {
	var amounts []string
	for _, currency := range slices.Sorted(maps.Keys(s)) {
		amounts = append(amounts, either(s[currency] == math.MaxUint64, "at least ", "")+format(s[currency], currency))
	}
	return strings.Join(amounts, " and ")
}

// invoicesDetail adds up all invoices of a group, because the page names only the first.
func (d *describer) invoicesDetail(g group) string {
	billed, refunded, customers := sums{}, sums{}, make(map[nhi.ID]bool)
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, it := range g {
		b := d.invoiceOf(it.event)
		switch {
		case b == nil:
			continue
		case b.Refund:
			refunded.add(b.Currency, b.Total)
		default:
			billed.add(b.Currency, b.Total)
		}
		customers[b.Customer], first, last = true, min(first, b.From), max(last, b.To)
	}
	var totals []string
	if len(billed) > 0 {
		totals = append(totals, "bill "+billed.text(minorText))
	}
	if len(refunded) > 0 {
		totals = append(totals, "refund "+refunded.text(minorText))
	}
	if len(totals) == 0 {
		return ""
	}
	return fmt.Sprintf("The invoices %s to %s, for %s to %s.", strings.Join(totals, ", and "), counted(len(customers), "customer"), minuteText(first), minuteText(last))
}

// resolutionClause says whose call a resolution ends, and what it charges.
func (d *describer) resolutionClause(b *meterkind.CallSettleBody) string {
	call, ok := calls.LookupCall(d.state.View, b.Call)
	if !ok {
		return fmt.Sprintf(" (event %d, which is not an open call)", b.Call)
	}
	r := &call.Reservation
	return fmt.Sprintf(" (event %d, by %s to %s): charge %s in place of its hold of %s",
		b.Call, d.name(call.Agent), quoted(r.Model), money.Format(b.Cost, r.Currency), money.Format(r.MaxCost, r.Currency))
}

func (d *describer) resolutionsDetail(g group) string {
	charged, held := sums{}, sums{}
	for _, it := range g {
		b := it.body.(*meterkind.CallSettleBody)
		if call, ok := calls.LookupCall(d.state.View, b.Call); ok {
			charged.add(call.Reservation.Currency, b.Cost)
			held.add(call.Reservation.Currency, call.Reservation.MaxCost)
		}
	}
	if len(held) == 0 {
		return ""
	}
	return "They charge " + charged.text(money.Format) + " in place of holds of " + held.text(money.Format) + "."
}
