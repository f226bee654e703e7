package billing

import (
	"cmp"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Allowance is the units of a meter that one period of a subscription includes.
type Allowance struct {
	kind.Included
	Subscription nhi.ID
	From, To     int64 // ns; whole days, without those of a trial or after the last charged day
}

// AllowancesOf returns the allowances of a customer's subscriptions that overlap [from, to). They
// are in the order in which usage draws on them: unlimited ones first, and then those of the oldest
// subscription. A period that is still in its trial at to also has its limited ones, which would
// otherwise apply by calendar month. loc is the customer's zone.
func AllowancesOf(v ledger.View, loc *time.Location, subscriptions []nhi.ID, from, to int64) (list []Allowance) {
	starts := make(map[nhi.ID]int64)
	for _, id := range subscriptions {
		last, _, ok := customer.InForce(v, id, versions.Latest, Forever)
		if !ok {
			continue
		}
		starts[id] = last.Start
		for at := max(from, last.Start); at < to; {
			s, plan, ok := termsAt(v, id, at)
			if !ok {
				break
			}
			p := s.PeriodAt(loc, plan.Months, at)
			list, at = append(list, periodAllowances(v, loc, id, p.Start, p.End)...), periodEnd(v, id, at, p.End)
		}
	}
	list = slices.DeleteFunc(list, func(a Allowance) bool { return a.To <= from || a.Unlimited && a.From >= to })
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(list, func(a, b Allowance) int {
		return cmp.Or(cmp.Compare(rank[a.Unlimited], rank[b.Unlimited]), cmp.Compare(starts[a.Subscription], starts[b.Subscription]),
			slices.Compare(a.Subscription[:], b.Subscription[:]))
	})
	return list
}

// periodAllowances adds up what the plans of one period include. An unlimited allowance lasts only
// as long as its plan.
func periodAllowances(v ledger.View, loc *time.Location, id nhi.ID, start, end int64) (list []Allowance) {
	charged, of := chargedDays(v, loc, id, start, end, Forever)
	for _, c := range charged {
		for _, included := range c.plan.Included {
			if included.Unlimited {
				list = append(list, Allowance{included, id, c.from, c.to})
				continue
			}
			i := slices.IndexFunc(list, func(a Allowance) bool { return a.Meter == included.Meter && !a.Unlimited })
			if i < 0 {
				i, list = len(list), append(list, Allowance{kind.Included{Meter: included.Meter}, id, c.first, charged[len(charged)-1].to})
			}
			list[i].Amount += share(included.Amount, c.days, of) // the days add up to one period at most
		}
	}
	return list
}
