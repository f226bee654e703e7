package report

import (
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// Amount is money prepared for display, without its currency.
type Amount struct {
	Exact string // for programs and CSV, such as "1480.9714"
	Text  string // rounded to the currency's usual places, such as "1,480.97"
	Full  string // every digit, such as "1,480.9714"; empty if Text has them all
}

// NewAmount rounds money for display. An amount that would round to zero is shown as "<0.01".
func NewAmount(d price.Decimal, currency string) Amount {
	places := price.CurrencyPlaces(currency)
	rounded := d.Round(places, price.HalfUp)
	a := Amount{Exact: d.String(), Text: invoice.Grouped(rounded.Fixed(places))}
	if rounded.Cmp(d) == 0 {
		return a
	}
	a.Full = invoice.Grouped(a.Exact)
	if rounded.IsZero() {
		smallest := price.Int(1)
		for range places {
			smallest = smallest.Quo(price.Int(10))
		}
		if a.Text = "<" + smallest.String(); d.Sign() < 0 {
			a.Text = ">-" + smallest.String()
		}
	}
	return a
}

// String returns the rounded amount.
func (a Amount) String() string { return a.Text }
