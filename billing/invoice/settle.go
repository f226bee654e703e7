package invoice

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Discount takes a percentage of fees and usage off an invoice, or an amount; never more than there is.
type Discount struct {
	Name    string        `json:"name"`
	Percent price.Decimal `json:"percent,omitzero"`
	Amount  price.Decimal `json:"amount,omitzero"`
	// Days is set for a discount from the customer's stored terms. It applies only to those days' share.
	Days Days `json:"days,omitzero"`
}

// Of returns what the discount takes off a net amount.
func (x Discount) Of(b *price.Book, net price.Decimal) price.Decimal {
	if net.Sign() <= 0 {
		return price.Decimal{}
	}
	return price.Min(net, b.Round(net.Mul(x.Percent).Quo(price.Int(100)).Add(x.Amount)))
}

// Line is what a discount, a fund or a restatement adds to fees and usage, before taxes.
type Line struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Fund   string `json:"fund,omitempty"`
	Amount string `json:"amount"`
}

// The kinds of lines.
const (
	LineDiscount = "discount"
	LinePurchase = "credit bought"
	LineCredit   = "credit used"
	LineOverage  = "overage" // what it costs more, or less, than the book says
	LineTrueUp   = "true-up"
)

// Title is what people read.
func (l Line) Title() string {
	if l.Kind == LineRestated {
		return l.Name
	}
	return l.Name + ": " + l.Kind
}

// settle applies a customer's discounts and funds to what fees and usage cost, and returns the net amount.
func (d *Draft) settle(inv *Invoice, p Period, costs []spend, exact price.Decimal) (price.Decimal, error) {
	b, t := d.book, d.terms
	net := b.Round(exact)
	if t == nil {
		return net, nil
	}
	line := func(kind, name, fund string, amount price.Decimal) {
		if amount = b.Round(amount); !amount.IsZero() {
			inv.Lines, net = append(inv.Lines, Line{kind, name, fund, b.Text(amount)}), net.Add(amount)
		}
	}
	daily := newDailyNet(inv.Terms.Fees)
	for _, x := range t.Discounts {
		if x.Percent.Sign() < 0 || x.Amount.Sign() < 0 {
			return net, fmt.Errorf("read terms: discount %q is below zero", x.Name)
		}
		amount := x.Of(b, net)
		if x.Days != (Days{}) {
			var err error
			if amount, err = daily.take(b, x, net); err != nil {
				return net, err
			}
		}
		line(LineDiscount, x.lineName(), "", amount.Neg())
	}
	if len(t.Funds) == 0 {
		return net, nil
	}
	if b.Places != nil && *b.Places != price.CurrencyPlaces(b.Currency) {
		return net, errors.New("wallets and contracts use the currency's minor unit: remove `places` from the price book")
	}
	payable(b, costs, exact, net)
	accounts := make([]*account, len(t.Funds))
	for i := range t.Funds {
		accounts[i] = open(&t.Funds[i])
		if err := cmp.Or(accounts[i].shift(ShiftOf(t.Shifts, t.Funds[i].ID)), accounts[i].adjust(b, t.Fees, t.Funds)); err != nil {
			return net, err
		}
	}
	inOrder := slices.SortedFunc(slices.Values(accounts), burnOrder)
	for _, f := range inv.Terms.Fees {
		if !f.Adjusts.SettlesChange() {
			continue
		}
		if err := chargeLate(b, inOrder, f, p.From); err != nil {
			return net, err
		}
	}
	if err := d.burn(inOrder, costs, p.To); err != nil {
		return net, err
	}
	for _, a := range accounts {
		a.topUp(p.To)
		inv.Balances = append(inv.Balances, a.Balance)
		line(LinePurchase, a.Name, a.Fund, a.bought)
		if a.fund.is(kind.Postpaid) {
			line(LineTrueUp, a.Name, a.Fund, a.Expired)
		} else {
			line(LineCredit, a.Name, a.Fund, a.paid.Neg())
		}
		line(LineOverage, a.Name, a.Fund, a.surcharge)
	}
	return net, nil
}

// burn goes through the period span by span: costs draw on the funds, which are in their burn order, and then terms end and begin.
func (d *Draft) burn(accounts []*account, costs []spend, to time.Time) error {
	// What is given back comes last, so that it can go to the credit that the same span has drawn.
	slices.SortStableFunc(costs, func(a, b spend) int {
		return cmp.Or(cmp.Compare(a.span, b.span), cmp.Compare(b.amount.Sign(), a.amount.Sign()))
	})
	var at time.Time
	for span := 0; ; span++ {
		for ; len(costs) > 0 && costs[0].span == span; costs = costs[1:] {
			covering := slices.DeleteFunc(slices.Clone(accounts), func(a *account) bool { return !a.fund.covers(costs[0].meter, at) })
			if err := draw(d.book, covering, costs[0].amount); err != nil {
				return err
			}
		}
		if span == len(d.cuts) || d.cuts[span].After(to) {
			return nil
		}
		at = d.cuts[span]
		for _, a := range accounts {
			a.pass(d.book, at)
		}
	}
}

// draw takes an amount from funds, one after another; what they do not cover is overage of the first contract. An amount below zero goes back
// the same way.
func draw(b *price.Book, accounts []*account, amount price.Decimal) error {
	if amount.Sign() > 0 {
		for _, a := range accounts {
			n := price.Min(a.Closing, amount)
			a.Closing, a.Drawn, a.Spent, a.paid = a.Closing.Sub(n), a.Drawn.Add(n), a.Spent.Add(n), a.paid.Add(n)
			amount = amount.Sub(n)
		}
	}
	if i := slices.IndexFunc(accounts, func(a *account) bool { return !a.fund.is(kind.Wallet) }); i >= 0 {
		n := price.Max(amount, accounts[i].Over.Neg())
		if err := accounts[i].exceed(b, n); err != nil {
			return err
		}
		amount = amount.Sub(n)
	}
	if amount.Sign() < 0 {
		for _, a := range slices.Backward(accounts) {
			n := a.giveBack(amount.Neg())
			a.paid, amount = a.paid.Sub(n), amount.Add(n)
		}
	}
	return nil
}

// account is a fund while an invoice moves it.
type account struct {
	Balance
	fund      *Fund
	bought    price.Decimal // price of its credit
	paid      price.Decimal // of this invoice's costs
	surcharge price.Decimal // of its overage
}

func open(f *Fund) *account {
	return &account{
		Balance: Balance{Fund: f.ID, Name: f.Name, Type: f.Type, Opening: f.Balance, Closing: f.Balance, Spent: f.Spent, Over: f.Over},
		fund:    f, bought: f.Unbilled,
	}
}

// giveBack returns credit, as far as the running term has drawn it, and says how much that is.
func (a *account) giveBack(amount price.Decimal) price.Decimal {
	n := price.Min(a.Spent, amount)
	a.Closing, a.Returned, a.Spent = a.Closing.Add(n), a.Returned.Add(n), a.Spent.Sub(n)
	return n
}

// exceed adds to a contract's overage. Its tiers are of the whole term, so it costs the difference of two totals.
func (a *account) exceed(b *price.Book, n price.Decimal) error {
	was, err := price.Overage(a.fund.Overage, a.Over)
	if err != nil {
		return err
	}
	a.Over = a.Over.Add(n)
	is, err := price.Overage(a.fund.Overage, a.Over)
	a.surcharge = a.surcharge.Add(b.Round(is).Sub(b.Round(was)).Sub(n))
	return err
}

// pass ends a term, if one ends at an instant, and begins the next, if there is one.
func (a *account) pass(b *price.Book, at time.Time) {
	f := a.fund
	_, renews := slices.BinarySearchFunc(f.Renewals, at, time.Time.Compare)
	if !renews && !f.End.Equal(at) {
		return
	}
	var kept, fresh price.Decimal
	if renews {
		percent := price.Int(int64(f.Rollover))
		r := price.Rollover{Percent: &percent}
		if !f.RolloverMax.IsZero() {
			r.Most = &f.RolloverMax
		}
		kept, fresh, a.bought = b.Round(r.Of(a.Closing)), f.Amount, a.bought.Add(f.Price)
	}
	a.Expired, a.Added, a.Closing = a.Expired.Add(a.Closing.Sub(kept)), a.Added.Add(fresh), kept.Add(fresh)
	a.Spent, a.Over = price.Decimal{}, price.Decimal{}
}

// topUp sells credit at its face value, if a wallet that lasts has fallen below its threshold.
func (a *account) topUp(at time.Time) {
	if f := a.fund; f.End.IsZero() || f.End.After(at) {
		n := price.TopUp{Below: f.TopUpBelow, To: &f.TopUpTo}.Due(a.Closing)
		a.Closing, a.Added, a.bought = a.Closing.Add(n), a.Added.Add(n), a.bought.Add(n)
	}
}
