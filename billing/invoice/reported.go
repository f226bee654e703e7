package invoice

import (
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// Money that a program reports or settles is a cost. Cost reports count it, and invoices do not.

// ReportedCharge is the Charge of a Cost that is reported money.
const ReportedCharge = "(reported directly)"

// CountReported makes Split count the money that events report in the book's currency, unless the
// book has a charge for it. An event that also has a price costs the larger of the two, as it does on
// a budget. inForce returns the books that price the events of a time. Call it before the first leaf.
func (d *Draft) CountReported(inForce func(ns int64) ([]*Estimator, error)) {
	if name := kind.MoneyMeter(d.book.Currency); d.meters[name] == nil {
		d.reported, d.inForce = name, inForce
	}
}

// ReportsMoneyWithUsage reports whether the money that a leaf adds depends on the price of its other
// quantities. Such a leaf cannot be part of a Subtotal.
func (d *Draft) ReportsMoneyWithUsage(leaf *verify.Leaf) bool {
	return len(leaf.Quantities) > 1 && !kind.IsCallUsage(leaf.Kind) &&
		slices.ContainsFunc(leaf.Quantities, func(q verify.Quantity) bool { return q.Meter == d.reported })
}

// beyondPrice returns the part of a leaf's reported money that exceeds the price of its usage.
func (d *Draft) beyondPrice(leaf *verify.Leaf, dims []kind.Dim, reported uint64) (uint64, error) {
	books, err := d.inForce(leaf.Time)
	if err != nil {
		return 0, err
	}
	var priced price.Decimal
	for _, e := range books {
		costs, _, err := e.Event(leaf.Kind, leaf.Quantities, dims)
		if err != nil {
			return 0, err
		}
		priced = priced.Add(price.Sum(slices.Collect(maps.Values(costs))...))
	}
	if !priced.Less(money.Amount(reported)) {
		return 0, nil
	}
	units, err := money.Units(priced)
	return reported - units, err
}

// unpricedCost returns the cost of a group that no charge covers.
func (d *Draft) unpricedCost(k groupKey, g *group, units price.Decimal) Cost {
	c := Cost{Meter: k.meter, From: k.from, Agent: k.agent, Link: k.link, Units: units, Events: g.events, Group: k.by}
	if k.meter == d.reported {
		c.Charge, c.Amount = ReportedCharge, MoneyAmount(units)
	}
	return c
}

// MoneyAmount returns the amount that units of a money meter stand for.
func MoneyAmount(units price.Decimal) price.Decimal { return shift(units, kind.MoneyScale) }

// OmitCosts records in a customer's terms that money meters are the seller's own cost, and removes
// them from the usage without a price.
func (inv *Invoice) OmitCosts(meters []string) error {
	for _, name := range meters {
		if _, ok := kind.MoneyCurrency(name); !ok {
			return fmt.Errorf("read terms: seller_costs has %q, which is not a money meter", name)
		}
	}
	inv.Terms.SellerCosts = meters
	inv.Unpriced = slices.DeleteFunc(inv.Unpriced, func(u Unknown) bool { return slices.Contains(meters, u.Meter) })
	return nil
}
