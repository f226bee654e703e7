package invoice

import (
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// A contract's balance and overage depend only on the total of its term. An adjustment is computed
// from the earlier invoice alone, and later invoices can have changed that total. So a refund is
// applied to the contract as it is now: it reduces the overage first, and then restores credit.

// adjust gives a fund back what the adjustments among fees return: what was paid with credit is
// refunded as credit. funds are all of the invoice's.
func (a *account) adjust(b *price.Book, fees []Fee, funds []Fund) error {
	for _, f := range fees {
		if f.Adjusts == nil {
			continue
		}
		for _, r := range f.Adjusts.Funds {
			if !f.Adjusts.reaches(r, a.fund) {
				continue
			}
			if !f.Adjusts.SettlesChange() && !f.Adjusts.Draws {
				a.restore(r.positive())
				continue
			}
			err := a.refund(b, r, f.Adjusts.mayBePaidByOther(a.fund, funds))
			if err == nil && f.Adjusts.Draws {
				err = a.drawLate(b, r, nil)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// mayBePaidByOther reports whether other credit can have paid for overage that a counts for a fund.
// That happens only when a subscription change is charged.
func (a *Adjustment) mayBePaidByOther(f *Fund, funds []Fund) bool {
	return a.Inclusion != nil && slices.ContainsFunc(funds, func(x Fund) bool { return x.ID != f.ID && !x.is(kind.Postpaid) })
}

// restore applies a return as it is stated.
func (a *account) restore(r Return) {
	n := a.rolledOver(r)
	a.Closing, a.Returned = a.Closing.Add(n), a.Returned.Add(n)
	a.giveBack(r.Spent)
	a.Over = price.Shortfall(a.Over, r.Over)
}

// rolledOver limits what a return rolls over to what earlier terms have drawn.
func (a *account) rolledOver(r Return) price.Decimal {
	return price.Min(price.Shortfall(a.fund.Drawn, a.Spent.Add(a.Returned)), price.Max(price.Decimal{}, r.Rolled))
}

// refund applies a return to the term as it is now. The account's surcharge gets the difference from
// the line's price. Returned overage that the term no longer has was paid with the fund's own credit,
// unless paidByOther is set. It is then refunded as money.
func (a *account) refund(b *price.Book, r Return, paidByOther bool) error {
	priced := account{fund: a.fund, Balance: Balance{Over: r.Exceeded}}
	if err := priced.exceed(b, r.Over.Neg()); err != nil {
		return err
	}
	var zero, absorbed price.Decimal
	spent, rolled, over := price.Max(zero, r.Spent), a.rolledOver(r), price.Min(a.Over, price.Max(zero, r.Over))
	if !paidByOther {
		absorbed = price.Min(price.Shortfall(r.Over, over), price.Shortfall(a.Spent, spent))
	}
	fromSpent := price.Min(spent, a.Over.Sub(over))
	fromRolled := price.Min(rolled, a.Over.Sub(over).Sub(fromSpent))
	paid := fromSpent.Add(fromRolled)
	a.surcharge = a.surcharge.Sub(priced.surcharge)
	if !a.fund.is(kind.Postpaid) { // the line's price has the overage, and leaves out what credit pays for
		unspent := price.Shortfall(spent.Sub(fromSpent), a.Spent) // an earlier refund has restored it in place of money
		a.surcharge = a.surcharge.Add(absorbed).Sub(paid).Sub(unspent)
	}
	a.restore(Return{Spent: spent.Sub(fromSpent).Add(absorbed), Rolled: rolled.Sub(fromRolled)})
	return a.exceed(b, over.Add(paid).Neg())
}

// Restate returns a line from Adjustment.Line as it goes after the terms' fees, and whether that
// changes its effect. Release 0.7 applies the returns of a reversal as they are stated. So that line
// must itself state the price and the returns that the contracts have now. b gives the currency.
func (t *Terms) Restate(b *price.Book, f Fee) (restated Fee, changed bool, err error) {
	if f.Adjusts.SettlesChange() {
		return f, false, nil
	}
	sum, err := price.Parse(f.Price)
	if err != nil {
		return f, false, err
	}
	line := *f.Adjusts
	if line.Draws = t.MustDraw(f); line.Draws {
		f.Name, f.Adjusts = f.Name+RestatedSuffix, &line
		return f, true, nil
	}
	line.Funds = nil
	for _, r := range f.Adjusts.Funds {
		stated := r.asReleased()
		if i := slices.IndexFunc(t.Funds, func(x Fund) bool { return line.reaches(r, &x) }); i >= 0 {
			now, surcharge, err := t.restate(b, &t.Funds[i], &line, r)
			if err != nil {
				return f, false, err
			}
			if now != nil {
				stated, sum, changed = *now, sum.Add(surcharge), true
			}
		}
		if !stated.isZero() {
			line.Funds = append(line.Funds, stated)
		}
	}
	if f.Adjusts = &line; changed {
		f.Name, f.Price = f.Name+RestatedSuffix, sum.String()
	}
	return f, changed, nil
}

// MustDraw reports whether a reversal makes an earlier invoice draw more on one of the terms' funds.
// Volume tiers can do that, and so can an invoice that has refunded a part of the one before it. Put
// such a line before the other reversals, which can return only what the term has spent.
func (t *Terms) MustDraw(f Fee) bool {
	return !f.Adjusts.SettlesChange() && slices.ContainsFunc(f.Adjusts.Funds, func(r Return) bool {
		negative := r.Spent.Sign() < 0 || r.Over.Sign() < 0 || r.Rolled.Sign() < 0
		return negative && slices.ContainsFunc(t.Funds, func(x Fund) bool { return f.Adjusts.reaches(r, &x) })
	})
}

// restate returns what a return does to a fund after the terms' fees, and what that adds to the line's
// price. now is nil if the return has that effect as release 0.7 states it.
func (t *Terms) restate(b *price.Book, f *Fund, line *Adjustment, r Return) (now *Return, surcharge price.Decimal, err error) {
	was := open(f)
	if err := was.adjust(b, t.Fees, t.Funds); err != nil {
		return nil, surcharge, err
	}
	was.surcharge = price.Decimal{}
	released, is := *was, *was
	released.restore(r.asReleased())
	if err := is.refund(b, r, line.mayBePaidByOther(f, t.Funds)); err != nil {
		return nil, surcharge, err
	}
	if is.surcharge.IsZero() && is.Closing.Equal(released.Closing) && is.Over.Equal(released.Over) {
		return nil, surcharge, nil
	}
	spent := was.Spent.Sub(is.Spent)
	return &Return{Fund: r.Fund, Spent: spent, Over: was.Over.Sub(is.Over), Rolled: is.Closing.Sub(was.Closing).Sub(spent)}, is.surcharge, nil
}

// AsReleased returns a line from Adjustment.Line as release 0.7 computes it, from the earlier invoice alone.
func (f Fee) AsReleased() Fee {
	line := *f.Adjusts
	line.Funds, line.Draws = nil, false
	for _, r := range f.Adjusts.Funds {
		if r = r.asReleased(); !r.isZero() {
			line.Funds = append(line.Funds, r)
		}
	}
	f.Adjusts = &line
	return f
}

func (r Return) asReleased() Return {
	r.Rolled = r.Rolled.Add(price.Min(price.Decimal{}, r.Spent))
	return r.positive()
}

func (r Return) positive() Return {
	var zero price.Decimal
	return Return{Fund: r.Fund, Spent: price.Max(zero, r.Spent), Over: price.Max(zero, r.Over), Rolled: price.Max(zero, r.Rolled)}
}

func (r Return) isZero() bool { return r.Spent.IsZero() && r.Over.IsZero() && r.Rolled.IsZero() }
