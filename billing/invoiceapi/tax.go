package invoiceapi

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// noTax reports whether some rates ask for an invoice without tax, as --tax none does.
func noTax(rates []*cretov1.InvoiceRate) bool {
	return len(rates) == 1 && rates[0].GetName() == "none" && rates[0].GetPercent()+rates[0].GetAmount() == ""
}

// keepTaxes gives a draft the rates of the invoice that its customer was issued last.
func (b *batch) keepTaxes(ctx context.Context, j *job, inv *invoice.Invoice) error {
	if _, err := b.client.invoicesOf(ctx, j.customer.ID); err != nil { // loads them all
		return err
	}
	history := invoicing.NewTaxHistory(slices.Concat(slices.Collect(maps.Values(b.client.invoices))...))
	last := invoicing.TaxHook(func(context.Context, *invoice.Invoice) ([]price.Tax, error) {
		return history.RatesFor(inv, b.document)
	})
	err := last.Apply(ctx, inv, j.request.Book)
	if j.preview && hasCode(err, invoicing.UnknownTax) {
		return nil // a preview cannot be issued
	}
	return err
}

// taxed returns the rates of the invoice that first billed a stretch, if one has.
func (r *restater) taxed(x *stretch) (invoice.Taxed, error) {
	first := x.doc
	r.eachRestatement(x, func(on *invoice.Invoice, _ *invoice.Restatement) { first = cmp.Or(first, on) })
	if first == nil {
		return invoice.Taxed{}, nil
	}
	rates, err := first.Rates()
	if err != nil {
		return invoice.Taxed{}, problem(invoicing.Invalid, "read invoice %s: %w", first.Details.Number, err)
	}
	return invoice.Taxed{Invoice: first.Details.Number, Rates: rates}, nil
}
