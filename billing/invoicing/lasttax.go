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
				taxes, err = firstTaxes(ctx, cl, tenant, issued[inv.Terms.Customer])
			}
			return err
		})
		return taxes, err
	}
}

// invoicesByCustomer returns each customer's invoices, the one that was issued last first.
func invoicesByCustomer(ctx context.Context, cl Client, tenant nhi.ID) (map[string][]*cretov1.Invoice, error) {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], PageSize: 500}
	all, err := paging.All(ctx, cretov1.NewBillingServiceClient(cl).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b *cretov1.Invoice) int { return cmp.Compare(b.GetIssuedIndex(), a.GetIssuedIndex()) })
	byCustomer := make(map[string][]*cretov1.Invoice)
	for _, record := range all {
		id := idString(record.GetCustomer())
		byCustomer[id] = append(byCustomer[id], record)
	}
	return byCustomer, nil
}

// firstTaxes returns the rates of the first invoice of a list. It skips a void one without a document,
// as a restore leaves it, if another follows.
func firstTaxes(ctx context.Context, cl Client, tenant nhi.ID, records []*cretov1.Invoice) ([]price.Tax, error) {
	for i, record := range records {
		inv, _, err := FetchDocument(ctx, cl, tenant, record.GetNumber())
		switch missing := creto.NotFound(err); {
		case err == nil:
			return taxesOf(inv)
		case missing && record.GetState() == billing.Void.String() && i+1 < len(records):
		case missing || limits.Denied(err):
			return nil, newError(UnknownTax, "cannot read the tax rates of the customer's last invoice, %s: %s", record.GetNumber(), status.Convert(err).Message())
		default:
			return nil, err
		}
	}
	return nil, nil
}
