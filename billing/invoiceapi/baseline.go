package invoiceapi

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An old invoice is one of release 0.8 or earlier. Its amount can have errors that somebody has
// settled by hand, and an upgrade must not bill those. So what counts as billed for its time is its
// baseline: the amount with only the facts that the old invoices have dealt with.

func isOld(doc *invoice.Invoice) bool { return doc.Terms.Known == 0 }

func (x *stretch) isOld() bool { return x.doc != nil && isOld(x.doc) }

// oldUntil returns the end of the customer's last old invoice among those that were read, or 0.
func (r *restater) oldUntil() int64 {
	for _, record := range r.issued {
		if doc := r.docs[record.GetNumber()]; doc != nil && isOld(doc) {
			return record.GetToNs()
		}
	}
	return 0
}

// baseline returns the basis of an old invoice's baseline. Old invoices settle the reversals and plan
// changes of their own time. Changed payers and trials were settled by hand until the upgrade.
func (r *restater) baseline(ctx context.Context, x *stretch, list []*stretch) (*basis, error) {
	b, err := r.present(x, list)
	if err != nil {
		return nil, err
	}
	b.baseline, b.reversedUntil, b.ownTimeSince = true, r.oldUntil(), nil
	if r.recorded(x.record) != nil { // its usage has a later commit time in this log
		if b.arrivedBy, err = r.timeOf(x.record.GetIssuedIndex()); err != nil {
			return nil, err
		}
		b.ownTimeSince = r.ownTimeSince
	}
	end, err := r.subscriptionsEnd(b.reversedUntil)
	if err != nil {
		return nil, err
	}
	last := lastOfPeriod(x, list, (*stretch).isOld)
	b.fees, b.byCalendar = max(end, x.record.GetIssuedIndex()), !r.followsPeriods(last.record)
	if b.plans.end, err = r.settledUntil(last.record, end); err != nil {
		return nil, err
	}
	b.asStated = x == last && r.isContinued(x.record) // no old invoice has corrected it
	upgrade := max(r.upgrade.index, x.record.GetIssuedIndex())
	if b.payers, err = r.clientOn(ctx, pastSubscriptions(r.view, upgrade), r.customer); err != nil {
		return nil, err
	}
	assigned, err := r.reassignments(r.customer, upgrade)
	b.reassigned = func(o invoice.Origin) bool {
		return slices.ContainsFunc(assigned, func(a reassignment) bool { return a.external == o.External })
	}
	return b, err
}

// setBaselines sets what counts as billed for each old invoice. Their funds follow the baselines too.
func (r *restater) setBaselines(ctx context.Context, list []*stretch) error {
	var carried carry
	for _, x := range list {
		if !x.isOld() || x.failed != nil {
			continue
		}
		b, err := r.baseline(ctx, x, list)
		if err != nil {
			return err
		}
		shifts, _ := carried.open(x.own.funds, nil)
		inv, err := r.compute(ctx, x, b, x.own.funds, shifts)
		if err != nil {
			if x.failed = err; !r.leaves(err) {
				return r.cannotRestate(x, err)
			}
			continue
		}
		carried.close(inv.Balances, x.own.closing)
		x.own.net, x.own.fees, x.own.shifts, x.own.closing = number(inv.Net), feesOf(inv.Terms), shifts, inv.Balances
		lost, err := r.lostCorrections(x)
		if err != nil {
			return err
		}
		x.own.net = x.own.net.Sub(lost)
	}
	return nil
}

// oldCorrections returns the correcting lines of an invoice. Only an old one has any.
func (r *restater) oldCorrections(record *cretov1.Invoice) ([]invoicing.OldCorrection, error) {
	doc, err := r.doc(record)
	if err != nil || doc == nil || !slices.ContainsFunc(doc.Terms.Fees, func(f invoice.Fee) bool { return invoicing.CorrectedInvoice(f) != "" }) {
		return nil, err
	}
	book, err := r.book(nhi.Digest(record.GetBook()))
	if err != nil {
		return nil, err
	}
	return invoicing.OldCorrections(doc, book), nil
}

// voidIn reports whether a number is that of a void invoice that begins in a stretch.
func (r *restater) voidIn(x *stretch, number string) bool {
	return slices.ContainsFunc(r.void, func(v *cretov1.Invoice) bool {
		return v.GetNumber() == number && x.overlaps(v.GetFromNs(), v.GetFromNs()+1)
	})
}

// lostCorrections returns what a baseline counts, although the old invoice that settled it is void
// and no old one has replaced that.
func (r *restater) lostCorrections(x *stretch) (sum price.Decimal, err error) {
	for _, v := range r.void {
		if v.GetFromNs() < x.to || v.GetToNs() > r.oldUntil() {
			continue
		}
		replaced := false
		for _, other := range slices.Concat(r.issued, r.void) {
			if other.GetIssuedIndex() > v.GetIssuedIndex() && other.GetFromNs() < v.GetToNs() && v.GetFromNs() < other.GetToNs() {
				doc, err := r.doc(other)
				if err != nil {
					return sum, err
				}
				replaced = replaced || doc != nil && isOld(doc)
			}
		}
		lines, err := r.oldCorrections(v)
		if err != nil {
			return sum, err
		}
		for _, c := range lines {
			if !replaced && (c.Invoice == x.record.GetNumber() || c.Reversal && r.voidIn(x, c.Invoice)) {
				sum = sum.Add(c.Amount)
			}
		}
	}
	return sum, nil
}

// correctionsOfVoid returns what old invoices have settled for the void ones of a stretch.
func (r *restater) correctionsOfVoid(x *stretch) (sum price.Decimal, err error) {
	if x.isOld() || !slices.ContainsFunc(r.void, func(v *cretov1.Invoice) bool { return r.voidIn(x, v.GetNumber()) }) {
		return sum, nil // an old replacement has taken them back, or its baseline has them
	}
	for _, record := range r.issued {
		lines, err := r.oldCorrections(record)
		if err != nil {
			return sum, err
		}
		for _, c := range lines {
			if !r.voidIn(x, c.Invoice) {
				continue
			}
			if c.Funds && x == &r.own {
				return sum, problem(invoicing.MissingAdjustment, "invoice %s has moved a wallet or contract for the void invoice %s; void %[1]s too, and bill its period again", record.GetNumber(), c.Invoice)
			}
			sum = sum.Add(c.Amount)
		}
	}
	return sum, nil
}

// firstNeeded returns the position from which baselines give the right funds, if those from first on
// are needed. An old invoice can have moved a fund for an earlier one, and it subtracts those of its
// billing period.
func (r *restater) firstNeeded(list []*stretch, first int) (int, error) {
	for i := len(list) - 1; i >= first; i-- {
		if list[i].record == nil {
			continue
		}
		lines, err := r.oldCorrections(list[i].record)
		if err != nil {
			return 0, err
		}
		doc := r.docs[list[i].record.GetNumber()]
		for j, x := range list[:first] {
			moved := slices.ContainsFunc(lines, func(c invoicing.OldCorrection) bool { return c.Funds && c.Invoice == x.record.GetNumber() })
			if moved || doc != nil && isOld(doc) && x.period == list[i].period {
				first = j
				break
			}
		}
	}
	return first, nil
}
