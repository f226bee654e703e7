package invoice

import (
	"github.com/creto-systems/creto/meter/price"
)

// charged is the usage that one charge covers.
type charged struct {
	charge *price.Charge
	parts  []price.Part
	place  map[string]int // of the charge's groups in parts
	shares map[groupKey]*share
	groups map[groupKey]price.Decimal // the units of each

	included price.Decimal // units that were taken off because they cost nothing
	when     weights
	moment   price.Moment // at which it is priced
}

type share struct {
	units  price.Decimal
	events uint64
}

func (c *charged) add(k groupKey, g *group, units price.Decimal) {
	c.groups[k] = units
	name := c.charge.Group(g.of)
	i, ok := c.place[name]
	if !ok {
		i = len(c.parts)
		c.place[name] = i
		c.parts = append(c.parts, price.Part{Name: name})
	}
	events, free, byKind := g.each, g.free(c.charge.Ordered()), c.charge.ByKind()
	if !c.charge.Ordered() || g.all != nil {
		events = []price.Event{{Units: units, Count: int(min(g.events, 1<<31-1))}}
	}
	for n, e := range events {
		if n < len(free) && !free[n].IsZero() {
			e.Units, c.included = e.Units.Sub(free[n]), c.included.Add(free[n])
			if e.Units.IsZero() && c.charge.Single() { // as in include
				continue
			}
		}
		if byKind {
			e.Kind = g.of[DimKind]
		}
		c.parts[i].Events = append(c.parts[i].Events, e)
	}
	for span, n := range g.when {
		c.when.add(span, n)
	}
	k.dims, k.plan = "", "" // a share is of the whole item
	s := c.shares[k]
	if s == nil {
		s = new(share)
		c.shares[k] = s
	}
	s.units, s.events = s.units.Add(units), s.events+g.events
}

// net replaces the events of each part by their sum, so that the price of a signed meter does not
// depend on who reported its negative amounts.
func (c *charged) net() {
	for i := range c.parts {
		var all price.Event
		for _, e := range c.parts[i].Events {
			all.Units, all.Count = all.Units.Add(e.Units), min(all.Count+e.Count, 1<<30)
		}
		c.parts[i].Events = []price.Event{all}
	}
}
