//go:build linux

package company

import (
	"fmt"
	"time"
)

// A scanPlan's fee is a multiple of 28, 29, 30 and 31 cents, so that no proration needs rounding.
type scanPlan struct{ cents, pages int }

var scanPlans = map[string]scanPlan{"starter": {377_580, 1000}, "pro": {755_160, 5000}}

const centsPerPage = 2

// An order is what one customer does. testdata/signup/shop.py reads it as JSON.
type order struct {
	ID, Name, Plan string
	Start          time.Time // in the month before last
	Change         string    // today: upgrade, downgrade, cancel, or none
	Wallet         bool      // buys 90 USD of credit, and gets 10 more
	Repeats        bool      // sends every request three times

	UsedAt                     int64 // on the last day of last month, because usage can be only 35 days late
	PagesLastMonth, PagesToday int
}

func newOrders(n int, thisMonth time.Time) (orders []order) {
	for i := range n {
		o := order{
			ID: fmt.Sprint("cus-", i), Name: fmt.Sprint("Scanner Shop ", i), Plan: "starter", Start: thisMonth.AddDate(0, -2, i%28),
			Change: []string{"", "upgrade", "cancel", "downgrade", "", "upgrade"}[i%6], Wallet: i%5 == 0, Repeats: i%7 < 2,
			UsedAt: thisMonth.Add(-time.Hour).Unix(), PagesLastMonth: 1 + i*613%7000, PagesToday: 1 + i*1187%7000,
		}
		if o.Change == "downgrade" || i%12 == 4 {
			o.Plan = "pro"
		}
		orders = append(orders, o)
	}
	return orders
}

// owed returns the cents that a customer expects on the invoices of the month before last, last
// month and this month. A plan costs and includes its share for each day, and the old plan has the
// day of a change. A downgrade waits for the next month. The first invoice bills and uses the credit.
func (o order) owed(today time.Time) (totals [3]int) {
	for month := range totals {
		first := time.Date(o.Start.Year(), o.Start.Month()+time.Month(month), 1, 0, 0, 0, 0, time.UTC)
		length := first.AddDate(0, 1, -1).Day()
		days := map[string]int{o.Plan: length}
		switch {
		case month == 0:
			days[o.Plan] -= o.Start.Day() - 1
		case month == 2 && o.Change == "upgrade":
			days[o.Plan], days["pro"] = today.Day(), length-today.Day()
		case month == 2 && o.Change == "cancel":
			days[o.Plan] = today.Day()
		}
		pages := []int{0, o.PagesLastMonth, o.PagesToday}[month]
		for name, n := range days {
			totals[month] += scanPlans[name].cents * n / length
			pages -= (scanPlans[name].pages*n + length - 1) / length
		}
		totals[month] += max(pages, 0) * centsPerPage
	}
	if o.Wallet { // even one day costs more than the credit
		totals[0] += 90_00 - 100_00
	}
	return totals
}
