package amounts

import (
	"slices"
	"time"
)

// account lists what has happened to one customer. It computes what that customer expects to have
// paid, from the facts alone: it knows neither when they became known nor what any invoice says.
// Amounts are in cents. It shares no code with the product.
type account struct {
	zone      *time.Location
	usage     []*use
	assigned  bool // the external ID is this customer's
	plan      *contract
	discounts map[time.Time]int64 // percent, by month
	credit    *credit
}

type use struct {
	at                 time.Time
	units              int64
	external, reversed bool
}

// contract is a subscription. Its periods begin on the day of its start.
type contract struct {
	start, trialEnd time.Time
	months          int
	terms           []terms // in the order in which they were agreed
}

// terms hold from a time on. Without a fee, the subscription is paused or canceled.
type terms struct {
	from       time.Time
	fee, units int64 // of a whole period
}

// credit pays for usage, and not for fees.
type credit struct {
	amount   int64
	monthly  bool  // it renews each month
	rollover int64 // percent
	minimum  bool  // it is a commitment: usage is billed, and so is a shortfall
}

func (a *account) midnight(t time.Time) time.Time {
	t = t.In(a.zone)
	return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, a.zone)
}

func (a *account) month(t time.Time) time.Time {
	t = t.In(a.zone)
	return time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, a.zone)
}

// period returns the start of the subscription's nth period.
func (a *account) period(n int) time.Time {
	month := a.month(a.plan.start).AddDate(0, n*a.plan.months, 0)
	return month.AddDate(0, 0, min(a.plan.start.In(a.zone).Day(), month.AddDate(0, 1, -1).Day())-1)
}

func (a *account) days(period int) (days []time.Time) {
	for d := a.period(period); d.Before(a.period(period + 1)); d = d.AddDate(0, 0, 1) {
		days = append(days, d)
	}
	return days
}

// termsOn returns the position of the terms of a day, without those from a time on. That is -1 in a
// trial. A day has the terms with which it begins, and the first day those with which it ends.
func (a *account) termsOn(day, known time.Time) int {
	if day.Before(a.plan.trialEnd) {
		return -1
	}
	if day.Before(a.plan.start) {
		day = day.AddDate(0, 0, 1).Add(-1)
	}
	for i, t := range slices.Backward(a.plan.terms) {
		if !t.from.After(day) && t.from.Before(known) {
			return i
		}
	}
	return -1
}

// fees returns the fees that are due before a time. They are due in advance.
func (a *account) fees(through time.Time) (cents int64) {
	if a.plan == nil || !a.plan.start.Before(through) {
		return 0
	}
	for n := 0; a.period(n).Before(through); n++ {
		days := a.days(n)
		for _, day := range days {
			if i := a.termsOn(day, through); i >= 0 {
				cents += a.plan.terms[i].fee / int64(len(days))
			}
		}
	}
	return cents
}

// included returns the period whose units cover a time, and how many it has. They last from its start
// to its last paid day.
func (a *account) included(at time.Time) (period int, units int64) {
	if a.plan == nil || at.Before(a.period(0)) {
		return -1, 0
	}
	for !a.period(period + 1).After(at) {
		period++
	}
	days, paid := a.days(period), map[int64]int64{} // by units, which no two plans share
	var end time.Time
	for _, day := range days {
		if i := a.termsOn(day, at.AddDate(9, 0, 0)); i >= 0 && a.plan.terms[i].fee > 0 {
			paid[a.plan.terms[i].units]++
			end = day.AddDate(0, 0, 1)
		}
	}
	if !at.Before(end) || at.Before(a.plan.trialEnd) {
		return -1, 0
	}
	for whole, n := range paid {
		units += (whole*n + int64(len(days)) - 1) / int64(len(days))
	}
	return period, units
}

// billable returns the units of each month that neither a trial nor a plan includes.
func (a *account) billable() map[time.Time]int64 {
	byMonth, used := map[time.Time]int64{}, map[int]int64{}
	for _, u := range a.usage {
		inTrial := a.plan != nil && !u.at.Before(a.plan.start) && u.at.Before(a.plan.trialEnd)
		if u.reversed || u.external && !a.assigned || inTrial {
			continue
		}
		period, units := a.included(u.at)
		free := min(u.units, max(0, units-used[period]))
		used[period] += free
		byMonth[a.month(u.at)] += u.units - free
	}
	return byMonth
}

// owed returns what the customer owes for the months from first until through, and the credit that
// is left. The first 50 units of a month cost 2 USD each, and the others 1 USD.
func (a *account) owed(first, through time.Time) (cents, left int64) {
	units := a.billable()
	if a.credit != nil {
		left = a.credit.amount
	}
	for month := first; month.Before(through); month = month.AddDate(0, 1, 0) {
		usage := 100 * (units[month] + min(units[month], 50))
		net := usage + a.fees(month.AddDate(0, 1, 0)) - a.fees(month)
		net -= (max(net, 0)*a.discounts[month] + 50) / 100
		if c := a.credit; c != nil {
			drawn := min(left, usage)
			if left -= drawn; c.minimum {
				net += left
			} else {
				net -= drawn
			}
			if c.monthly {
				left = c.amount + (left*c.rollover+50)/100
			}
		}
		cents += net
	}
	return cents, left
}
