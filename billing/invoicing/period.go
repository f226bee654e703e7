package invoicing

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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

// IsContinued reports whether another invoice follows i in its billing period, or will.
func IsContinued(i *cretov1.Invoice, issued []*cretov1.Invoice, loc *time.Location) bool {
	return i.GetInterim() || slices.ContainsFunc(issued, func(next *cretov1.Invoice) bool {
		return next.GetFromNs() == i.GetToNs() && slices.Contains(sameCycle(issued, next.GetFromNs(), next.GetToNs(), loc), i)
	})
}

// PeriodStart returns the start of the billing period that an issued invoice belongs to.
func PeriodStart(i *cretov1.Invoice, issued []*cretov1.Invoice, loc *time.Location) int64 {
	before := slices.DeleteFunc(slices.Clone(issued), func(other *cretov1.Invoice) bool { return other.GetToNs() > i.GetFromNs() })
	if cycle := sameCycle(before, i.GetFromNs(), i.GetToNs(), loc); len(cycle) > 0 {
		return cycle[0].GetFromNs()
	}
	return i.GetFromNs()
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
		return nil, newError(WrongPeriod, "the period must be from %s, like that of invoice %s: both are in one billing period and share its tiers and minimums",
			rfc3339(first.GetFromNs()), first.GetNumber()).withPeriod(rfc3339(first.GetFromNs()), rfc3339(to))
	}
	return last, nil
}

// checkMonth refuses a time in which several months would share one set of tiers. Of an invoice that cannot be issued it only warns.
func (s *Service) checkMonth(req *DraftRequest, from, to time.Time) error {
	if req.OnePeriod || invoice.OneMonth(from, to, req.Interim) {
		return nil
	}
	first, end := invoice.Month(from)
	problem := newError(MultipleMonths, "the log extends past the end of %s (%s), so its months would share one set of tiers and minimums", from.Format("January 2006"), from.Location())
	if req.Details.Preview || req.Customer == nil {
		s.warn(MultipleMonths, "%w", problem)
		return nil
	}
	return problem.withPeriod(first.Format(time.RFC3339), end.Format(time.RFC3339))
}

// checkTenantMonth is checkMonth for an invoice of all usage, which is made offline and so knows no zone.
func (s *Service) checkTenantMonth(req *DraftRequest) error {
	h := req.Log.Header()
	if h.From > 0 {
		return s.checkMonth(req, time.Unix(0, h.From).UTC(), time.Unix(0, h.To))
	}
	if !req.OnePeriod {
		s.warn(Notice, "the log has no start time, so all of it is priced as one month")
	}
	return nil
}

// BillingZone returns a customer's zone, or the tenant's if it has none.
func BillingZone(ctx context.Context, cl Client, tenant nhi.ID, zone string) (*time.Location, error) {
	if zone == "" {
		r, err := cretov1.NewIdentityServiceClient(cl).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
		if err != nil {
			return nil, err
		}
		zone = r.GetZone()
	}
	loc, err := time.LoadLocation(zone)
	if err != nil {
		return nil, newError(Invalid, "time zone of the customer: %w", err)
	}
	return loc, nil
}

// CustomerZone returns the zone of a customer's dates.
func CustomerZone(ctx context.Context, cl Client, tenant, customer nhi.ID) (*time.Location, error) {
	r, err := cretov1.NewCustomerServiceClient(cl).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant[:], Id: customer[:]})
	if err != nil {
		return nil, err
	}
	return BillingZone(ctx, cl, tenant, r.GetCustomer().GetZone())
}

// listInvoices returns all invoices of a customer.
func listInvoices(ctx context.Context, cl Client, tenant, customer nhi.ID) ([]*cretov1.Invoice, error) {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], Customer: customer[:]}
	return paging.All(ctx, cretov1.NewBillingServiceClient(cl).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices)
}

// checkPeriod refuses a log of another period than the invoice's: what would differ then is no fault of the invoice.
func checkPeriod(inv *invoice.Invoice, log Log) error {
	ref, err := parseLogRef(inv)
	if h := log.Header(); err != nil || ref.from == h.From && ref.to == h.To {
		return err
	}
	return wrongPeriod("the log does not match the invoice's period", log, ref.from, inv.To)
}

// wrongPeriod reports a log's period, with the one to export.
func wrongPeriod(problem string, log Log, start int64, to string) error {
	h, from, begins := log.Header(), "", "the first leaf"
	if start > 0 { // else from the first leaf on
		from = rfc3339(start)
	}
	if h.From > 0 {
		begins = rfc3339(h.From)
	}
	return newError(WrongPeriod, "%s: it runs from %s to %s", problem, begins, rfc3339(h.To)).withPeriod(from, to)
}
