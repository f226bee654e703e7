package invoice

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// ErrNotItsFiles means that an invoice does not follow from the log and the price book that were given for it.
var ErrNotItsFiles = errors.New("the invoice was not computed from this log and price book")

// Adjustment says what a line gives back of an earlier invoice, because usage on that one was taken back after its period,
// or what it settles because a subscription change has altered that invoice's included units. Only
// invoices of release 0.8 and earlier have adjustments. Later ones have a Restatement instead.
type Adjustment struct {
	SHA256   string    `json:"sha256"`           // of the earlier invoice
	To       time.Time `json:"to"`               // its end
	Reversed []uint64  `json:"reversed"`         // its leaves that this period takes back; indices are below 2^53
	Before   []uint64  `json:"before,omitempty"` // those that the periods in between took back, and adjusted
	Funds    []Return  `json:"funds,omitempty"`
	// Allowances replace the included units of an earlier invoice that states them by calendar month.
	Allowances []Allowance `json:"allowances,omitempty"`
	// Billed does the same for the part of that invoice's period that was billed before it.
	Billed []Allowance `json:"billed,omitempty"`
	// Used is set if usage before the earlier invoice had used its allowances. It has their order,
	// followed by that of Allowances.
	Used []UseChange `json:"used,omitempty"`
	// BilledUsed replaces Used for the part that was billed before, in the order of its allowances
	// followed by Billed.
	BilledUsed []UseChange `json:"billed_used,omitempty"`
	// Inclusion replaces the earlier invoice's included units, if a subscription has changed since.
	Inclusion *InclusionChange `json:"inclusion,omitempty"`
	// Meters are those whose usage costs more after that change. Credit that covers them can pay for it.
	Meters []string `json:"meters,omitempty"`
	// Draws means that Funds has negative amounts although no subscription has changed. Release 0.7
	// would ignore them, so this field keeps it from reading the invoice.
	Draws bool `json:"draws,omitempty"`
	// TakesBack means that the line cancels what the invoice with SHA256, which can be a later one, has
	// settled for a void invoice. No other field is then set.
	TakesBack bool `json:"takes_back,omitempty"`
}

// Return is by how much less the earlier invoice would have left a fund's running term spent, and exceeded.
// It can also be more, as after a subscription change, and the amounts are then negative.
type Return struct {
	Fund   string        `json:"fund"`
	Spent  price.Decimal `json:"spent,omitzero"`
	Over   price.Decimal `json:"over,omitzero"`
	Rolled price.Decimal `json:"rolled,omitzero"` // what more would have rolled over into that term, and be left
	// Exceeded is the overage from which Over is counted. It gives the tiers of the surcharge in the
	// line's price. An invoice states it only for a subscription change, or with Draws.
	Exceeded price.Decimal `json:"exceeded,omitzero"`
}

// reaches says whether a return is for a fund, and the fund still in the term in which the earlier invoice left it.
func (a *Adjustment) reaches(r Return, f *Fund) bool { return r.Fund == f.ID && !f.Renewed.After(a.To) }

// Line is Adjust with the allowances of a. Reversing their earlier use leaves more units for the
// invoice. It ignores the fields that it computes: SHA256, To, Funds and Meters. Pass the result to
// Terms.Restate before it goes on an invoice.
func (a Adjustment) Line(earlier *Invoice, compute func(*Terms) (*Invoice, error)) (Fee, error) {
	if earlier.Terms == nil {
		return Fee{}, errors.New("adjust invoice: the invoice is not for a single customer")
	}
	if len(a.Used) > 0 && len(a.Used) != len(earlier.Terms.Allowances)+len(a.Allowances) {
		return Fee{}, errors.New("adjust invoice: the earlier use is not that of the invoice's allowances")
	}
	same, err := compute(earlier.Terms)
	if err != nil {
		return Fee{}, err
	}
	if d := Diff(earlier, same); d != "" {
		return Fee{}, fmt.Errorf("adjust invoice %s: %w: %s", earlier.Details.Number, ErrNotItsFiles, d)
	}
	to, err := time.Parse(time.RFC3339Nano, earlier.To)
	if err != nil {
		return Fee{}, err
	}
	var net [2]price.Decimal
	var computed [2]*Invoice
	for i, without := range [...][]uint64{a.Before, slices.Concat(a.Before, a.Reversed)} {
		t := *earlier.Terms.WithAllowances(a.Allowances)
		t.Fees, t.Funds, t.Without = slices.Clone(t.Fees), slices.Clone(t.Funds), without
		if t.Billed != nil && len(a.Billed) > 0 {
			billed := *t.Billed
			part := (&Terms{Included: billed.Included}).WithAllowances(a.Billed)
			billed.Included, billed.Allowances = part.Included, part.Allowances
			t.Billed = &billed
		}
		for n, u := range a.Used {
			t.setUsed(n, [...]price.Decimal{u.Before, u.After}[i])
		}
		if len(a.BilledUsed) > 0 {
			if t.Billed == nil || len(a.BilledUsed) != len(t.Billed.Allowances) {
				return Fee{}, errors.New("adjust invoice: the earlier use is not that of the allowances that were billed before")
			}
			t.Billed = new(*t.Billed)
			t.Billed.Allowances = slices.Clone(t.Billed.Allowances)
			for n, u := range a.BilledUsed {
				t.Billed.Allowances[n].Used = [...]price.Decimal{u.Before, u.After}[i]
			}
		}
		if c := a.Inclusion; c != nil {
			t = [...]Inclusion{c.Before, c.After}[i].applyTo(t)
		}
		for i := range t.Fees {
			if t.Fees[i].Adjusts != nil { // its money would stop at zero, and hide the difference; the credit that it returned has paid for usage
				t.Fees[i].Price = "0"
			}
		}
		for i := range t.Funds {
			t.Funds[i].TopUpBelow = price.Decimal{} // credit that was sold stays sold
		}
		inv, err := compute(&t)
		if err == nil {
			computed[i] = inv
			net[i], err = price.Parse(inv.Net)
		}
		if err != nil {
			return Fee{}, err
		}
	}
	name := ReversalPrefix + earlier.Details.Number
	if a.Meters = nil; a.SettlesChange() {
		a.Meters = dearerMeters(computed[0], computed[1])
		name = ChangePrefix + earlier.Details.Number
		if len(a.Reversed) > 0 {
			name += ReversalSuffix
		}
	}
	var returns []Return
	for i, was := range computed[0].Balances {
		is := computed[1].Balances[i]
		r := Return{Fund: was.Fund, Spent: was.Spent.Sub(is.Spent), Over: was.Over.Sub(is.Over)}
		if !r.Over.IsZero() {
			r.Exceeded = was.Over
		}
		if r.Rolled = is.Closing.Sub(was.Closing).Sub(r.Spent); !r.isZero() {
			returns = append(returns, r)
		}
	}
	sum := earlier.Hash()
	a.SHA256, a.To, a.Funds = hex.EncodeToString(sum[:]), to, returns
	return Fee{Name: name, Price: net[1].Sub(net[0]).String(), Days: 1, Of: 1, Adjusts: &a}, nil
}

// adjust applies the adjustments among an invoice's fees to its net amount, and returns what is left of that. They take it to zero at
// most: the rest, a line's price less its amount, is for a credit note. A subscription change is settled in full, as its
// prorated fees are.
func (d *Draft) adjust(t *Terms, net price.Decimal) (price.Decimal, error) {
	if t == nil {
		return net, nil
	}
	for _, f := range t.Fees {
		if f.Adjusts.SettlesChange() {
			net = net.Add(price.MustParse(f.Amount))
		}
	}
	seen := make(map[string]bool)
	for i := range t.Fees {
		f := &t.Fees[i]
		if f.Adjusts == nil || f.Adjusts.TakesBack {
			continue
		}
		noCause := len(f.Adjusts.Reversed) == 0 && !f.Adjusts.SettlesChange()
		if seen[f.Adjusts.SHA256] || noCause || f.Days != f.Of {
			return net, fmt.Errorf("read terms: %q is duplicated, references no leaf, or is prorated", f.Name)
		}
		seen[f.Adjusts.SHA256] = true
		for _, index := range f.Adjusts.Reversed {
			if !d.earlier[index] {
				return net, fmt.Errorf("read terms: %q references leaf %d, which is not reversed in this period", f.Name, index)
			}
		}
		if f.Adjusts.SettlesChange() {
			continue
		}
		var zero price.Decimal
		net = d.book.Round(net)
		amount := price.Max(price.MustParse(f.Amount), zero.Sub(price.Max(zero, net)))
		f.Amount, net = d.book.Text(amount), net.Add(amount)
	}
	return net, nil
}
