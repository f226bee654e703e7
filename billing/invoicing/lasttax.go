package invoicing

import (
	"cmp"
	"context"
	"fmt"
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
// last, unless the customer has stored rates. That one can be void, so that billing a period again keeps
// its tax. The hook lists the tenant's invoices once, and is not safe for concurrent use. taxed names a customer
// whose draft shows that the seller charges tax, and can be empty.
func (s *Service) LastTaxes(taxed string) TaxHook {
	var history *TaxHistory
	return func(ctx context.Context, inv *invoice.Invoice) (taxes []price.Tax, err error) {
		if inv.Terms == nil || inv.StoredTerms().HasTaxes() {
			return nil, nil
		}
		tenant, err := nhi.ParseID(inv.Tenant)
		if err != nil {
			return nil, err
		}
		err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
			if history == nil {
				req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], PageSize: 500}
				all, err := paging.All(ctx, cretov1.NewBillingServiceClient(cl).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices)
				if err != nil {
					return err
				}
				if history = NewTaxHistory(all); taxed != "" {
					history.taxed = fmt.Sprintf("that of %q", taxed)
				}
			}
			taxes, err = history.RatesFor(inv, func(record *cretov1.Invoice) (*invoice.Invoice, error) {
				last, _, err := FetchDocument(ctx, cl, tenant, record.GetNumber())
				return last, err
			})
			return err
		})
		return taxes, err
	}
}

// recentInvoices is how many of the seller's invoices show whether it charges tax.
const recentInvoices = 100

// TaxHistory finds the rates of an invoice for which the seller has given none.
type TaxHistory struct {
	byCustomer map[string][]*cretov1.Invoice // the latest first
	unread     []*cretov1.Invoice            // of the recent ones
	taxed      string                        // names a recent one with tax
}

// NewTaxHistory takes all of a tenant's invoices, and sorts them in place.
func NewTaxHistory(all []*cretov1.Invoice) *TaxHistory {
	slices.SortFunc(all, func(a, b *cretov1.Invoice) int { return cmp.Compare(b.GetIssuedIndex(), a.GetIssuedIndex()) })
	h := &TaxHistory{byCustomer: make(map[string][]*cretov1.Invoice), unread: all[:min(len(all), recentInvoices)]}
	for _, record := range all {
		id := idString(record.GetCustomer())
		h.byCustomer[id] = append(h.byCustomer[id], record)
	}
	return h
}

// ReadDocument returns the document of an issued invoice. It can return nil for a missing one.
type ReadDocument func(*cretov1.Invoice) (*invoice.Invoice, error)

// RatesFor returns the rates of the invoice that a draft's customer was issued last. If there is none,
// it fails if the seller charges tax, because only the seller knows the new customer's rates.
func (h *TaxHistory) RatesFor(draft *invoice.Invoice, read ReadDocument) ([]price.Tax, error) {
	if records := h.byCustomer[draft.Terms.Customer]; len(records) > 0 || draft.Details.Preview {
		return lastRates(records, read)
	}
	for ; h.taxed == "" && len(h.unread) > 0; h.unread = h.unread[1:] {
		inv, err := read(h.unread[0])
		if err != nil && !creto.NotFound(err) && !limits.Denied(err) {
			return nil, err
		}
		if inv != nil && len(inv.Taxes) > 0 {
			h.taxed = h.unread[0].GetNumber()
		}
	}
	if h.taxed != "" {
		return nil, newError(UnknownTax, "the customer's first invoice needs its tax rates, because other invoices have tax, such as %s", h.taxed)
	}
	return nil, nil
}

// lastRates returns the rates of the first of some invoices. It skips a void one without a document, as a
// restore leaves it, if another follows.
func lastRates(records []*cretov1.Invoice, read ReadDocument) ([]price.Tax, error) {
	for i, record := range records {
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
