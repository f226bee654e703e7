package invoice

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// LineRestated is the kind of line that settles a Restatement.
const LineRestated = "restated"

// Restatement is an earlier time of the customer, computed again with all that a later invoice
// knows. Amounts are before tax, and after that time's discounts and funds.
type Restatement struct {
	Name    string    `json:"name"`
	Invoice string    `json:"invoice,omitempty"` // empty if the time has none
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`

	Owed   price.Decimal `json:"owed"`
	Billed price.Decimal `json:"billed"` // by earlier invoices
	// Credited is what credit notes for usage have refunded.
	Credited price.Decimal `json:"credited,omitzero"`
	// Unfunded is a change of credit that is money instead, because its fund has no room for it, less
	// what wallets pay of an increase.
	Unfunded price.Decimal `json:"unfunded,omitzero"`
	// Left means that the issuer neither bills nor refunds the difference.
	Left bool `json:"left,omitempty"`
	// Taxed has the rates that apply to the difference. Without an invoice in it, the new invoice's apply.
	Taxed Taxed `json:"taxed,omitzero"`

	// The inputs and results of the computation. Without Terms, nothing was computed and Owed is 0.
	Book     BookRef           `json:"book,omitzero"`
	Meters   []aggregate.Meter `json:"meters,omitempty"`
	Terms    *Terms            `json:"terms,omitempty"`
	Balances []Balance         `json:"balances,omitempty"`
	Unpriced []Unknown         `json:"unpriced,omitempty"` // that no earlier invoice has listed
}

// Difference returns by how much the restatement changes what is billed for its time.
func (r *Restatement) Difference() price.Decimal { return r.Owed.Add(r.Credited).Sub(r.Billed) }

// Amount returns what the restatement adds to its invoice.
func (r *Restatement) Amount() price.Decimal {
	if r.Left {
		return price.Decimal{}
	}
	return r.Difference().Add(r.Unfunded)
}

// Inputs returns an invoice with only the inputs of the restated time.
func (r *Restatement) Inputs(tenant string) *Invoice {
	return &Invoice{Tenant: tenant, From: formatTime(r.From.UnixNano()), To: formatTime(r.To.UnixNano()), Book: r.Book, Meters: r.Meters, Terms: r.Terms}
}

// addRestated adds the lines of the terms' restatements to an invoice, and returns its net amount.
func (d *Draft) addRestated(inv *Invoice, net price.Decimal) (price.Decimal, error) {
	if d.terms == nil {
		return net, nil
	}
	for _, r := range d.terms.Restated {
		if r.Terms == nil && !r.Owed.IsZero() || r.Terms != nil && (len(r.Terms.Restated) > 0 || r.Terms.Customer != d.terms.Customer) {
			return net, fmt.Errorf("read terms: %q lacks the terms of its customer", r.Name)
		}
		if amount := d.book.Round(r.Amount()); !amount.IsZero() {
			inv.Lines, net = append(inv.Lines, Line{Kind: LineRestated, Name: r.Name, Amount: d.book.Text(amount)}), net.Add(amount)
		}
	}
	return net, nil
}

// BilledMeters returns the meters of the items that cost something.
func (inv *Invoice) BilledMeters() (meters []string) { return dearerMeters(new(Invoice), inv) }

// PayFromWallets lets wallets without a start pay the restatement's amount, with the credit that they have
// at a time. fees is the part of the amount that is not for the usage of the meters. It returns the shifts
// of the funds with what it has drawn.
func (r *Restatement) PayFromWallets(funds []Fund, shifts []Shift, fees price.Decimal, meters []string, at time.Time) (out []Shift) {
	accounts := make([]*account, len(funds))
	for i := range funds {
		accounts[i] = &account{fund: &funds[i], Balance: Balance{Closing: funds[i].Balance.Add(ShiftOf(shifts, funds[i].ID).Balance)}}
	}
	wallets := slices.DeleteFunc(slices.SortedFunc(slices.Values(accounts), burnOrder), func(a *account) bool { return !a.fund.is(kind.Wallet) || !a.fund.Start.IsZero() })
	due := price.Min(r.Amount(), r.Difference())
	usage := price.Min(due, due.Sub(fees))
	paid := creditFor(wallets, meters, at).draw(usage, false)
	paid = paid.Add(creditFor(wallets, []string{""}, at).draw(price.Min(due, fees), false))
	r.Unfunded = r.Unfunded.Sub(paid)
	for _, a := range accounts {
		if s := ShiftOf(shifts, a.fund.ID).Plus(Shift{Balance: a.Drawn.Neg(), Spent: a.Drawn}); !s.IsZero() {
			out = append(out, s)
		}
	}
	return out
}

// Shift is by how much restated times change a fund before an invoice draws on it.
type Shift struct {
	Fund    string        `json:"fund"`
	Balance price.Decimal `json:"balance,omitzero"`
	Spent   price.Decimal `json:"spent,omitzero"` // in the running term
	Over    price.Decimal `json:"over,omitzero"`
}

// IsZero reports whether the shift changes nothing.
func (s Shift) IsZero() bool { return s.Balance.IsZero() && s.Spent.IsZero() && s.Over.IsZero() }

// Plus returns the sum of two shifts, for the fund of s.
func (s Shift) Plus(x Shift) Shift {
	return Shift{s.Fund, s.Balance.Add(x.Balance), s.Spent.Add(x.Spent), s.Over.Add(x.Over)}
}

// ShiftOf returns a fund's shift in a list, or one that changes nothing.
func ShiftOf(list []Shift, fund string) Shift {
	if i := slices.IndexFunc(list, func(s Shift) bool { return s.Fund == fund }); i >= 0 {
		return list[i]
	}
	return Shift{Fund: fund}
}

// Fit limits a shift to what a fund has, and has spent. The customer owes the rest as money.
func (s Shift) Fit(f *Fund) (_ Shift, money price.Decimal) {
	var zero price.Decimal
	money = price.Shortfall(zero, f.Balance.Add(s.Balance))
	money = money.Sub(price.Shortfall(zero, f.Spent.Add(s.Spent).Sub(money)))
	s.Balance, s.Spent, s.Over = s.Balance.Add(money), s.Spent.Sub(money), price.Max(s.Over, f.Over.Neg())
	if f.is(kind.Postpaid) { // its usage is billed whether the commitment covers it or not
		return s, zero
	}
	return s, money
}

// shift applies a shift. The part of it that the running term has not spent has rolled over.
func (a *account) shift(s Shift) error {
	var zero price.Decimal
	rolled := s.Balance.Add(s.Spent)
	a.Returned = a.Returned.Add(price.Shortfall(zero, s.Spent)).Add(price.Max(zero, rolled))
	a.Drawn = a.Drawn.Add(price.Max(zero, s.Spent)).Add(price.Shortfall(zero, rolled))
	a.Closing, a.Spent, a.Over = a.Closing.Add(s.Balance), a.Spent.Add(s.Spent), a.Over.Add(s.Over)
	if a.Closing.Sign() < 0 || a.Spent.Sign() < 0 || a.Over.Sign() < 0 {
		return errors.New("read terms: restated months take more from " + a.Name + " than it has")
	}
	return nil
}
