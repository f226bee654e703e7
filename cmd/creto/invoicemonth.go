package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// billedUntil returns until when earlier invoices of a customer have billed a log's time, if all of it is within one month: the next one goes
// on there, because tiers and a minimum are for a month and not for an invoice. 0: none has, or all of it is billed, which the ledger refuses.
func billedUntil(issued []*cretov1.Invoice, from, to int64, loc *time.Location) (until int64, err error) {
	at := time.Unix(0, from).In(loc)
	month := time.Date(at.Year(), at.Month(), 1, 0, 0, 0, 0, loc)
	if month.AddDate(0, 1, 0).UnixNano() < to {
		return 0, nil
	}
	issued = slices.DeleteFunc(slices.Clone(issued), func(i *cretov1.Invoice) bool {
		return i.GetState() == "void" || i.GetFromNs() < month.UnixNano() || i.GetFromNs() >= to
	})
	if len(issued) == 0 {
		return 0, nil
	}
	slices.SortFunc(issued, func(a, b *cretov1.Invoice) int { return int(min(1, max(-1, a.GetFromNs()-b.GetFromNs()))) })
	first := issued[0]
	until = first.GetToNs()
	for _, i := range issued[1:] {
		if i.GetFromNs() != until {
			break // a gap, which this invoice fills
		}
		until = i.GetToNs()
	}
	switch {
	case from < until && to <= until:
		return 0, nil
	case from != first.GetFromNs():
		return 0, usageError(fmt.Errorf("invoice %s bills this customer for a part of the same month, and the log does not begin with it: tiers and minimum would begin anew", first.GetNumber()),
			fmt.Sprintf("fetch the log from there on, and the invoice goes on where the other ended: creto ledger export --from %s --to %s --payloads --out FILE",
				instantNs(first.GetFromNs()), instantNs(to)))
	}
	return until, nil
}

// billedBefore asks the ledger for what billedUntil needs.
func billedBefore(ctx context.Context, cl *creto.Client, h *verify.CompletenessHeader, customer nhi.ID, zone string) (until int64, err error) {
	if zone == "" {
		r, err := cretov1.NewIdentityServiceClient(cl).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: h.Tenant[:]})
		if err != nil {
			return 0, err
		}
		zone = r.GetZone()
	}
	loc, err := time.LoadLocation(zone)
	if err != nil {
		return 0, localError(fmt.Errorf("time zone of the customer: %w", err))
	}
	issued, err := issuedTo(ctx, cl, h.Tenant, customer)
	if err != nil {
		return 0, err
	}
	return billedUntil(issued, h.From, h.To, loc)
}

// issuedTo returns all invoices of a customer.
func issuedTo(ctx context.Context, cl *creto.Client, tenant, customer nhi.ID) (issued []*cretov1.Invoice, err error) {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], Customer: customer[:]}
	for {
		r, err := cretov1.NewBillingServiceClient(cl).ListInvoices(ctx, req)
		if err != nil {
			return nil, err
		}
		issued = append(issued, r.GetInvoices()...)
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return issued, nil
		}
	}
}
