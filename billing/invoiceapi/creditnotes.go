package invoiceapi

import (
	"context"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
)

// creditedUsage returns how much of a stretch's decrease its credit notes for usage have refunded. It
// fails if another note has exactly the amount that would be refunded, because that is likely the same refund.
func (r *restater) creditedUsage(ctx context.Context, x *stretch, y invoice.Restatement) (price.Decimal, error) {
	if x.record.GetCredited() == 0 {
		return price.Decimal{}, nil
	}
	record, err := r.record(ctx, x.record.GetNumber())
	if err != nil {
		return price.Decimal{}, err
	}
	currency := record.GetCurrency()
	net := func(gross uint64) price.Decimal {
		return number(x.doc.Net).Mul(price.Major(gross, currency)).QuoRound(price.Major(record.GetTotal(), currency), price.CurrencyPlaces(currency), price.HalfUp)
	}
	var usage uint64
	for _, note := range record.GetCreditNotes() {
		if strings.HasPrefix(note.GetReason(), invoicing.UsageRefund) {
			usage += note.GetAmount()
		}
	}
	y.Credited = price.Min(net(usage), price.Shortfall(x.own.net, y.Owed))
	refund := y.Difference().Neg()
	if usage == record.GetCredited() || refund.Sign() <= 0 || y.Left {
		return y.Credited, nil
	}
	for _, note := range record.GetCreditNotes() {
		sameAmount := refund.Equal(net(note.GetAmount())) || refund.Equal(price.Major(note.GetAmount(), currency))
		if sameAmount && !strings.HasPrefix(note.GetReason(), invoicing.UsageRefund) {
			return price.Decimal{}, problem(invoicing.AlreadyCredited, "credit note %s has the same amount, and may already be this refund", note.GetNumber())
		}
	}
	r.warn(invoicing.AlreadyCredited, "this invoice refunds a part of %s, in addition to its credit notes", record.GetNumber())
	return y.Credited, nil
}
