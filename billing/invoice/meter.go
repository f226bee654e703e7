package invoice

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// MeterError says that a book cannot price a meter as it is defined.
type MeterError struct{ Meter, Problem string }

// Error names the meter, and says what to do.
func (e *MeterError) Error() string { return "price meter " + e.Meter + ": " + e.Problem }

// meterOf is a meter that the book prices.
type meterOf struct {
	dims   []string // that charges choose or group by, sorted
	single bool     // whether single events count
	unit   string   // that its prices are for; empty: whole numbers as leaves have them

	windowed bool // the terms have an Allowance for it

	billed []string // IDs of its charges that have a lot

	def   aggregate.Meter
	rule  *aggregate.Rule // nil: the sum of what is reported under its name
	scale uint8           // at which it is added up
}

// standard is computed once and never changed.
var standard = kind.Standard()

// Meters returns the names in a book that a tenant may have defined, ascending.
func Meters(b *price.Book) []string {
	names := make(map[string]bool)
	for i := range b.Charges {
		if name := b.Charges[i].Meter; (i == 0 || name != b.Charges[i-1].Meter) && kind.CheckMeter(name) == nil {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// Define says what the tenant has defined meters to be; all others are standard meters or sums. It comes before Bill and the first leaf.
// Definitions of what the book does not price are ignored.
func (d *Draft) Define(list []aggregate.Meter) error {
	d.stated = list
	for i, def := range list {
		rule, err := def.Rule()
		if err != nil {
			return fmt.Errorf("read definition of meter %q: %w", def.Name, err)
		}
		if i > 0 && list[i-1].Name >= def.Name {
			return fmt.Errorf("read definition of meter %q: definitions are not in the order of their names", def.Name)
		}
		if m := d.meters[def.Name]; m != nil {
			plain := rule.Aggregation == kind.Sum && rule.Kind == "" && rule.Quantity == def.Name && !rule.Reads() && def.Former == nil
			d.define(m, def, rule, plain)
			d.defined = append(d.defined, def)
			if rule.Recurring {
				d.recurring = append(d.recurring, m)
			}
		}
	}
	return nil
}

// defineStandard gives the standard meters their meaning. Their sums are billed whichever kind of event reports them.
func (d *Draft) defineStandard() {
	for i := range standard {
		if b := &standard[i]; d.meters[b.Name] != nil {
			d.define(d.meters[b.Name], aggregate.MeterOf(b), aggregate.NewRule(b, false), b.Aggregation == kind.Sum)
		}
	}
}

func (d *Draft) define(m *meterOf, def aggregate.Meter, rule aggregate.Rule, plain bool) {
	if m.rule != nil {
		d.ruled = slices.DeleteFunc(d.ruled, func(x *meterOf) bool { return x == m })
	}
	m.def, m.rule, m.scale = def, nil, def.Scale
	if !plain {
		m.rule, d.ruled = &rule, append(d.ruled, m)
	}
	if m.unit != "" && !m.counts() {
		for _, f := range def.Former {
			m.scale = max(m.scale, f.Scale)
		}
	}
}

// checkUnits refuses prices for another unit than their meter has.
func (d *Draft) checkUnits() error {
	for _, name := range slices.Sorted(maps.Keys(d.meters)) {
		switch m := d.meters[name]; {
		case m.unit == "" || m.unit == m.def.Unit:
		case m.def.Unit == "":
			return &MeterError{name, fmt.Sprintf("its prices are per %q, but the meter has no unit: set one with `creto meter define`", m.unit)}
		default:
			return &MeterError{name, fmt.Sprintf("its prices are per %q, and its unit is %q: correct the book, or the definition", m.unit, m.def.Unit)}
		}
	}
	return nil
}

// additive says whether what a meter comes to is the sum of what its events add.
func (m *meterOf) additive() bool {
	return m == nil || m.rule == nil || m.rule.Aggregation == kind.Sum && !m.rule.Recurring || m.rule.Aggregation == kind.Count
}

// signed reports whether the units of a meter's groups can be negative. Those of a weighted sum
// without options cannot, so that issued invoices keep their shares.
func (m *meterOf) signed() bool {
	return m.def.Negative || m.def.Recurring && !m.counts()
}

// counts says whether a meter counts something, whatever quantities are reported.
func (m *meterOf) counts() bool {
	return m.rule != nil && (m.rule.Aggregation == kind.Count || m.rule.Aggregation == kind.UniqueCount)
}

// reads says whether a meter's price depends on what only events say.
func (m *meterOf) reads() bool {
	return m != nil && (len(m.dims) > 0 || m.rule != nil && m.rule.Reads())
}

// priced returns a number as it is added up in the unit that prices are for.
func (m *meterOf) priced(n price.Decimal) price.Decimal {
	if m == nil || m.unit == "" {
		return n
	}
	return shift(n, m.scale)
}

// shift moves the decimal point to the left.
func shift(n price.Decimal, places uint8) price.Decimal {
	return n.Mul(price.MustParse("1e-" + strconv.Itoa(int(places))))
}

// rescale brings a sample to the scale at which its meter is added up.
func (m *meterOf) rescale(s *aggregate.Sample) error {
	if m.counts() {
		s.N = 1
		return nil
	}
	at := m.def.ScaleAt(s.Index)
	if at != m.scale && m.unit == "" {
		return &MeterError{m.def.Name, fmt.Sprintf("its scale changed after leaf %d: give its charges `unit: %s`, so that a price means the same before and after", s.Index, m.def.Unit)}
	}
	for ; at < m.scale; at++ {
		var over uint64
		if over, s.N = bits.Mul64(s.N, 10); over != 0 {
			return &MeterError{m.def.Name, fmt.Sprintf("the quantity of leaf %d does not fit scale %d", s.Index, m.scale)}
		}
	}
	return nil
}

// use is what one leaf adds to one meter.
type use struct {
	meter string
	of    *meterOf // nil: the book has no price for it
	aggregate.Sample
}

// sample returns what a leaf may add to a meter that has a rule.
func (m *meterOf) sample(leaf *verify.Leaf) (aggregate.Sample, bool) {
	if !m.rule.Takes(leaf.Kind) {
		return aggregate.Sample{}, false
	}
	return m.rule.Sample(leaf)
}

// concerns says whether a leaf may be usage, and whether its price depends on its event.
func (d *Draft) concerns(leaf *verify.Leaf) (usage, reads bool) {
	if !leaf.Outcome.Code.Accepted() {
		return false, false
	}
	if leaf.Kind == kind.ImportUsage {
		return len(d.recurring) > 0, len(d.recurring) > 0
	}
	reads = len(d.groupBy) > 0 || d.ReportsMoneyWithUsage(leaf)
	for _, q := range leaf.Quantities {
		usage, reads = true, reads || d.meters[q.Meter].reads()
	}
	for _, m := range d.ruled {
		if _, ok := m.sample(leaf); ok {
			usage, reads = true, reads || m.reads()
		}
	}
	return usage, usage && reads
}

// uses returns what a leaf adds to the book's meters, and its quantities that none of them accounts for. The list holds until the next call.
func (d *Draft) uses(leaf *verify.Leaf, e said) (_ []use, err error) {
	d.scratch, err = d.appendUses(d.scratch[:0], leaf, e)
	return d.keepOrder(d.scratch), err
}

func (d *Draft) appendUses(out []use, leaf *verify.Leaf, e said) ([]use, error) {
	out, accounted, err := ruledUses(out, d.ruled, leaf, e)
	if err != nil {
		return nil, err
	}
	for _, q := range leaf.Quantities {
		switch m := d.meters[q.Meter]; {
		case m != nil && m.rule == nil:
			out = append(out, use{q.Meter, m, aggregate.Sample{N: q.N}})
		case !slices.Contains(accounted, q.Meter):
			out = append(out, use{q.Meter, nil, aggregate.Sample{N: q.N}})
		}
	}
	return out, nil
}

// ruledUses appends what a leaf adds to meters that have a rule, and lists the quantities that they
// account for.
func ruledUses(out []use, meters []*meterOf, leaf *verify.Leaf, e said) (_ []use, accounted []string, _ error) {
	var dims map[string]string
	for _, m := range meters {
		s, ok := m.sample(leaf)
		if !ok {
			continue
		}
		if dims == nil && m.rule.Reads() {
			dims = make(map[string]string, len(e.dims))
			for _, x := range e.dims {
				dims[x.Name] = x.Value
			}
		}
		// A meter that was defined after the event may need what the event did not log. Issued invoices
		// have ignored that in the events of release 0.8.
		if m.rule.Lacks(dims) != "" && !kind.OmittedByRelease08(dims) {
			out, accounted = append(out, use{m.def.Name, nil, aggregate.Sample{N: max(s.N, 1)}}), append(accounted, m.def.Name)
			continue
		}
		if m.rule.HasImported(leaf) {
			accounted = append(accounted, m.def.Name, m.rule.Quantity)
			continue
		}
		// What its own definition holds back is free by intent. A quantity of another name may still want a price.
		if accounted = append(accounted, m.def.Name); !m.rule.Read(&s, dims) {
			continue
		}
		m.rule.SetEventTime(&s, e.time)
		if err := m.rescale(&s); err != nil {
			return nil, nil, err
		}
		out, accounted = append(out, use{m.def.Name, m, s}), append(accounted, m.rule.Quantity)
	}
	return out, accounted, nil
}

// newAggregate returns an aggregate without bounds: the draft has its own for values, and learns its period at the end.
func (m *meterOf) newAggregate() *aggregate.Aggregate {
	return aggregate.New(m.rule.Aggregation, 0, math.MaxInt64).Unbounded()
}

// aggregate adds to a group of a meter that is no sum.
func (d *Draft) aggregate(g *group, u use) error {
	if g.all == nil {
		g.all = u.of.newAggregate()
	}
	had := g.all.Keys()
	g.all.Add(u.Sample)
	if d.single += g.all.Keys() - had; d.single > maxSingle {
		return ErrTooMany
	}
	return nil
}

// value is what an aggregate comes to, in priced units. A quotient is rounded as shares are.
func (m *meterOf) value(a *aggregate.Aggregate, p Period) (price.Decimal, error) {
	v := a.ValueOver(p.From.UnixNano(), p.To.UnixNano())
	n, err := price.Parse(new(big.Rat).SetFrac(v.Num, v.Den).FloatString(sharePlaces))
	return m.priced(n), err
}

// units returns the units of each group. A peak or a count of different values is that of all groups that are priced together; it is divided among
// them in proportion to what each comes to alone, so that from here on units add up as those of a sum do.
func (d *Draft) units(order []groupKey, p Period) (map[groupKey]price.Decimal, error) {
	type part struct {
		charge      *price.Charge
		meter, name string
	}
	out, together := make(map[groupKey]price.Decimal, len(order)), make(map[part][]groupKey)
	for _, k := range order {
		g := d.groups[k]
		if g.all == nil {
			n, err := price.Parse(g.units.String())
			if err != nil {
				return nil, fmt.Errorf("add up %s: %w", k.meter, err)
			}
			out[k] = g.meter.priced(n)
			continue
		}
		at := part{d.find(k, g), k.meter, k.dims}
		if at.charge != nil {
			at.name = at.charge.Group(g.of)
		}
		together[at] = append(together[at], k)
	}
	for at, keys := range together {
		m := d.meters[at.meter]
		all, alone := m.newAggregate(), make(map[groupKey]*share, len(keys))
		var total price.Decimal
		for _, k := range keys {
			own := d.groups[k].all
			if m.def.Recurring {
				own = m.newAggregate()
				d.groups[k].mergeInto(own, p)
			}
			all.Merge(own)
			n, err := m.value(own, p)
			if err != nil {
				return nil, fmt.Errorf("add up %s: %w", k.meter, err)
			}
			if !m.signed() {
				n = price.Max(n, price.Decimal{})
			}
			alone[k] = &share{units: n}
			total = total.Add(alone[k].units)
		}
		whole, err := m.value(all, p)
		if err != nil {
			return nil, fmt.Errorf("add up %s: %w", at.meter, err)
		}
		if m.signed() { // groups add up, except for rounding
			for _, k := range keys {
				out[k] = alone[k].units
			}
			out[keys[0]] = out[keys[0]].Add(whole.Sub(total))
			continue
		}
		for i, n := range split(whole, total, keys, alone) {
			out[keys[i]] = n
		}
	}
	return out, nil
}
