package invoiceapi

import (
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// options are the parsed inputs that the invoices of one call share.
type options struct {
	*cretov1.InvoiceOptions
	month    time.Time // in UTC; zero for the current month
	template invoicing.DraftRequest
}

func parseOptions(period string, p *cretov1.InvoiceOptions) (o *options, err error) {
	if p == nil {
		p = new(cretov1.InvoiceOptions)
	}
	o = &options{InvoiceOptions: p, template: invoicing.DraftRequest{
		Details: invoice.Details{Seller: p.GetSeller(), Buyer: p.GetBuyer(), Due: p.GetDue(), Note: p.GetNote()},
		Interim: p.GetInterim(), OnePeriod: p.GetOnePeriod(), LeaveReversed: p.GetLeaveReversed(),
		NoTax: noTax(p.GetTaxes()), OverrideTerms: p.GetOverrideTerms(),
	}}
	switch {
	case period != "" && p.FromNs != nil:
		return nil, problem(invoicing.Invalid, "set either period or from_ns, not both")
	case p.GetToNs() != 0 && (p.FromNs == nil || p.GetToNs() <= p.GetFromNs()):
		return nil, problem(invoicing.Invalid, "the end of the period requires an earlier start")
	case p.GetBook() != "" && p.GetBookId() != "":
		return nil, problem(invoicing.Invalid, "set either book or book_id, not both")
	case period != "":
		if o.month, err = invoicing.ParseMonth(period); err != nil {
			return nil, err
		}
	}
	if p.GetBook() != "" {
		if o.template.Book, err = price.ParseBook([]byte(p.GetBook())); err != nil {
			return nil, problem(invoicing.Invalid, "%w", err)
		}
	}
	for _, r := range p.GetTaxes() {
		if noTax(p.GetTaxes()) {
			break
		}
		percent, err := price.Parse(r.GetPercent())
		if err != nil || percent.Sign() < 0 || r.GetAmount() != "" {
			return nil, problem(invoicing.Invalid, "tax %q needs a percent that is not negative, and no amount", r.GetName())
		}
		o.template.Taxes = append(o.template.Taxes, price.Tax{Name: r.GetName(), Percent: percent})
	}
	for _, r := range p.GetDiscounts() {
		value, err := price.Parse(r.GetPercent() + r.GetAmount())
		switch isPercent := r.GetPercent() != ""; {
		case err != nil || value.Sign() <= 0 || isPercent && (r.GetAmount() != "" || price.Int(100).Less(value)):
			return nil, problem(invoicing.Invalid, "discount %q needs either a positive amount or a percent of at most 100", r.GetName())
		case isPercent:
			o.template.Discounts = append(o.template.Discounts, invoice.Discount{Name: r.GetName(), Percent: value})
		default:
			o.template.Discounts = append(o.template.Discounts, invoice.Discount{Name: r.GetName(), Amount: value})
		}
	}
	for _, r := range p.GetExtraLines() {
		amount, err := price.Parse(r.GetAmount())
		if err != nil || amount.Sign() <= 0 || r.GetPercent() != "" {
			return nil, problem(invoicing.Invalid, "extra line %q needs a positive amount, and no percent", r.GetName())
		}
		o.template.ExtraFees = append(o.template.ExtraFees, invoice.Fee{Name: r.GetName(), Price: amount.String(), Days: 1, Of: 1})
	}
	return o, nil
}

// period returns the time to bill in a zone. A period that has not ended by the clock
// is a preview, and its end is 0.
func (o *options) period(loc *time.Location, now int64) (from, to int64, preview bool, err error) {
	from, to = o.GetFromNs(), o.GetToNs()
	if o.FromNs == nil {
		day := time.Unix(0, now).In(loc)
		if !o.month.IsZero() {
			day = time.Date(o.month.Year(), o.month.Month(), 15, 0, 0, 0, 0, loc)
		}
		start, end := invoice.Month(day)
		from, to = start.UnixNano(), end.UnixNano()
	}
	if from > now {
		return 0, 0, false, problem(invoicing.Invalid, "the period starts at %s, but the ledger's time is %s", formatTime(from), formatTime(now))
	}
	if to == 0 || to > now {
		return from, 0, true, nil
	}
	return from, to, false, nil
}
