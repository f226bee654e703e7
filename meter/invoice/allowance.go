package invoice

import (
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// Allowance is the units of a meter that one period of a subscription includes. They cover the
// first usage of that time, on whichever invoices it falls. Amounts are at the meter's scale.
type Allowance struct {
	Subscription string        `json:"subscription"`
	Meter        string        `json:"meter"`
	From         time.Time     `json:"from"`
	To           time.Time     `json:"to"`
	Units        string        `json:"units"`            // or Unlimited
	Used         price.Decimal `json:"used,omitzero"`    // before the invoice's log
	Covered      price.Decimal `json:"covered,omitzero"` // in the invoice's log; computed
}

// SamePeriod reports whether two allowances are the same one. A later change of the subscription
// can have altered its units and its end.
func (a Allowance) SamePeriod(b Allowance) bool {
	return a.Subscription == b.Subscription && a.Meter == b.Meter && (a.Units == Unlimited) == (b.Units == Unlimited) &&
		a.From.Before(b.To) && b.From.Before(a.To)
}

// UseChange is the earlier use of an allowance before and after the reversals of an adjustment.
type UseChange struct {
	Before price.Decimal `json:"before,omitzero"`
	After  price.Decimal `json:"after,omitzero"`
}

// setUsed changes the earlier use of an allowance, without changing the slices that t shares.
func (t *Terms) setUsed(i int, used price.Decimal) {
	t.Allowances = slices.Clone(t.Allowances)
	t.Allowances[i].Used = used
	if t.Billed == nil {
		return
	}
	if j := slices.IndexFunc(t.Billed.Allowances, t.Allowances[i].SamePeriod); j >= 0 {
		t.Billed = new(*t.Billed)
		t.Billed.Allowances = slices.Clone(t.Billed.Allowances)
		t.Billed.Allowances[j].Used = used
	}
}

// window is the state of an Allowance in a draft.
type window struct {
	meter     string
	from, to  int64
	unlimited bool
	left      price.Decimal // at the start of the log
	net       price.Decimal // the usage that has reached it
}

func (w *window) covered() price.Decimal {
	if w.unlimited {
		return w.net
	}
	return price.Min(w.left, price.Max(w.net, price.Decimal{}))
}

// Additive reports whether the book prices a meter whose events add up. Only such a meter can have
// an Allowance.
func (d *Draft) Additive(meter string) bool {
	return d.meters[meter] != nil && d.meters[meter].additive()
}

// allow checks the allowances of the terms.
func (d *Draft) allow(t *Terms) error {
	for _, a := range t.Allowances {
		w := window{meter: a.Meter, from: a.From.UnixNano(), to: a.To.UnixNano(), unlimited: a.Units == Unlimited}
		if !w.unlimited {
			units, err := price.Parse(a.Units)
			if err != nil || units.Sign() < 0 || a.Used.Sign() < 0 {
				return fmt.Errorf("read terms: allowance of %s: %q units, of which %s are used", a.Meter, a.Units, a.Used)
			}
			w.left = price.Shortfall(units, a.Used)
		}
		if m := d.meters[a.Meter]; m != nil { // an invoice can be rerated with a book that lacks it
			if !m.additive() || slices.ContainsFunc(t.Included, func(i Included) bool { return i.Meter == a.Meter }) {
				return fmt.Errorf("read terms: %s has an allowance, but is no sum or count, or also has included units", a.Meter)
			}
			m.windowed = true
		}
		d.windows = append(d.windows, w)
	}
	return nil
}

// cover draws an event's amount from the allowances of its time, and returns the priced units that
// they cover. A negative amount gives back what they have covered.
func (d *Draft) cover(meter string, at int64, n *big.Int) price.Decimal {
	m := d.meters[meter]
	amount := shift(price.BigInt(n), m.scale-m.def.Scale)
	rest := amount
	for i := range d.windows {
		if w := &d.windows[i]; w.meter == meter && w.from <= at && at < w.to {
			before := w.covered()
			w.net = w.net.Add(rest)
			rest = rest.Sub(w.covered().Sub(before))
		}
	}
	if m.unit == "" {
		return amount.Sub(rest)
	}
	return shift(amount.Sub(rest), m.def.Scale)
}

// Allowances returns those of the terms, with what they have covered of the leaves so far.
func (d *Draft) Allowances() []Allowance {
	list := slices.Clone(d.terms.Allowances)
	for i := range list {
		list[i].Covered = d.windows[i].covered()
	}
	return list
}

// covered is the part of a group's units that allowances cover.
type covered struct {
	sum  price.Decimal
	each []price.Decimal // by position in group.each
}

func (c *covered) add(units price.Decimal, single bool) {
	if c.sum = c.sum.Add(units); single {
		c.each = append(c.each, units)
	}
}
