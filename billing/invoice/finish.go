package invoice

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// Finish prices what was added.
func (d *Draft) Finish(p Period, taxes []price.Tax) (*Invoice, error) {
	if d.needsAgain() {
		return nil, ErrAgain
	}
	if err := cmp.Or(d.checkUnits(), d.checkEventTime(p)); err != nil {
		return nil, err
	}
	b := d.book
	inv := &Invoice{
		Version: Version, Tenant: p.Tenant, From: p.From.UTC().Format(time.RFC3339Nano), To: p.To.UTC().Format(time.RFC3339Nano), Log: p.Log,
		Book: RefOf(b), Currency: b.Currency, Meters: d.defined, Items: []Item{},
	}
	if len(d.versions) > 0 && d.terms.Prices[len(d.terms.Prices)-1].Book != inv.Book {
		return nil, errors.New("read terms: the prices do not end with the invoice's book")
	}
	lots, err := d.lots(inv, p)
	if err != nil {
		return nil, err
	}
	var net price.Decimal
	if d.terms != nil {
		t := *d.terms
		if t.Fees, net, err = t.fees(b); err != nil {
			return nil, err
		}
		t.Allowances, inv.Terms = d.Allowances(), &t
	}
	costs := d.spread("", net, nil, p)
	if d.before != nil {
		if lots, err = d.goOn(inv, p, lots); err != nil {
			return nil, err
		}
	}
	if d.terms != nil {
		if err := inv.OmitCosts(d.terms.SellerCosts); err != nil {
			return nil, err
		}
	}
	for _, l := range lots {
		item, exact := l.item(d.costs), l.bill.Exact
		if item.Events == 0 && exact.IsZero() && (item.Units == "0" || !l.recurring) {
			continue
		}
		net = net.Add(exact)
		inv.Items, costs = append(inv.Items, item), append(costs, d.spread(item.Meter, exact, l.when, p)...)
	}
	if net, err = d.settle(inv, p, costs, net); err != nil {
		return nil, err
	}
	if net, err = d.adjust(inv.Terms, net); err != nil {
		return nil, err
	}
	if net, err = d.addRestated(inv, net); err != nil {
		return nil, err
	}
	inv.Net = b.Text(net)
	return inv, inv.Tax(b, taxes)
}

// moment says whether the billing period has ended with the draft's time.
func (d *Draft) moment() price.Moment {
	if d.terms != nil && d.terms.Interim {
		return price.Running
	}
	return price.Ended
}

// due returns what charges are owed for: their usage, without what is included, and those that cost something in any case.
func (d *Draft) due(by map[*price.Charge]*charged) (map[*price.Charge]*charged, error) {
	var free map[string]price.Decimal
	var unlimited map[string]bool
	if d.terms != nil {
		var err error
		if free, unlimited, err = d.terms.allowances(d.meters); err != nil {
			return nil, err
		}
	}
	for i := range d.book.Charges {
		charge := &d.book.Charges[i]
		c := by[charge]
		if c == nil {
			if charge.Idle() && (d.terms == nil || d.terms.Subscribed) {
				by[charge] = &charged{charge: charge, moment: d.moment()}
			}
			continue
		}
		signed := d.meters[charge.Meter].signed()
		if signed && !charge.Ordered() {
			c.net()
		}
		if unlimited[charge.Meter] {
			c.included = c.includeAll()
		} else if taken := c.include(free[charge.Meter], signed); !taken.IsZero() {
			c.included, free[charge.Meter] = taken, free[charge.Meter].Sub(taken)
		}
	}
	return by, nil
}

// sort gives each group of some eras to the charge that covers it, in an order that does not depend on anything but what was used.
func (d *Draft) sort(inv *Invoice, p Period, eras []era) (map[*price.Charge]*charged, error) {
	if err := d.addOpening(p); err != nil {
		return nil, err
	}
	order := slices.SortedFunc(maps.Keys(d.groups), compareGroups)
	d.allocate(order)
	order = slices.DeleteFunc(order, func(k groupKey) bool { return !slices.Contains(eras, k.era) || d.schedule.isOthers(k, d.groups[k], p) })
	by := make(map[*price.Charge]*charged)
	unknown := make(map[string]int)
	all, err := d.units(order, p)
	if err != nil {
		return nil, err
	}
	for _, k := range order {
		g, units := d.groups[k], all[k]
		if g.events == 0 && units.IsZero() { // of a recurring meter, with nothing to bill
			continue
		}
		c := d.find(k, g)
		if c == nil {
			what := k.meter + "\x00" + k.dims
			i, ok := unknown[what]
			if !ok {
				i = len(inv.Unpriced)
				unknown[what] = i
				inv.Unpriced = append(inv.Unpriced, Unknown{Meter: k.meter, Of: g.of, Units: "0"})
			}
			u := &inv.Unpriced[i]
			u.Units, u.Events = price.MustParse(u.Units).Add(units).String(), u.Events+g.events
			if d.costs != nil {
				d.costs(d.unpricedCost(k, g, units))
			}
			continue
		}
		x := by[c]
		if x == nil {
			x = &charged{charge: c, moment: d.moment(), place: make(map[string]int), shares: make(map[groupKey]*share), groups: make(map[groupKey]price.Decimal)}
			by[c] = x
		}
		x.add(k, g, units)
	}
	for _, x := range by { // order the events by time, across accounts
		for _, part := range x.parts {
			slices.SortStableFunc(part.Events, func(a, b price.Event) int { return cmp.Compare(a.Order, b.Order) })
		}
	}
	return by, nil
}

// find returns the charge that covers a group, nil if none does. A book of thousands of models takes a millisecond to search, and there are as many
// groups as models times who used them.
func (d *Draft) find(k groupKey, g *group) *price.Charge {
	what := [2]string{k.meter, k.dims}
	c, ok := d.found[what]
	if !ok && g.meter != nil && g.of[dimNotRecorded] == "" {
		c, _ = d.book.Find(k.meter, g.of) // its one error is that there is none
		d.found[what] = c
	}
	return c
}

func compareGroups(a, b groupKey) int {
	if c := strings.Compare(a.meter, b.meter); c != 0 {
		return c
	}
	if c := strings.Compare(a.dims, b.dims); c != 0 {
		return c
	}
	return cmp.Or(slices.Compare(who(a), who(b)), cmp.Compare(a.era, b.era), strings.Compare(a.plan, b.plan))
}

func who(k groupKey) []byte {
	lease := binary.BigEndian.AppendUint64(nil, k.from.Lease)
	return slices.Concat(k.from.Account[:], k.from.External[:], lease, k.agent[:], k.link[:], []byte(k.by))
}
