package invoicing

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// LastTaxes returns a hook that gives an invoice the rates of the one that its customer was issued
// last. That one can be void, so that billing a period again keeps its tax. The hook lists the
// tenant's invoices once, and is not safe for concurrent use.
func (s *Service) LastTaxes() TaxHook {
	var issued map[string][]*cretov1.Invoice
	return func(ctx context.Context, inv *invoice.Invoice) (taxes []price.Tax, err error) {
		if inv.Terms == nil {
			return nil, nil
		}
		tenant, err := nhi.ParseID(inv.Tenant)
		if err != nil {
			return nil, err
		}
		err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
			if issued == nil {
				issued, err = invoicesByCustomer(ctx, cl, tenant)
			}
			if err == nil {
				taxes, err = LastTaxesOf(issued[inv.Terms.Customer], func(record *cretov1.Invoice) (*invoice.Invoice, error) {
					last, _, err := FetchDocument(ctx, cl, tenant, record.GetNumber())
					return last, err
				})
			}
			return err
		})
		return taxes, err
	}
}

// invoicesByCustomer returns each customer's invoices.
func invoicesByCustomer(ctx context.Context, cl Client, tenant nhi.ID) (map[string][]*cretov1.Invoice, error) {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], PageSize: 500}
	all, err := paging.All(ctx, cretov1.NewBillingServiceClient(cl).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices)
	if err != nil {
		return nil, err
	}
	byCustomer := make(map[string][]*cretov1.Invoice)
	for _, record := range all {
		id := idString(record.GetCustomer())
		byCustomer[id] = append(byCustomer[id], record)
	}
	return byCustomer, nil
}

// LastTaxesOf returns the rates of the invoice that was issued last. It skips a void one without a
// document, as a restore leaves it, if another precedes it. read can return nil for a missing document.
func LastTaxesOf(records []*cretov1.Invoice, read func(*cretov1.Invoice) (*invoice.Invoice, error)) ([]price.Tax, error) {
	latestFirst := func(a, b *cretov1.Invoice) int { return cmp.Compare(b.GetIssuedIndex(), a.GetIssuedIndex()) }
	for i, record := range slices.SortedFunc(slices.Values(records), latestFirst) {
		inv, err := read(record)
		switch missing := inv == nil && err == nil || creto.NotFound(err); {
		case missing && record.GetState() == billing.Void.String() && i+1 < len(records):
		case missing || limits.Denied(err):
			why := status.Convert(cmp.Or[error](err, MissingDocument(record))).Message()
			return nil, newError(UnknownTax, "cannot read the tax rates of the customer's last invoice, %s: %s", record.GetNumber(), why)
		case err == nil:
			return taxesOf(inv)
		default:
			return nil, err
		}
	}
	return nil, nil
}
