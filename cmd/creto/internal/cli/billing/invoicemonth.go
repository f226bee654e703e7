package billing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// sameCycle returns the earlier invoices of the billing period that a log's time belongs to, in their order. An interim invoice and the one after it
// are of one period, wherever that begins; otherwise it is the month of the calendar, if the log lies within one.
func sameCycle(issued []*cretov1.Invoice, from, to int64, loc *time.Location) (cycle []*cretov1.Invoice) {
	issued = slices.DeleteFunc(slices.Clone(issued), func(i *cretov1.Invoice) bool { return i.GetState() == "void" || i.GetFromNs() >= to })
	slices.SortFunc(issued, func(a, b *cretov1.Invoice) int { return cmp.Compare(a.GetFromNs(), b.GetFromNs()) })
	monthEnd := func(ns int64) int64 {
		_, end := invoice.Month(time.Unix(0, ns).In(loc))
		return end.UnixNano()
	}
	goesOn := func(until int64) bool {
		return len(cycle) > 0 && (cycle[len(cycle)-1].GetInterim() || until <= monthEnd(cycle[0].GetFromNs()))
	}
	for _, i := range issued {
		if !goesOn(i.GetToNs()) {
			cycle = nil
		}
		cycle = append(cycle, i)
	}
	if !goesOn(to) || !cycle[len(cycle)-1].GetInterim() && to > monthEnd(from) {
		return nil
	}
	return cycle
}

// billedUntil returns the last of the invoices that have billed the beginning of a log's time: the next one goes on there, because tiers and a
// minimum are for a billing period and not for an invoice. nil: none has, or all of it is billed, which the ledger refuses.
func billedUntil(issued []*cretov1.Invoice, from, to int64, loc *time.Location) (*cretov1.Invoice, error) {
	cycle := sameCycle(issued, from, to, loc)
	if len(cycle) == 0 {
		return nil, nil
	}
	first, last := cycle[0], cycle[0]
	for _, i := range cycle[1:] {
		if i.GetFromNs() != last.GetToNs() {
			break // a gap, which this invoice fills
		}
		last = i
	}
	switch {
	case to <= last.GetToNs():
		return nil, nil
	case from != first.GetFromNs():
		return nil, cmdenv.UsageError(fmt.Errorf("invoice %s bills this customer for a part of the same billing period, and the log does not begin with it: tiers and minimum would begin anew", first.GetNumber()),
			fmt.Sprintf("fetch the log from there on, and the invoice goes on where the other ended: creto ledger export --from %s --to %s --payloads --out FILE",
				rfc3339(first.GetFromNs()), rfc3339(to)))
	}
	return last, nil
}

// checkMonth refuses a time in which several months would share one set of tiers. Of an invoice that cannot be issued it only warns.
func checkMonth(env *cmdenv.Env, o *invoiceOptions, from, to time.Time) error {
	if o.onePeriod || invoice.OneMonth(from, to, o.interim) {
		return nil
	}
	first, end := invoice.Month(from)
	problem := fmt.Errorf("the log goes on after the end of %s (%s), and its months would share one set of tiers and minimums", from.Format("January 2006"), from.Location())
	if o.details.Preview || o.customer == "" {
		env.Infof("caution: %s", problem)
		return nil
	}
	return cmdenv.UsageError(problem,
		fmt.Sprintf("make an invoice for each month: creto ledger export --from %s --to %s --payloads --out FILE", first.Format(time.RFC3339), end.Format(time.RFC3339)),
		"or, if all of it is one billing period by agreement: --one-period")
}

// checkTenantMonth is checkMonth for an invoice of all usage, which is made offline and so knows no zone.
func checkTenantMonth(env *cmdenv.Env, o *invoiceOptions) error {
	h, err := cmdenv.ReadLogHeader(o.log)
	if err != nil {
		return err
	}
	if h.From > 0 {
		return checkMonth(env, o, time.Unix(0, h.From).UTC(), time.Unix(0, h.To))
	}
	if !o.onePeriod {
		env.Infof("the log was exported without --from: all of it is priced as one month")
	}
	return nil
}

// billingZone returns a customer's zone, or the tenant's if it has none.
func billingZone(ctx context.Context, cl *creto.Client, tenant nhi.ID, zone string) (*time.Location, error) {
	if zone == "" {
		r, err := cretov1.NewIdentityServiceClient(cl).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
		if err != nil {
			return nil, err
		}
		zone = r.GetZone()
	}
	loc, err := time.LoadLocation(zone)
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("time zone of the customer: %w", err))
	}
	return loc, nil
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
