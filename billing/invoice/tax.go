package invoice

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/meter/price"
)

// Tax is a percentage of the net amount, or of a part of it.
type Tax struct {
	Name    string `json:"name"`
	Percent string `json:"percent"`
	Amount  string `json:"amount"`
	// Base is the taxed amount, if that is not the whole net amount.
	Base string `json:"base,omitempty"`
	// Invoice is set for the tax on the restatement of an invoice that had other rates.
	Invoice string `json:"invoice,omitempty"`
}

// Taxed names the invoice that first billed a restated time, and its rates.
type Taxed struct {
	Invoice string      `json:"invoice"`
	Rates   []price.Tax `json:"rates,omitempty"`
}

// Note returns a remark to print after the tax's rate, or "".
func (t Tax) Note() string {
	switch {
	case t.Invoice != "" && t.Base == "":
		return ", as on " + t.Invoice
	case t.Invoice != "":
		return " of " + Grouped(t.Base) + ", as on " + t.Invoice
	case t.Base != "":
		return " of " + Grouped(t.Base)
	}
	return ""
}

// Rates returns the tax rates of the invoice's own period.
func (inv *Invoice) Rates() (rates []price.Tax, _ error) {
	for _, t := range inv.Taxes {
		percent, err := price.Parse(t.Percent)
		if err != nil {
			return nil, fmt.Errorf("tax %s: %w", t.Name, err)
		}
		if t.Invoice == "" {
			rates = append(rates, price.Tax{Name: t.Name, Percent: percent})
		}
	}
	return rates, nil
}

// Tax sets the taxes and the total. A restatement keeps the rates of the invoice that it corrects.
func (inv *Invoice) Tax(b *price.Book, rates []price.Tax) error {
	net, err := price.ParseAmount(inv.Net)
	if err != nil {
		return err
	}
	total, own := net, net
	apply := func(rates []price.Tax, base price.Decimal, restated string) (taxes []Tax) {
		for i, amount := range b.Taxes(base, rates) {
			t := Tax{Name: rates[i].Name, Percent: rates[i].Percent.String(), Amount: b.Text(amount), Invoice: restated}
			if restated != "" || !base.Equal(net) {
				t.Base = b.Text(base)
			}
			total, taxes = total.Add(amount), append(taxes, t)
		}
		return taxes
	}
	var earlier []Tax
	for i := 0; inv.Terms != nil && i < len(inv.Terms.Restated); i++ {
		r := &inv.Terms.Restated[i]
		hasOtherRates := r.Taxed.Invoice != "" && !slices.EqualFunc(r.Taxed.Rates, rates, sameRate)
		if amount := b.Round(r.Amount()); hasOtherRates && !amount.IsZero() {
			own, earlier = own.Sub(amount), append(earlier, apply(r.Taxed.Rates, amount, r.Taxed.Invoice)...)
		}
	}
	inv.Taxes = append(apply(rates, own, ""), earlier...)
	inv.Total = b.Text(total)
	return nil
}

func sameRate(a, b price.Tax) bool { return a.Name == b.Name && a.Percent.Equal(b.Percent) }

// taxFactor returns 100 plus the percentages of the restatement's taxes.
func (r *Restatement) taxFactor() price.Decimal {
	sum := price.Int(100)
	for _, t := range r.Taxed.Rates {
		sum = sum.Add(t.Percent)
	}
	return sum
}

// WithTax adds the taxes of the restated invoice to an amount.
func (r *Restatement) WithTax(net price.Decimal, currency string) price.Decimal {
	return net.Mul(r.taxFactor()).QuoRound(price.Int(100), price.CurrencyPlaces(currency), price.HalfUp)
}

// WithoutTax is the inverse of WithTax.
func (r *Restatement) WithoutTax(gross price.Decimal, currency string) price.Decimal {
	return gross.Mul(price.Int(100)).QuoRound(r.taxFactor(), price.CurrencyPlaces(currency), price.HalfUp)
}
