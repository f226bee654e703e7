package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
)

// basis is the facts and rules with which a stretch is computed.
type basis struct {
	allowances        // has the reversals, payers and trials, and the plans that give included units
	fees       uint64 // the end of the subscription changes that give fees
	byCalendar bool   // included units follow the calendar month
	asStated   bool   // the invoice's own included units apply
	baseline   bool   // later reversals do not count
	arrivedBy  int64  // if set, usage that was committed from then on does not count
}

// present returns the basis with all that is known now.
func (r *restater) present(x *stretch, list []*stretch) (*basis, error) {
	b := &basis{allowances: *r.allowances, fees: versions.Latest}
	if x.record == nil {
		return b, nil
	}
	// A month keeps the time zone in which it was billed.
	if c, _, ok := customer.LookupCustomer(r.view, r.customer, x.record.GetIssuedIndex()); ok {
		if loc, ok := r.Meter.Location(r.view, cmp.Or(c.Zone, r.tenant.Zone)); ok {
			b.loc = loc
		}
	}
	last := lastOfPeriod(x, list, func(y *stretch) bool { return !r.followsPeriods(y.record) })
	if last == nil || r.isContinued(last.record) {
		return b, nil
	}
	var err error
	b.byCalendar = true
	b.plans.end, err = r.settledUntil(last.record, versions.Latest)
	return b, err
}

// lastOfPeriod returns the last wanted invoice in the billing period of a stretch, or nil.
func lastOfPeriod(x *stretch, list []*stretch, wanted func(*stretch) bool) (last *stretch) {
	for _, y := range list {
		if y.period == x.period && y.record != nil && wanted(y) {
			last = y
		}
	}
	return last
}

// compute prices a stretch again, with the funds of a statement. It returns nil for a month without
// an invoice that has nothing to bill.
func (r *restater) compute(ctx context.Context, x *stretch, b *basis, funds []invoice.Fund, shifts []invoice.Shift) (*invoice.Invoice, error) {
	p, err := r.spanToRestate(ctx, x)
	if err != nil {
		return nil, err
	}
	rates, err := r.ratesOf(ctx, x, p)
	if err != nil || rates.book == nil {
		return nil, err
	}
	t := &invoice.Terms{Customer: r.customer.String(), Funds: funds, Shifts: shifts, Prices: rates.prices}
	book, meters := rates.book, rates.meters
	header := &verify.CompletenessHeader{Tenant: r.tenant.ID, From: x.period, To: x.to, A: p.first, B: p.end}
	log := &indexedLog{s: r.session, span: p, header: header, customer: r.customer}
	sources, err := invoicing.SourcesOf(ctx, log, invoice.AllCharges(book, t), meters)
	if err == nil {
		sources.Arrived = min(sources.Arrived, cmp.Or(b.arrivedBy, sources.Arrived))
		t.EventTime = b.eventTime(x.period, x.to, sources)
		t.Usage, err = b.usage(ctx, sources, x.doc)
	}
	if err == nil {
		err = r.placeAccounts(ctx, r.customer, t)
	}
	if err == nil {
		err = r.addPlans(ctx, x, b, log, book, meters, t)
	}
	if err == nil {
		err = r.leaveOutReversed(ctx, x, b, t)
	}
	if err == nil {
		err = invoicing.SetOpening(ctx, log, book, meters, t)
	}
	if err != nil {
		return nil, err
	}
	if x.doc != nil {
		t.Interim, t.Discounts, t.Fees = x.doc.Terms.Interim, x.doc.Terms.Discounts, append(t.Fees, invoicing.ExtraFees(x.doc)...)
	} else if t.Stored = r.storedTerms(x); t.Stored != nil {
		t.Discounts = t.Stored.Discounts
	}
	draft := invoice.NewDraft(invoice.AllCharges(book, t))
	if err := draft.Define(meters); err != nil {
		return nil, problem(invoicing.Invalid, "%w", err)
	}
	if log.reader, err = p.reader(t, draft.Concerns); err != nil {
		return nil, err
	}
	return invoicing.Compute(ctx, log, book, meters, t)
}

// addPlans adds the fees and included units of a stretch to its terms.
func (r *restater) addPlans(ctx context.Context, x *stretch, b *basis, log *indexedLog, book *price.Book, meters []aggregate.Meter, t *invoice.Terms) error {
	var until int64
	if x.continues() {
		until = x.from
	}
	ask := func(end uint64, t *invoice.Terms) error {
		if x.continues() {
			t.Billed = &invoice.Billed{From: formatTime(x.period), To: formatTime(x.from), Interim: r.followsInterim(x)}
		}
		view := pastSubscriptions(r.view, end)
		if x.record != nil {
			view = past{view, customer.TableCustomer, x.record.GetIssuedIndex()}
		}
		cl, err := r.clientOn(ctx, view, r.customer)
		if err != nil {
			return err
		}
		return invoicing.AddFees(ctx, cl, log.header, r.customer, until, book.Currency, t)
	}
	if err := ask(b.plans.end, t); err != nil {
		return err
	}
	if b.fees != b.plans.end {
		var fees invoice.Terms
		if err := ask(b.fees, &fees); err != nil {
			return err
		}
		t.Fees = fees.Fees
	}
	if !b.byCalendar {
		own, billed, err := b.ofLog(ctx, x.period, until, x.to)
		if err == nil {
			err = invoicing.StateAllowances(t, book, meters, own, billed, x.period, until, x.to)
		}
		if err != nil {
			return err
		}
	}
	if b.asStated {
		stated := x.doc.Terms
		t.Included, t.Allowances, t.Subscribed = stated.Included, stated.Allowances, stated.Subscribed
		if fee, ok := stated.Correction(); ok {
			t.Fees = append(t.Fees, fee)
		}
	}
	return nil
}

// followsInterim reports whether an interim invoice ends where a stretch begins.
func (r *restater) followsInterim(x *stretch) bool {
	for _, record := range r.issued {
		if record.GetToNs() == x.from {
			return record.GetInterim()
		}
	}
	return false
}

// leaveOutReversed sets t.Without.
func (r *restater) leaveOutReversed(ctx context.Context, x *stretch, b *basis, t *invoice.Terms) (err error) {
	if !b.baseline {
		t.Without, err = r.reversedAfter(ctx, x)
		return err
	}
	all, err := r.takenBack(ctx) // whoever pays for them now
	for _, back := range all {
		if x.from <= back.original && back.original < b.reversedUntil {
			t.Without = append(t.Without, back.target)
		}
	}
	return err
}

// withoutTopUps returns funds for computing a stretch again. Credit that was sold stays sold.
func withoutTopUps(funds []invoice.Fund) []invoice.Fund {
	funds = slices.Clone(funds)
	for i := range funds {
		funds[i].TopUpBelow = price.Decimal{}
	}
	return funds
}

func hasCode(err error, code invoicing.Code) bool {
	e, ok := errors.AsType[*invoicing.Error](err)
	return ok && e.Code == code
}
