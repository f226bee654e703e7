package invoice

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/big"
	"slices"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// This file lets cost queries add up ranges of leaves separately and merge the results. Invoices
// and proofs do not use it.

// subtotalVersion must change whenever Add counts a leaf differently or Subtotal changes.
const subtotalVersion = 2

// Subtotal is the unpriced usage of one group in a range of leaves. It can be serialized.
type Subtotal struct {
	Meter, Dims, Group string
	From               Origin
	Agent              nhi.ID
	Link               nhi.LinkID

	Of        map[string]string // the priced dimensions
	InBook    bool
	Events    uint64
	Units     *big.Int
	Aggregate *aggregate.State // of a meter that is not a sum
	Each      []SubtotalEvent  // of a meter whose events are priced individually
}

// SubtotalEvent is an event that is priced individually.
type SubtotalEvent struct {
	Index uint64
	Units string
}

// Shape returns a digest of everything besides the leaves that subtotals depend on: the meters,
// their priced dimensions and the grouping, but no prices. It returns false if the draft does not
// support subtotals, because it has terms or a recurring meter or does not Split.
func (d *Draft) Shape() (nhi.Digest, bool) {
	if d.terms != nil || d.costs == nil || len(d.recurring) > 0 {
		return nhi.Digest{}, false
	}
	h := sha256.New()
	fmt.Fprintf(h, "%d %q %q", subtotalVersion, d.groupBy, d.reported)
	for _, name := range slices.Sorted(maps.Keys(d.meters)) {
		m := d.meters[name]
		fmt.Fprintf(h, "%q %q %t %q %d %t %#v", name, m.dims, m.single, m.unit, m.scale, m.rule != nil, m.def)
	}
	return nhi.Digest(h.Sum(nil)), true
}

// Begin sets the first leaf of the period, for a caller that does not pass that leaf to Add.
func (d *Draft) Begin(first uint64) { d.begun, d.first = true, first }

// Part returns an empty draft with the same shape and omitted leaves, for computing subtotals.
// Leaves for which TakenBack or ReportsMoneyWithUsage is true must be added to d instead.
func (d *Draft) Part() *Draft {
	return &Draft{meters: d.meters, ruled: d.ruled, void: d.void, costs: d.costs, groupBy: d.groupBy, groups: make(map[groupKey]*group)}
}

// Subtotals returns what was added to a Part. They are valid until it changes.
func (d *Draft) Subtotals() []Subtotal {
	out := make([]Subtotal, 0, len(d.groups))
	for k, g := range d.groups {
		s := Subtotal{
			Meter: k.meter, Dims: k.dims, Group: k.by, From: k.from, Agent: k.agent, Link: k.link,
			Of: g.of, InBook: g.meter != nil, Events: g.events, Units: &g.units,
		}
		if g.all != nil {
			s.Aggregate = g.all.State()
		}
		for _, e := range g.each {
			s.Each = append(s.Each, SubtotalEvent{e.Order, e.Units.String()})
		}
		out = append(out, s)
	}
	return out
}

// AddSubtotals has the same effect as adding the leaves behind subtotals of the same shape.
func (d *Draft) AddSubtotals(list []Subtotal) error {
	for i := range list {
		s := &list[i]
		var m *meterOf
		if s.InBook {
			m = d.meters[s.Meter]
		}
		g, err := d.group(groupKey{meter: s.Meter, dims: s.Dims, from: s.From, agent: s.Agent, link: s.Link, by: s.Group + d.label}, s.Of, m)
		if err != nil {
			return err
		}
		g.events += s.Events
		g.units.Add(&g.units, s.Units)
		if s.Aggregate != nil {
			if g.all == nil {
				g.all = d.meters[s.Meter].newAggregate()
			}
			had := g.all.Keys()
			g.all.MergeState(s.Aggregate)
			d.single += g.all.Keys() - had
		}
		if d.single += len(s.Each); d.single > maxSingle {
			return ErrTooMany
		}
		for _, e := range s.Each {
			units, err := price.ParseAmount(e.Units)
			if err != nil {
				return err
			}
			g.each = append(g.each, price.Event{Units: units, Order: e.Index})
		}
	}
	return nil
}

// Proportional reports whether all usage in the draft has no price, or a unit price that Split never
// rounds. The costs of such usage neither depend on other usage nor change its costs.
func (d *Draft) Proportional() bool {
	for k, g := range d.groups {
		if m := g.meter; !m.additive() || m != nil && m.signed() {
			return false
		}
		c := d.find(k, g)
		if c == nil {
			continue
		}
		rate, err := money.UnitPrice(d.book, k.meter, g.of)
		least := g.meter.priced(rate) // the price of the smallest quantity
		if err != nil || c.Convert != nil || c.Tiers[0].UpTo != nil || !least.Equal(least.Round(sharePlaces, price.HalfUp)) {
			return false
		}
	}
	return true
}
