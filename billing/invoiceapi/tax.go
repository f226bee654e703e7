package invoiceapi

import (
	"context"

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
	records, err := b.client.invoicesOf(ctx, j.customer.ID)
	if err != nil {
		return err
	}
	last := invoicing.TaxHook(func(context.Context, *invoice.Invoice) ([]price.Tax, error) {
		return invoicing.LastTaxesOf(records, b.document)
	})
	if err = last.Apply(ctx, inv, j.request.Book); j.preview && hasCode(err, invoicing.UnknownTax) {
		return nil // a preview cannot be issued
	}
	return err
}
