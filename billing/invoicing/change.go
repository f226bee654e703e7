package invoicing

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A subscription change, or a backdated subscription, can alter the included units of invoices that
// are already issued. As with a reversal, the invoice in whose time the change was recorded settles
// it, so that happens once.

// lastChange returns the index of the latest event that changed one of a customer's subscriptions.
func lastChange(ctx context.Context, cl Client, tenant, customer nhi.ID) (index uint64, err error) {
	req := &cretov1.ListSubscriptionsRequest{Tenant: tenant[:], Customer: customer[:]}
	list, err := paging.All(ctx, cretov1.NewCustomerServiceClient(cl).ListSubscriptions, req, (*cretov1.ListSubscriptionsResponse).GetSubscriptions)
	for _, sub := range list {
		index = max(index, sub.GetSinceIndex(), sub.GetNextIndex())
	}
	return index, err
}

// changedInvoices returns the numbers of the invoices whose included units the time that is billed
// has changed.
func (s *Service) changedInvoices(ctx context.Context, req *DraftRequest, r *reversals) (map[string]bool, error) {
	h := req.Log.Header()
	if r.lastChange < h.A {
		return nil, nil
	}
	changed := make(map[string]bool)
	latestFirst := func(a, b *cretov1.Invoice) int { return cmp.Compare(b.GetToNs(), a.GetToNs()) }
	for _, i := range slices.SortedFunc(slices.Values(r.issued), latestFirst) {
		if i.GetToNs() > h.From || i.GetIssuedIndex() > r.lastChange {
			continue
		}
		c, err := s.inclusionChange(ctx, req, r, i, i.GetFromNs())
		if e, ok := errors.AsType[*Error](err); ok && e.Code == Pruned {
			s.warn(Notice, "not checked whether a subscription change alters the included units of invoice %s: %w", i.GetNumber(), err)
			break
		}
		switch {
		case err != nil:
			return nil, err
		case c == nil:
		case !c.Before.SameUnits(c.After):
			changed[i.GetNumber()] = true
		case i.GetIssuedIndex() < h.A: // a period that does not reach this invoice reaches no earlier one
			return changed, nil
		}
	}
	return changed, nil
}

// inclusionChange returns an issued invoice's included units from a time on, at the start and the
// end of the time that is billed. A meter can be in both lists. It returns nil if changes do not
// affect the invoice: it is not the last of its billing period.
func (s *Service) inclusionChange(ctx context.Context, req *DraftRequest, r *reversals, issued *cretov1.Invoice, from int64) (*invoice.InclusionChange, error) {
	before, after, err := s.earlierUse(ctx, req.Log.Header(), r, from, issued.GetToNs())
	if err != nil || before.invoiced == nil || before.invoiced.GetContinued() {
		return nil, err
	}
	if !before.adjustByPeriods { // it was billed by calendar month
		before.all, after.all = nil, nil
	}
	return &invoice.InclusionChange{Before: before.inclusion(), After: after.inclusion()}, nil
}

func (s *Service) warnUnsettled(issued *cretov1.Invoice) {
	s.warn(UnsettledChange, "not in the total: a subscription change has altered the included units of invoice %s, and no later invoice would settle the difference; "+
		"pass that invoice as --adjust INVOICE,LOG[,BOOK], or void it and bill its period again", issued.GetNumber())
}

// addInclusion gives an adjustment the included units that subscription changes have left an
// issued invoice, unless they are still those with which it was issued.
func (s *Service) addInclusion(ctx context.Context, req *DraftRequest, r *reversals, record *cretov1.Invoice, issued Source, to *invoice.Adjustment) error {
	if r.lastChange < record.GetIssuedIndex() {
		return nil
	}
	ref, err := parseLogRef(issued.Invoice)
	if err != nil {
		return err
	}
	c, err := s.inclusionChange(ctx, req, r, record, ref.from)
	if err != nil || c == nil {
		return err
	}
	draft, err := newDraft(issued.Book, issued.Invoice.Meters, nil)
	if err != nil {
		return err
	}
	applied := issued.Invoice.Terms.WithAllowances(to.Allowances)
	for _, x := range []*invoice.Inclusion{&c.Before, &c.After} {
		x.Allowances = neededAllowances(draft, x.Allowances, x.Included, ref.from, ref.to)
		x.Included = withoutMeters(x.Included, x.Allowances)
	}
	if !c.Before.SameUnits(c.After) || !c.Before.SameUnits(applied.Inclusion()) {
		to.Inclusion = c
	}
	return nil
}

// settlesChange reports whether a line settles a subscription change or takes that back, in either form.
func settlesChange(f invoice.Fee) bool {
	return hasPrefix(f, invoice.ChangePrefix) || hasPrefix(f, takeBackPrefix)
}

// SettledInvoices returns the numbers of the invoices for which inv settles a subscription change.
func SettledInvoices(inv *invoice.Invoice) (numbers []string) {
	for _, f := range Fees(inv) {
		if hasPrefix(f, invoice.ChangePrefix) {
			numbers = append(numbers, correctedInvoice(f))
		}
	}
	return numbers
}

// IsStale reports whether an invoice states periods, and a draft would now state others. src needs
// no log.
func IsStale(src Source, periods []invoice.Allowance) bool {
	t := src.Invoice.Terms
	current := slices.DeleteFunc(slices.Clone(periods), func(a invoice.Allowance) bool { return !hasMeter(t.Allowances, a.Meter) })
	if !(invoice.Inclusion{Allowances: t.Allowances}).SameUnits(invoice.Inclusion{Allowances: current}) {
		return true
	}
	return len(t.Allowances) > 0 && LacksAllowances(src, periods)
}

// HasStaleFees reports whether a draft would now have other subscription fees, or other included
// units by calendar month.
func (s *Service) HasStaleFees(ctx context.Context, inv *invoice.Invoice) (stale bool, err error) {
	h, _, err := Inputs(inv)
	if err != nil {
		return false, err
	}
	own, err := parseRef(inv)
	if err != nil {
		return false, err
	}
	who, err := nhi.ParseID(inv.Terms.Customer)
	if err != nil {
		return false, err
	}
	var until int64
	now := &invoice.Terms{Billed: new(invoice.Billed)}
	if inv.Terms.Billed != nil {
		until = own.from
	}
	err = s.call(ctx, func(ctx context.Context, cl Client) error {
		return s.quiet().addFees(ctx, cl, h, who, until, nil, inv.Currency, now)
	})
	fees := slices.DeleteFunc(slices.Clone(inv.Terms.Fees), func(f invoice.Fee) bool { return f.Subscription == "" })
	same := len(fees) == len(now.Fees) && inv.Terms.Subscribed == now.Subscribed &&
		slices.Equal(inv.Terms.Included, withoutMeters(now.Included, inv.Terms.Allowances))
	return err == nil && !same, err
}
