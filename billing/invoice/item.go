package invoice

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/price"
)

// item describes a lot.
func (c *lot) item(costs func(Cost)) Item {
	bill := c.bill
	item := Item{Charge: c.charge.ID, Book: c.book.SHA256, Meter: c.charge.Meter, Unit: c.charge.Unit, Amount: bill.Exact.String(), Steps: []Step{}, Shares: []Share{}}
	for _, l := range bill.Lines {
		s := Step{Part: l.Part, Step: string(l.Step), Tier: l.Tier, Amount: l.Amount.String()}
		if l.Step == price.StepUnits {
			s.Kind, s.Units, s.Rate = l.Kind, l.Units.String(), rateOf(c.charge.Tiers[l.Tier-1], l.Kind)
		}
		item.Steps = append(item.Steps, s)
	}
	if !c.included.IsZero() {
		item.Included = c.included.String()
	}
	order := slices.SortedFunc(maps.Keys(c.shares), compareGroups)
	var total price.Decimal
	for _, k := range order {
		total = total.Add(c.shares[k].units)
		item.Events += c.shares[k].events
	}
	item.Units = total.String()
	parts := split(bill.Exact, total, order, c.shares)
	for i, k := range order {
		s := Share{Units: c.shares[k].units.String(), Events: c.shares[k].events, Amount: parts[i].String()}
		if costs != nil {
			costs(Cost{item.Charge, item.Meter, k.from, k.agent, k.link, c.shares[k].units, c.shares[k].events, parts[i], k.by})
		}
		if !k.from.Account.IsZero() {
			s.Account = k.from.Account.String()
		}
		if !k.agent.IsZero() {
			s.Agent = k.agent.String()
		}
		if !k.link.IsZero() {
			s.Link = k.link.String()
		}
		item.Shares = append(item.Shares, s)
	}
	if len(order) == 0 { // due without usage, by nobody in particular
		item.Shares = append(item.Shares, Share{Units: "0", Amount: item.Amount})
		if costs != nil {
			costs(Cost{Charge: item.Charge, Meter: item.Meter, Amount: bill.Exact})
		}
	}
	return item
}

// sharePlaces is to how many digits a share is rounded. What that leaves over is part of the largest share.
const sharePlaces = 12

// split divides an amount in proportion to units. The parts add up to it exactly.
func split(amount, total price.Decimal, order []groupKey, shares map[groupKey]*share) []price.Decimal {
	out := make([]price.Decimal, len(order))
	largest, left := 0, amount
	for i, k := range order {
		if !total.IsZero() {
			out[i] = amount.Mul(shares[k].units).QuoRound(total, sharePlaces, price.HalfUp)
		}
		left = left.Sub(out[i])
		if shares[order[largest]].units.Less(shares[k].units) {
			largest = i
		}
	}
	if len(out) > 0 {
		out[largest] = out[largest].Add(left)
	}
	return out
}
