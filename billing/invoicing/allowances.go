package invoicing

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// AllowanceTerm converts an allowance to the form that an invoice states.
func AllowanceTerm(a billing.Allowance) invoice.Allowance {
	out := invoice.Allowance{
		Subscription: a.Subscription.String(), Meter: a.Meter, From: time.Unix(0, a.From).UTC(), To: time.Unix(0, a.To).UTC(),
		Units: strconv.FormatUint(a.Amount, 10),
	}
	if a.Unlimited {
		out.Units = invoice.Unlimited
	}
	return out
}

// allowanceList is a ListAllowancesResponse in the form that an invoice states.
type allowanceList struct {
	all, billed      []invoice.Allowance
	billedCorrection string
	billedStored     bool
	adjustByPeriods  bool
	invoiced         *cretov1.InvoicedPeriod
}

// inclusion returns the included units of the issued invoice. A meter can be in both lists.
func (l allowanceList) inclusion() invoice.Inclusion {
	return invoice.Inclusion{Allowances: l.all, Subscribed: l.invoiced.GetSubscribed(), Included: mapSlice(l.invoiced.GetIncluded(), func(i *cretov1.IncludedUnits) invoice.Included {
		return invoice.Included{Meter: i.GetMeter(), Units: i.GetUnits()}
	})}
}

func fetchAllowances(ctx context.Context, cl Client, req *cretov1.ListAllowancesRequest) (list allowanceList, err error) {
	r, err := cretov1.NewAllowanceServiceClient(cl).ListAllowances(ctx, req)
	convert := func(a *cretov1.Allowance) invoice.Allowance {
		used, bad := price.Parse(a.GetUsed())
		err = cmp.Or(err, bad)
		return invoice.Allowance{
			Subscription: idString(a.GetSubscription()), Meter: a.GetMeter(), Units: a.GetUnits(), Used: used,
			From: time.Unix(0, a.GetFromNs()).UTC(), To: time.Unix(0, a.GetToNs()).UTC(),
		}
	}
	list = allowanceList{
		all: mapSlice(r.GetAllowances(), convert), adjustByPeriods: r.GetAdjustByPeriods(), invoiced: r.GetInvoiced(),
		billed: mapSlice(r.GetBilled(), convert), billedCorrection: r.GetBilledCorrection(), billedStored: r.GetBilledStored(),
	}
	return list, err
}

// addAllowances replaces a meter's included units by its allowances, unless both give the same
// result.
func addAllowances(ctx context.Context, cl Client, h *verify.CompletenessHeader, customer nhi.ID, until int64, book *price.Book, meters []aggregate.Meter, t *invoice.Terms) error {
	list, err := fetchAllowances(ctx, cl, &cretov1.ListAllowancesRequest{
		Tenant: h.Tenant[:], Customer: customer[:], FromNs: h.From, ToNs: h.To, BilledUntilNs: until, ContinuedWithFunds: len(t.Funds) > 0,
	})
	if err != nil || len(list.all)+len(list.billed) == 0 && list.billedCorrection == "" {
		return err
	}
	draft, err := newDraft(book, meters, nil)
	if err != nil {
		return err
	}
	t.Allowances = neededAllowances(draft, list.all, t.Included, h.From, h.To)
	t.Included = withoutMeters(t.Included, t.Allowances)
	list.setBilled(t, draft, h.From, until)
	return nil
}

// setBilled makes terms subtract what the earlier invoices of the billing period have billed in
// [from, until). It does not change the values that t shares.
func (l allowanceList) setBilled(t *invoice.Terms, draft *invoice.Draft, from, until int64) {
	if t.Billed == nil {
		return
	}
	t.Fees = slices.DeleteFunc(slices.Clone(t.Fees), isBilledCorrection)
	if amount, err := price.Parse(l.billedCorrection); err == nil {
		t.Fees = append(t.Fees, invoice.Fee{Name: billedCorrection, Price: amount.Neg().String(), Days: 1, Of: 1})
	}
	if len(t.Billed.Allowances) == 0 {
		billed := *t.Billed
		billed.Allowances = neededAllowances(draft, l.billed, billed.Included, from, until)
		billed.Included = withoutMeters(slices.Clone(billed.Included), billed.Allowances)
		t.Billed = &billed
	}
}

// neededAllowances returns the allowances of [from, to) that included units cannot stand for.
func neededAllowances(draft *invoice.Draft, list []invoice.Allowance, included []invoice.Included, from, to int64) []invoice.Allowance {
	return slices.DeleteFunc(slices.Clone(list), func(a invoice.Allowance) bool {
		return !draft.Additive(a.Meter) || equalsIncluded(list, included, a.Meter, from, to)
	})
}

// equalsIncluded reports whether a meter's allowances cover all of [from, to), with its included
// units.
func equalsIncluded(list []invoice.Allowance, included []invoice.Included, meter string, from, to int64) bool {
	i := slices.IndexFunc(included, func(i invoice.Included) bool { return i.Meter == meter })
	if i < 0 {
		return false
	}
	var sum price.Decimal
	for _, a := range list {
		switch {
		case a.Meter != meter:
		case a.From.UnixNano() > from || a.To.UnixNano() < to:
			return false
		case a.Units == invoice.Unlimited:
			return included[i].Units == invoice.Unlimited
		case a.From.UnixNano() < from:
			return false
		default:
			units, _ := price.Parse(a.Units) // a draft refuses an invalid number
			sum = sum.Add(units)
		}
	}
	return sum.String() == included[i].Units
}

func withoutMeters(included []invoice.Included, list []invoice.Allowance) []invoice.Included {
	return slices.DeleteFunc(included, func(i invoice.Included) bool { return hasMeter(list, i.Meter) })
}

func hasMeter(list []invoice.Allowance, meter string) bool {
	return slices.ContainsFunc(list, func(a invoice.Allowance) bool { return a.Meter == meter })
}

// setAllowances gives want the replica's allowances for the meters that stated has any of. How many
// units were used, and what an earlier invoice has applied, are taken from stated. It returns the
// allowances of all meters, unless the rules of the customer's time zone are unknown.
func (r *replica) setAllowances(want, stated *invoice.Terms, period *verify.CompletenessHeader) (all []invoice.Allowance, ok bool) {
	if stated.Billed != nil {
		want.Billed.Allowances = stated.Billed.Allowances
		want.Billed.Included = withoutMeters(want.Billed.Included, stated.Billed.Allowances)
	}
	loc, ok := meter.New().Location(r, cmp.Or(r.customerZone, r.tenant.Zone))
	if !ok {
		return nil, false
	}
	var subscriptions []nhi.ID
	for _, text := range slices.Sorted(maps.Keys(r.subscriptions)) {
		id, _ := nhi.ParseID(text) // apply has printed it
		subscriptions = append(subscriptions, id)
	}
	all = mapSlice(billing.AllowancesOf(r, loc, subscriptions, period.From, period.To), AllowanceTerm)
	for _, a := range all {
		if i := slices.IndexFunc(stated.Allowances, a.SamePeriod); i >= 0 {
			a.Used, a.Covered = stated.Allowances[i].Used, stated.Allowances[i].Covered
		}
		if hasMeter(stated.Allowances, a.Meter) {
			want.Allowances = append(want.Allowances, a)
		}
	}
	want.Included = withoutMeters(want.Included, want.Allowances)
	return all, true
}

// earlierUse returns the allowances of [from, to) before and after the reversals and subscription
// changes that an invoice of h's period accounts for.
func (s *Service) earlierUse(ctx context.Context, h *verify.CompletenessHeader, r *reversals, from, to int64) (before, after allowanceList, err error) {
	err = s.call(ctx, func(ctx context.Context, cl Client) error {
		req := &cretov1.ListAllowancesRequest{Tenant: h.Tenant[:], Customer: r.customer[:], FromNs: from, ToNs: to, ReversedUntilNs: r.from}
		if before, err = fetchAllowances(ctx, cl, req); err != nil {
			return err
		}
		req.ReversedUntilNs = h.To
		after, err = fetchAllowances(ctx, cl, req)
		return err
	})
	return before, after, err
}

// freeingLeaves returns the reversed leaves from before an issued invoice, if their reversal leaves
// it more included units.
func (s *Service) freeingLeaves(ctx context.Context, h *verify.CompletenessHeader, r *reversals, issued *cretov1.Invoice) (indices []uint64, err error) {
	for _, l := range r.owed {
		if l.Time < issued.GetFromNs() {
			indices = append(indices, l.Index)
		}
	}
	if len(indices) == 0 || r.changedWithinPeriod(issued) {
		return indices, nil
	}
	// The last invoice of a billing period is also adjusted for those before it that state no periods.
	for _, i := range r.issued {
		if i.GetFirstIndex() != issued.GetFirstIndex() || i.GetFromNs() > issued.GetFromNs() {
			continue
		}
		before, after, err := s.earlierUse(ctx, h, r, i.GetFromNs(), issued.GetToNs())
		if err != nil {
			return nil, err
		}
		if !slices.EqualFunc(before.all, after.all, func(a, b invoice.Allowance) bool { return a.Used.Equal(b.Used) }) {
			return indices, nil
		}
	}
	return nil, nil
}

// addAdjustedAllowances gives an adjustment the allowances that apply to an issued invoice although
// it does not state them, and how reversals have changed their earlier use, if they have.
func (s *Service) addAdjustedAllowances(ctx context.Context, h *verify.CompletenessHeader, r *reversals, issued Source, to *invoice.Adjustment) error {
	terms := issued.Invoice.Terms
	ref, err := parseLogRef(issued.Invoice)
	if err != nil {
		return err
	}
	before, after, err := s.earlierUse(ctx, h, r, ref.from, ref.to)
	if err == nil && before.adjustByPeriods {
		to.Allowances, err = missingAllowances(issued, before.all)
	}
	if err == nil {
		to.Billed, err = s.missingBilled(ctx, issued)
	}
	if err != nil {
		return err
	}
	applied := slices.Concat(terms.Allowances, to.Allowances)
	stated := applied
	if terms.Billed != nil { // an earlier invoice of the month can state another use
		stated = slices.Concat(applied, terms.Billed.Allowances, to.Billed)
	}
	differs := func(a invoice.Allowance) bool {
		return slices.ContainsFunc(slices.Concat(before.all, after.all), func(b invoice.Allowance) bool { return a.SamePeriod(b) && !a.Used.Equal(b.Used) })
	}
	if !slices.ContainsFunc(stated, differs) {
		return nil
	}
	to.Used = useChanges(applied, before, after)
	return nil
}

// useChanges returns the earlier use of each applied allowance according to two lists.
func useChanges(applied []invoice.Allowance, before, after allowanceList) []invoice.UseChange {
	return mapSlice(applied, func(a invoice.Allowance) invoice.UseChange {
		used := func(list []invoice.Allowance) price.Decimal {
			if i := slices.IndexFunc(list, a.SamePeriod); i >= 0 {
				return list[i].Used
			}
			return a.Used
		}
		return invoice.UseChange{Before: used(before.all), After: used(after.all)}
	})
}

// missingBilled returns the allowances that the invoice before src in its period has applied, if src
// does not state them.
func (s *Service) missingBilled(ctx context.Context, src Source) ([]invoice.Allowance, error) {
	if billed := src.Invoice.Terms.Billed; billed == nil || len(billed.Allowances) > 0 {
		return nil, nil
	}
	periods, err := s.periodsOf(ctx, src.Invoice)
	if err != nil {
		return nil, err
	}
	terms, err := withBilled(src, periods)
	if err != nil {
		return nil, err
	}
	return terms.Billed.Allowances, nil
}

// warnLaterUse warns if the next period's invoice is already issued, and has counted other included
// units as used than inv leaves. That can happen when a void invoice is billed again.
func (s *Service) warnLaterUse(ctx context.Context, req *DraftRequest, inv *invoice.Invoice) error {
	if inv.Terms == nil || len(inv.Terms.Allowances) == 0 {
		return nil
	}
	h := req.Log.Header()
	return s.call(ctx, func(ctx context.Context, cl Client) error {
		issued, err := listInvoices(ctx, cl, h.Tenant, *req.Customer)
		i := slices.IndexFunc(issued, func(i *cretov1.Invoice) bool { return i.GetFromNs() == h.To && i.GetState() != billing.Void.String() })
		if err != nil || i < 0 || inv.Terms.Interim {
			return err
		}
		next := issued[i]
		list, err := fetchAllowances(ctx, cl, &cretov1.ListAllowancesRequest{
			Tenant: h.Tenant[:], Customer: req.Customer[:], FromNs: h.To, ToNs: next.GetToNs(), BilledUntilNs: next.GetToNs(),
		})
		applied := list.billed
		for _, a := range inv.Terms.Allowances {
			used := a.Used.Add(a.Covered)
			if j := slices.IndexFunc(applied, a.SamePeriod); j >= 0 && a.Units != invoice.Unlimited && !applied[j].Used.Equal(used) {
				s.warn(Notice, "invoice %s counted %s included units of %s as used, but after this invoice %s are; unless a later invoice has adjusted %[1]s, void it and bill its period again",
					next.GetNumber(), applied[j].Used, a.Meter, used)
			}
		}
		return err
	})
}
