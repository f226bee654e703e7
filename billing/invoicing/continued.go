package invoicing

import (
	"cmp"
	"context"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An invoice that continues a billing period computes all of it again, and subtracts the part that
// was billed before. This file keeps that part equal to what the earlier invoices have billed when a
// subscription changes in between.

// findIssued returns an issued invoice from a request's files or from the cluster. It returns nil if
// neither has it.
func findIssued(req *DraftRequest, record *cretov1.Invoice) (*Source, error) {
	for _, e := range req.Earlier {
		if IsRecordOf(record, e.Invoice) {
			e.Invoice = new(*e.Invoice) // leave the caller's invoice unchanged
			e.Invoice.Details.Number = record.GetNumber()
			return &e, nil
		}
	}
	if req.FindEarlier == nil {
		return nil, nil
	}
	return req.FindEarlier(record)
}

// settleBilled adjusts the invoice that t continues to the included units that t subtracts for it.
// Verifiers derive those from the current subscriptions, so t cannot state the old ones.
func (s *Service) settleBilled(ctx context.Context, req *DraftRequest, r *reversals, t *invoice.Terms) error {
	i := slices.IndexFunc(r.issued, func(i *cretov1.Invoice) bool { return i.GetToNs() == r.from })
	if t.Billed == nil || i < 0 || !r.hasSubscription() || r.lastChange < req.Log.Header().A {
		return nil
	}
	previous, err := findIssued(req, r.issued[i])
	if err != nil {
		return err
	}
	if previous == nil {
		return s.warnBilledChanged(ctx, req.Log.Header(), r, r.issued[i], t.Billed)
	}
	stated := previous.Invoice.Terms
	a := invoice.Adjustment{Reversed: []uint64{}, Inclusion: &invoice.InclusionChange{
		Before: stated.Inclusion(),
		After:  invoice.Inclusion{Included: subtractedUnits(stated, t.Billed), Allowances: stated.Allowances, Subscribed: t.Billed.Subscribed},
	}}
	if !a.SettlesChange() {
		return nil
	}
	fee, err := adjustment(ctx, *previous, a)
	if err == nil && hasEffect(fee) {
		t.Fees = append(t.Fees, fee)
	}
	return err
}

// subtractedUnits returns the included units to which a continued invoice is adjusted: those that the
// next one subtracts for it. Where that subtracts allowances instead, they are the ones of the
// invoice's own time, so nothing has changed.
func subtractedUnits(stated *invoice.Terms, billed *invoice.Billed) []invoice.Included {
	list := withoutMeters(slices.Clone(billed.Included), stated.Allowances)
	for _, i := range stated.Included {
		if hasMeter(billed.Allowances, i.Meter) {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b invoice.Included) int { return cmp.Compare(a.Meter, b.Meter) })
	return list
}

// warnBilledChanged warns if a draft subtracts other included units for the invoice that it continues
// than that one was issued with.
func (s *Service) warnBilledChanged(ctx context.Context, h *verify.CompletenessHeader, r *reversals, previous *cretov1.Invoice, billed *invoice.Billed) error {
	return s.call(ctx, func(ctx context.Context, cl Client) error {
		list, err := fetchAllowances(ctx, cl, &cretov1.ListAllowancesRequest{
			Tenant: h.Tenant[:], Customer: r.customer[:], FromNs: h.From, ToNs: r.from, ReversedUntilNs: r.from,
		})
		was := list.inclusion()
		was.Included = withoutMeters(was.Included, billed.Allowances)
		was.Allowances = slices.DeleteFunc(was.Allowances, func(a invoice.Allowance) bool { return !hasMeter(billed.Allowances, a.Meter) })
		if err == nil && !was.SameUnits(invoice.Inclusion{Included: billed.Included, Allowances: billed.Allowances, Subscribed: billed.Subscribed}) {
			s.warnUnsettled(previous)
		}
		return err
	})
}

// addSettledInclusion gives the adjustment of a continued invoice the included units to which
// settleBilled has adjusted it.
func addSettledInclusion(req *DraftRequest, r *reversals, record *cretov1.Invoice, issued Source, to *invoice.Adjustment) error {
	i := slices.IndexFunc(r.issued, func(i *cretov1.Invoice) bool {
		return i.GetFromNs() == record.GetToNs() && i.GetFirstIndex() == record.GetFirstIndex()
	})
	if i < 0 || !r.hasSubscription() || r.lastChange < record.GetFirstIndex() {
		return nil
	}
	next, err := findIssued(req, r.issued[i])
	if err != nil || next == nil || next.Invoice.Terms.Billed == nil {
		return err
	}
	stated := issued.Invoice.Terms.WithAllowances(to.Allowances)
	included := subtractedUnits(stated, next.Invoice.Terms.Billed)
	subscribed := next.Invoice.Terms.Billed.Subscribed
	if slices.Equal(included, stated.Included) && subscribed == stated.Subscribed {
		return nil
	}
	before, after := slices.Clone(stated.Allowances), slices.Clone(stated.Allowances)
	for n, u := range to.Used[:min(len(to.Used), len(before))] {
		before[n].Used, after[n].Used = u.Before, u.After
	}
	to.Inclusion = &invoice.InclusionChange{
		Before: invoice.Inclusion{Included: included, Allowances: before, Subscribed: subscribed},
		After:  invoice.Inclusion{Included: included, Allowances: after, Subscribed: subscribed},
	}
	return nil
}

// changedWithinPeriod reports whether an invoice continues one that was issued before a
// subscription change. The two can then count the earlier use of included units differently.
func (r *reversals) changedWithinPeriod(record *cretov1.Invoice) bool {
	return slices.ContainsFunc(r.issued, func(i *cretov1.Invoice) bool {
		continued := i.GetFirstIndex() == record.GetFirstIndex() && i.GetToNs() <= record.GetFromNs()
		return continued && i.GetIssuedIndex() < r.lastChange
	})
}

// addBilledUse gives an adjustment the earlier use that the adjustment of the invoice before it in
// the billing period has, so that the two add up to the change of the whole period.
func (s *Service) addBilledUse(ctx context.Context, h *verify.CompletenessHeader, r *reversals, record *cretov1.Invoice, issued Source, to *invoice.Adjustment) error {
	billed := issued.Invoice.Terms.Billed
	onlyBilled := len(issued.Invoice.Terms.Allowances)+len(to.Allowances) == 0 // so Used does not reach them
	if billed == nil || len(billed.Allowances)+len(to.Billed) == 0 || !onlyBilled && !r.changedWithinPeriod(record) {
		return nil
	}
	ref, err := parseLogRef(issued.Invoice)
	if err != nil {
		return err
	}
	before, after, err := s.earlierUse(ctx, h, r, ref.from, record.GetFromNs())
	to.BilledUsed = useChanges(slices.Concat(billed.Allowances, to.Billed), before, after)
	return err
}
