package invoicing

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lib/paging"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A subscription change can alter the included units of invoices that are already issued. As with a
// reversal, the invoice in whose time the change was recorded settles it, so that happens once.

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
	if req.byCalendarMonth || r.lastChange < h.A {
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
// affect the invoice: it is from below level 8, or not the last of its billing period.
func (s *Service) inclusionChange(ctx context.Context, req *DraftRequest, r *reversals, issued *cretov1.Invoice, from int64) (*invoice.InclusionChange, error) {
	h := req.Log.Header()
	c := new(invoice.InclusionChange)
	if req.FindIncluded != nil {
		var adjustable bool
		var err error
		if c.Before.Included, adjustable, err = req.FindIncluded(issued, r.from); err != nil || !adjustable {
			return nil, err
		}
		if c.After.Included, _, err = req.FindIncluded(issued, h.To); err != nil {
			return nil, err
		}
	}
	before, after, err := s.earlierUse(ctx, h, r, from, issued.GetToNs())
	if err != nil || req.FindIncluded == nil && !before.adjustByPeriods && !after.adjustByPeriods {
		return nil, err
	}
	c.Before.Allowances, c.After.Allowances = before.all, after.all
	return c, nil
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
		if req.FindIncluded == nil {
			x.Included = slices.Clone(applied.Included)
		}
		x.Allowances = neededAllowances(draft, x.Allowances, x.Included, ref.from, ref.to)
		x.Included = withoutMeters(x.Included, x.Allowances)
	}
	if !c.Before.SameUnits(c.After) || !c.Before.SameUnits(invoice.Inclusion{Included: applied.Included, Allowances: applied.Allowances}) {
		to.Inclusion = c
	}
	return nil
}

// settlesChange reports whether a line settles a subscription change, in either form.
func settlesChange(f invoice.Fee) bool {
	return f.Subscription == "" && strings.HasPrefix(f.Name, invoice.ChangePrefix)
}

// SettledInvoices returns the numbers of the invoices for which inv settles a subscription change.
func SettledInvoices(inv *invoice.Invoice) (numbers []string) {
	for _, f := range Fees(inv) {
		if settlesChange(f) {
			number, _, _ := strings.Cut(strings.TrimPrefix(f.Name, invoice.ChangePrefix), ",")
			numbers = append(numbers, number)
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
