package invoice

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// A subscription change can make an issued invoice's usage cost more. The funds of that invoice pay
// first. What they cannot pay draws on the customer's other credit, before it is due as money or overage.
//
// A line's price has the surcharge that the earlier invoice would have had. Since then, other invoices
// can have reached another tier, and other credit can have paid instead. So a contract cancels that
// surcharge, and bills or refunds the one for the overage that it has now.

// dearerMeters returns the meters of the items that cost more on one computed invoice than on another.
func dearerMeters(before, after *Invoice) (meters []string) {
	was := make(map[string]price.Decimal)
	for _, item := range before.Items {
		was[item.Charge], _ = price.ParseAmount(item.Amount)
	}
	for _, item := range after.Items {
		if is, _ := price.ParseAmount(item.Amount); was[item.Charge].Less(is) {
			meters = append(meters, item.Meter)
		}
	}
	slices.Sort(meters)
	return slices.Compact(meters)
}

// credit is wallets and prepaid contracts, in their burn order.
type credit []*account

// creditFor returns the accounts with credit for all of some meters at a time.
func creditFor(accounts []*account, meters []string, at time.Time) credit {
	return slices.DeleteFunc(slices.Clone(accounts), func(a *account) bool {
		return len(meters) == 0 || a.fund.is(kind.Postpaid) || slices.ContainsFunc(meters, func(m string) bool { return !a.fund.covers(m, at) })
	})
}

// draw takes up to an amount, and returns how much that is. billed says that the invoice has the
// amount, so that a line has to take off what credit pays.
func (c credit) draw(amount price.Decimal, billed bool) (sum price.Decimal) {
	for _, a := range c {
		n := price.Min(a.Closing, price.Shortfall(amount, sum))
		a.Closing, a.Drawn, a.Spent, sum = a.Closing.Sub(n), a.Drawn.Add(n), a.Spent.Add(n), sum.Add(n)
		if billed {
			a.paid = a.paid.Add(n)
		}
	}
	return sum
}

// chargeLate draws what a line for a subscription change charges. accounts are in their burn order,
// and at is the start of the invoice's log.
func chargeLate(b *price.Book, accounts []*account, f Fee, at time.Time) error {
	other := creditFor(accounts, f.Adjusts.Meters, at)
	underContract := slices.ContainsFunc(f.Adjusts.Funds, func(r Return) bool { return !r.Over.IsZero() })
	for _, a := range accounts {
		for _, r := range f.Adjusts.Funds {
			if !f.Adjusts.reaches(r, a.fund) {
				continue
			}
			underContract = underContract || a.fund.is(kind.Postpaid)
			if err := a.drawLate(b, r, other); err != nil {
				return err
			}
		}
	}
	if !underContract {
		other.draw(price.MustParse(f.Amount), true)
	}
	return nil
}

// drawLate takes from a fund what an earlier invoice would have drawn with fewer included units.
// What neither the fund nor other credit has is overage.
func (a *account) drawLate(b *price.Book, r Return, other credit) error {
	var zero price.Decimal
	inTerm, over := price.Shortfall(zero, r.Spent), price.Shortfall(zero, r.Over)
	due := inTerm.Add(price.Shortfall(zero, r.Rolled))
	n := price.Min(a.Closing, due)
	a.Closing, a.Drawn = a.Closing.Sub(n), a.Drawn.Add(n)
	a.Spent = a.Spent.Add(price.Min(n, inTerm))
	over = over.Sub(credit{a}.draw(over, true)) // a refund can have restored credit
	// The line's price leaves out what credit pays for. It has the overage.
	rest := due.Sub(n)
	rest = rest.Sub(other.draw(rest, a.fund.is(kind.Postpaid)))
	if !a.fund.is(kind.Postpaid) {
		a.surcharge = a.surcharge.Add(rest)
	}
	if a.fund.is(kind.Wallet) {
		return nil
	}
	return a.exceed(b, rest.Add(over).Sub(other.draw(over, true)))
}
