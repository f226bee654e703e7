package invoice

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
)

// Allowance is the units of a meter that one period of a subscription includes. They cover the
// usage of that time, on whichever invoices it falls. Amounts are at the meter's scale.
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

// IncludedCorrection names the fee that corrects an invoice whose items apply included units by
// calendar month. It is the difference to the amount that the subscription's periods give.
const IncludedCorrection = "correction: included units renew with the subscription, not the calendar month"

// Correction returns the fee named IncludedCorrection, if there is one.
func (t *Terms) Correction() (Fee, bool) {
	if i := slices.IndexFunc(t.Fees, isCorrection); i >= 0 {
		return t.Fees[i], true
	}
	return Fee{}, false
}

func isCorrection(f Fee) bool { return f.Subscription == "" && f.Name == IncludedCorrection }

// WithAllowances returns a copy of t with more allowances, in place of their meters' included units
// and of the fee that corrects those.
func (t *Terms) WithAllowances(more []Allowance) *Terms {
	out := *t
	if len(more) > 0 {
		out.Fees = slices.DeleteFunc(slices.Clone(t.Fees), isCorrection)
	}
	out.Allowances = slices.Concat(t.Allowances, more)
	out.Included = slices.DeleteFunc(slices.Clone(t.Included), func(i Included) bool {
		return slices.ContainsFunc(more, func(a Allowance) bool { return a.Meter == i.Meter })
	})
	return &out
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
	d.covered, d.waiting = make(map[segment]price.Decimal), make(map[segment]demand)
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

// segment is a time in which the same allowances of a meter apply.
type segment struct {
	meter     string
	n         int // how many starts and ends of allowances precede it
	unlimited bool
	era       era
	prices    int // position in Terms.Prices
}

// cover draws an event's amount from the allowances of its time. A negative amount gives back what
// they have covered.
func (d *Draft) cover(k groupKey, g *group, leaf *verify.Leaf, n *big.Int) {
	m, s := g.meter, segment{meter: k.meter, era: k.era}
	for _, w := range d.windows {
		switch {
		case w.meter != s.meter || leaf.Time < w.from:
		case leaf.Time >= w.to:
			s.n += 2
		default:
			s.n, s.unlimited = s.n+1, s.unlimited || w.unlimited
		}
	}
	if d.schedule != nil {
		s.prices = d.schedule.at(k, leaf.Time)
	}
	if amount := shift(price.BigInt(n), m.scale-m.def.Scale); d.byEventTime() {
		d.waiting[s] = demand{leaf.Time, d.waiting[s].amount.Add(amount)}
	} else {
		d.draw(s, demand{leaf.Time, amount})
	}
	units := m.priced(price.BigInt(n))
	if last := len(g.claims) - 1; !m.single && last >= 0 && g.claims[last].segment == s {
		g.claims[last].units = g.claims[last].units.Add(units)
	} else {
		g.claims = append(g.claims, claim{segment: s, leaf: leaf.Index, units: units})
	}
}

// demand is an amount at its meter's scale, with a time in its segment.
type demand struct {
	at     int64
	amount price.Decimal
}

// draw takes an amount from the allowances of its time, in their order.
func (d *Draft) draw(s segment, x demand) {
	rest := x.amount
	for i := range d.windows {
		if w := &d.windows[i]; w.meter == s.meter && w.from <= x.at && x.at < w.to {
			before := w.covered()
			w.net = w.net.Add(rest)
			rest = rest.Sub(w.covered().Sub(before))
		}
	}
	covered := x.amount.Sub(rest)
	if m := d.meters[s.meter]; m.unit != "" {
		covered = shift(covered, m.def.Scale)
	}
	d.covered[s] = d.covered[s].Add(covered)
}

// drawWaiting draws each segment's usage in time order. The log has late usage out of that order, and the
// included units are for what was used first. Of plans that run at the same time, the oldest draws first.
func (d *Draft) drawWaiting() {
	byTime := func(a, b segment) int {
		return cmp.Or(cmp.Compare(a.n, b.n), cmp.Compare(a.prices, b.prices))
	}
	for _, s := range slices.SortedFunc(maps.Keys(d.waiting), byTime) {
		d.draw(s, d.waiting[s])
	}
	clear(d.waiting)
}

// claim is a group's usage in one segment, or one event of a meter whose events are priced singly.
type claim struct {
	segment
	leaf        uint64
	units, free price.Decimal // priced
}

// allocate divides what the allowances have covered in each segment among the usage of that time.
// It keeps the order of Included: by charge, by part, and then by time if the price depends on that.
func (d *Draft) allocate(order []groupKey) {
	if len(d.windows) == 0 {
		return
	}
	d.drawWaiting()
	type part struct {
		charge *price.Charge
		name   string
	}
	type ranked struct {
		*claim
		charge, part int
		leaf         uint64
	}
	charges, parts := map[*price.Charge]int{nil: len(d.book.Charges)}, map[part]int{}
	for i := range d.book.Charges {
		charges[&d.book.Charges[i]] = i
	}
	var list []ranked
	for _, k := range order {
		g := d.groups[k]
		p := part{charge: d.find(k, g)}
		if p.charge != nil {
			p.name = p.charge.Group(g.of)
		}
		if _, known := parts[p]; !known {
			parts[p] = len(parts)
		}
		for i := range g.claims {
			r := ranked{&g.claims[i], charges[p.charge], parts[p], 0}
			if p.charge != nil && p.charge.Ordered() {
				r.leaf = g.claims[i].leaf
			}
			list = append(list, r)
		}
	}
	slices.SortStableFunc(list, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(a.charge, b.charge), cmp.Compare(a.part, b.part), cmp.Compare(a.leaf, b.leaf))
	})
	left := maps.Clone(d.covered)
	for _, c := range list {
		var zero price.Decimal
		rest := left[c.segment]
		if c.free = c.units; !c.unlimited { // between zero and rest, which is negative after a refund
			c.free = price.Min(price.Max(c.units, price.Min(rest, zero)), price.Max(rest, zero))
		}
		left[c.segment] = rest.Sub(c.free)
	}
}

// free returns the units that allowances cover of each event of a group, or of all together.
func (g *group) free(each bool) (list []price.Decimal) {
	for _, c := range g.claims {
		list = append(list, c.free)
	}
	if each {
		return list
	}
	return []price.Decimal{price.Sum(list...)}
}

// Allowances returns those of the terms, with what they have covered of the leaves so far.
func (d *Draft) Allowances() []Allowance {
	d.drawWaiting()
	for _, v := range d.versions {
		v.drawWaiting()
	}
	list := slices.Clone(d.terms.Allowances)
	for i := range list {
		list[i].Covered = d.windows[i].covered()
		for _, v := range d.versions { // those that price the meter agree
			list[i].Covered = price.Max(list[i].Covered, v.windows[i].covered())
		}
	}
	return list
}
