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
		all: mapSlice(r.GetAllowances(), convert), adjustByPeriods: r.GetAdjustByPeriods(),
		billed: mapSlice(r.GetBilled(), convert), billedCorrection: r.GetBilledCorrection(), billedStored: r.GetBilledStored(),
	}
	return list, err
}

// StateAllowances replaces a meter's included units by its allowances, unless both give the same
// result. own are those of the log [from, to), and billed those of its part before until.
func StateAllowances(t *invoice.Terms, book *price.Book, meters []aggregate.Meter, own, billed []invoice.Allowance, from, until, to int64) error {
	if len(own)+len(billed) == 0 {
		return nil
	}
	draft, err := newDraft(invoice.AllCharges(book, t), meters, nil)
	if err != nil {
		return err
	}
	t.Allowances = neededAllowances(draft, own, replacing(t, t.Included), from, to)
	t.Included = withoutMeters(t.Included, t.Allowances)
	allowanceList{billed: billed}.setBilled(t, draft, from, until)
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
		billed.Allowances = neededAllowances(draft, l.billed, replacing(t, billed.Included), from, until)
		billed.Included = withoutMeters(slices.Clone(billed.Included), billed.Allowances)
		t.Billed = &billed
	}
}

// replacing returns the included units that may stand for allowances. Several books share only allowances.
func replacing(t *invoice.Terms, included []invoice.Included) []invoice.Included {
	if len(t.Prices) > 0 {
		return nil
	}
	return included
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
