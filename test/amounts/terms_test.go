package amounts

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
)

// promotion is a stored discount. No two overlap.
type promotion struct {
	from, until time.Time
	percent     int64
}

// promoted returns what the promotions take off a month's net amount: each its days' share.
func (a *account) promoted(month time.Time, net int64) int64 {
	var days, percentDays int64
	for d := month; d.Month() == month.Month(); d = d.AddDate(0, 0, 1) {
		days++
		for _, p := range a.promotions {
			if !d.Before(p.from) && d.Before(p.until) {
				percentDays += p.percent
			}
		}
	}
	return (max(net, 0)*percentDays + 50*days) / (100 * days)
}

// setTerms changes the tax rate and the days to pay. It also adds a promotion, which can start in any
// month that no run has had.
func (s *story) setTerms() bool {
	if !s.upgraded {
		return false
	}
	b := &s.terms
	b.Customer, b.Version, b.DaysToPay = s.p.customer, b.Version+1, new(uint16(s.random.IntN(60)))
	b.Taxes = []kind.TaxRate{{Name: "VAT", Percent: fmt.Sprint(s.random.IntN(25))}}
	if p := (promotion{from: s.next, percent: int64(1 + s.random.IntN(100))}); s.a.credit == nil {
		if n := len(s.a.promotions); n > 0 && s.a.promotions[n-1].until.After(p.from) {
			p.from = s.a.promotions[n-1].until
		}
		p.from = p.from.AddDate(0, 0, s.random.IntN(20))
		p.until = p.from.AddDate(0, 0, 1+s.random.IntN(70))
		s.say("%d%% off from %s until %s", p.percent, p.from.Format("Jan 2"), p.until.Format("Jan 2"))
		s.a.promotions = append(s.a.promotions, p)
		b.Discounts = append(b.Discounts, kind.Discount{Name: "promotion", Percent: fmt.Sprint(p.percent), From: p.from.UnixNano(), Until: p.until.UnixNano()})
	}
	s.p.do(kind.CustomerTerms, *b)
	return true
}

// compareTerms checks that a new invoice has the current tax rate and days to pay.
func (s *story) compareTerms(inv *invoice.Invoice) {
	if s.terms.Version == 0 {
		return
	}
	if rates := must(inv.Rates()); len(rates) != 1 || rates[0].Percent.String() != s.terms.Taxes[0].Percent {
		panic(fmt.Sprintf("the invoice has the rates %v, want %v", rates, s.terms.Taxes))
	}
	if want := s.now.UTC().AddDate(0, 0, int(*s.terms.DaysToPay)).Format(time.DateOnly); inv.Details.DueDate() != want {
		panic(fmt.Sprintf("the invoice is due on %q, want %s", inv.Details.DueDate(), want))
	}
	if slices.ContainsFunc(inv.Terms.Discounts, func(d invoice.Discount) bool { return d.Days.Count < d.Days.Of }) {
		s.seen["part of a month discounted"]++
	}
}
