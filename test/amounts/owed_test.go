package amounts

import (
	"slices"
	"time"
)

// account lists what has happened to one customer. It computes what that customer expects to have
// paid, from the facts alone: it knows neither when they became known nor what any invoice says.
// Amounts are in cents. It shares no code with the product.
type account struct {
	zone       *time.Location
	usage      []*use
	assigned   bool // the external ID is this customer's
	plan       *contract
	addOn      *addOn
	discounts  map[time.Time]int64 // percent, by month
	promotions []promotion
	credit     *credit
	raises     []raise            // in time order
	unbilled   map[time.Time]bool // the months before the upgrade that have no invoice
}

type use struct {
	at                 time.Time
	units              int64
	external, reversed bool
	extra, onAddOn     bool // of the meter that no plan includes; at the add-on's account
	beforeUpgrade      bool // it was reported then
}

// addOn is a second subscription, without a fee. It starts while the first one runs, and does not end.
type addOn struct {
	start time.Time
	book  int
}

// contract is a subscription. Its periods begin on the day of its start, and anew with a plan of another length.
type contract struct {
	start, trialEnd time.Time
	terms           []terms // in the order in which they were agreed
}

// terms hold from a time on. Without a fee, the subscription is paused or canceled.
type terms struct {
	from       time.Time
	fee, units int64 // of a whole period
	months     int
	book       int // position in tariffs
	canceled   bool
}

// tariffs has each book's prices in cents: of a month's first units, and of the others.
var tariffs = []struct {
	id                 string
	first, high, other int64
}{{"sales", 50, 200, 100}, {"premium", 20, 500, 300}}

// raise is a version of a book, which multiplies its first prices.
type raise struct {
	book   int
	from   time.Time
	factor int64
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

// period is the days that one fee pays for. The subscription leaves it at end, which can be earlier.
type period struct {
	days []time.Time
	end  time.Time
}

// periods returns those that begin before a time, by the terms from before another.
func (a *account) periods(until, known time.Time) (list []period) {
	anchor, months := a.midnight(a.plan.start), a.plan.terms[0].months
	start := func(n int) time.Time {
		month := a.month(anchor).AddDate(0, n*months, 0)
		return month.AddDate(0, 0, min(anchor.Day(), month.AddDate(0, 1, -1).Day())-1)
	}
	for n := 0; start(n).Before(until); n++ {
		p := period{end: start(n + 1)}
		for d := start(n); d.Before(p.end); d = d.AddDate(0, 0, 1) {
			p.days = append(p.days, d)
		}
		i := slices.IndexFunc(a.plan.terms, func(t terms) bool {
			return t.months != months && t.from.After(p.days[0]) && !t.from.After(p.end) && !t.from.After(known)
		})
		if i >= 0 {
			p.end, anchor, months, n = a.plan.terms[i].from, a.plan.terms[i].from, a.plan.terms[i].months, -1
		}
		list = append(list, p)
	}
	return list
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

// fees returns the fees that are due before a time. They are due in advance, but not before a trial ends.
func (a *account) fees(through time.Time) (cents int64) {
	if a.plan == nil || !a.plan.start.Before(through) || !a.plan.trialEnd.Before(through) {
		return 0
	}
	for _, p := range a.periods(through, through) {
		for _, day := range p.days {
			if i := a.termsOn(day, through); i >= 0 && day.Before(p.end) {
				cents += a.plan.terms[i].fee / int64(len(p.days))
			}
		}
	}
	return cents
}

// included returns the period whose units cover a time, and how many it has. They last from its start
// to its last paid day.
func (a *account) included(at time.Time) (n int, units int64) {
	if a.plan == nil || at.Before(a.midnight(a.plan.start)) || at.Before(a.plan.trialEnd) {
		return -1, 0
	}
	always := at.AddDate(9, 0, 0)
	periods := a.periods(at.Add(1), always)
	p, paid := periods[len(periods)-1], map[int64]int64{} // by units, which no two plans share
	var end time.Time
	for _, day := range p.days {
		if i := a.termsOn(day, always); i >= 0 && a.plan.terms[i].fee > 0 && day.Before(p.end) {
			paid[a.plan.terms[i].units]++
			end = day.AddDate(0, 0, 1)
		}
	}
	if !at.Before(end) {
		return -1, 0
	}
	for whole, days := range paid {
		units += (whole*days + int64(len(p.days)) - 1) / int64(len(p.days))
	}
	return len(periods), units
}

// bookOf returns the book of the plan that some usage is on, or else of the nearest one.
func (a *account) bookOf(u *use) (book int) {
	if a.plan == nil {
		return 0
	}
	canceled := false
	for i, t := range a.plan.terms {
		if begun := i == 0 || !t.from.After(u.at); begun && !t.canceled {
			book = t.book
		} else if begun {
			canceled = true
		}
	}
	if a.addOn != nil && (u.onAddOn || canceled) {
		return a.addOn.book
	}
	return book
}

// price returns what units of a time cost, after the month has had some in the same book.
func (a *account) price(u *use, before, units int64) int64 {
	book, factor := a.bookOf(u), int64(1)
	for _, r := range a.raises {
		if r.book == book && !r.from.After(u.at) {
			factor = r.factor
		}
	}
	t := tariffs[book]
	if u.extra {
		return factor * units * t.other
	}
	high := min(units, max(0, t.first-before))
	return factor * (high*t.high + (units-high)*t.other)
}

// charges returns what is owed for each month's usage. Of an unbilled month, that is what its late usage adds.
func (a *account) charges() map[time.Time]int64 {
	byMonth := a.cost(a.usage)
	for month, cents := range a.cost(slices.DeleteFunc(slices.Clone(a.usage), func(u *use) bool { return !u.beforeUpgrade })) {
		if a.unbilled[month] {
			byMonth[month] -= cents
		}
	}
	return byMonth
}

// cost returns what some usage costs in each month, without the units that a trial or a plan includes.
func (a *account) cost(usage []*use) map[time.Time]int64 {
	type tiers struct {
		month time.Time
		book  int
	}
	byMonth, used, counted := map[time.Time]int64{}, map[int]int64{}, map[tiers]int64{}
	for _, u := range slices.SortedStableFunc(slices.Values(usage), func(x, y *use) int { return x.at.Compare(y.at) }) {
		inTrial := a.plan != nil && !u.at.Before(a.plan.start) && u.at.Before(a.plan.trialEnd)
		if u.reversed || u.external && !a.assigned || inTrial && !u.onAddOn {
			continue
		}
		if u.extra {
			byMonth[a.month(u.at)] += a.price(u, 0, u.units)
			continue
		}
		period, units := a.included(u.at)
		free := min(u.units, max(0, units-used[period]))
		used[period] += free
		k := tiers{a.month(u.at), a.bookOf(u)}
		byMonth[k.month] += a.price(u, counted[k], u.units-free)
		counted[k] += u.units - free
	}
	return byMonth
}

// owed returns what the customer owes for the months from first until through, and the credit that
// is left.
func (a *account) owed(first, through time.Time) (cents, left int64) {
	charges := a.charges()
	if a.credit != nil {
		left = a.credit.amount
	}
	for month := first; month.Before(through); month = month.AddDate(0, 1, 0) {
		usage := charges[month]
		net := usage + a.fees(month.AddDate(0, 1, 0)) - a.fees(month)
		net -= a.promoted(month, net)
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
