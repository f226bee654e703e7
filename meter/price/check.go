package price

import (
	"fmt"
	"slices"
	"time"
	"unicode"
)

// Bounds of a book.
const (
	maxCharges = 20_000
	maxTiers   = 100
	maxNames   = 100 // values of one list or map
	maxName    = 200 // bytes of a name
	maxPlaces  = 12
)

// Check reports the first thing that is wrong in the book, as a *BookError.
func (b *Book) Check() error {
	var c checker
	c.name("id", b.ID)
	c.that(currency(b.Currency), "currency", "not three capital letters")
	c.that(b.Effective.Location() == time.UTC && b.Effective.Nanosecond() == 0 && b.Effective.Year() > 0 && b.Effective.Year() < 10_000,
		"effective", "not whole seconds in UTC")
	c.that(b.Approval == "" || b.Approval == OnePerson, "approval", "not one-person")
	c.that(b.Kind == "" || b.Kind == Costs || b.Kind == Sales, "kind", "not costs or sales")
	c.that(b.Places == nil || *b.Places >= 0 && *b.Places <= maxPlaces, "places", "not between 0 and 12")
	c.that(b.Rounding == "" || b.Rounding.known(), "rounding", "unknown")
	for i, r := range b.Compatibility {
		c.that(slices.Contains(rules, r) && !slices.Contains(b.Compatibility[:i], r), at("compatibility", i), "unknown or twice")
	}
	derived := 0
	if t := b.ModelTable; t != nil {
		if t.index == nil {
			return &BookError{Where: "model_table", Problem: "not attached with SetModels"}
		}
		derived = t.index.charges
	}
	c.that(len(b.Charges)-derived <= maxCharges, "charges", "more than 20,000")
	seen, units := map[string]bool{}, map[string]string{}
	for i := range b.Charges {
		if c.err != nil {
			return c.err
		}
		charge, where := &b.Charges[i], at("charges", i)
		if charge.FromTable {
			c.that(!seen[charge.ID], "charges", "the id "+charge.ID+" is taken by a price of the model table")
			c.that(units[charge.Meter] == "", "charges", "meter "+charge.Meter+" is in the model table, so its charges cannot name a unit")
			seen[charge.ID] = true
			continue
		}
		c.that(!seen[charge.ID], where+".id", "used twice")
		seen[charge.ID] = true
		unit, priced := units[charge.Meter]
		c.that(!priced || unit == charge.Unit, where+".unit", "must match the unit of the meter's other charges")
		units[charge.Meter] = charge.Unit
		c.charge(where, charge)
	}
	return c.err
}

// A checker keeps the first problem.
type checker struct{ err error }

func (c *checker) that(ok bool, where, problem string) {
	if !ok && c.err == nil {
		c.err = &BookError{Where: where, Problem: problem}
	}
}

func (c *checker) name(where, s string) {
	c.that(s != "" && len(s) <= maxName && printable(s), where, "not 1 to 200 bytes of printable text")
}

func (c *checker) names(where string, list []string) {
	c.that(len(list) <= maxNames, where, "more than 100")
	for i, s := range list {
		c.name(at(where, i), s)
	}
}

func (c *checker) notNegative(where string, d *Decimal) {
	c.that(d == nil || d.Sign() >= 0, where, "negative")
}

func (c *checker) positive(where string, d *Decimal) {
	c.that(d == nil || d.Sign() > 0, where, "not above zero")
}

func (c *checker) charge(where string, ch *Charge) {
	c.name(where+".id", ch.ID)
	c.name(where+".meter", ch.Meter)
	if ch.Unit != "" {
		c.name(where+".unit", ch.Unit)
	}
	c.where(where+".where", ch.Where)
	c.names(where+".group_by", ch.GroupBy)
	if ch.Convert != nil {
		c.positive(where+".convert.multiply", ch.Convert.Multiply)
		c.positive(where+".convert.divide", ch.Convert.Divide)
		c.that(ch.Convert.Round == "" || ch.Convert.Round.known(), where+".convert.round", "unknown")
	}
	if ch.Free != nil {
		c.notNegative(where+".free.units", ch.Free.Units)
		c.that(ch.Free.Events == nil || *ch.Free.Events >= 0, where+".free.events", "negative")
	}
	c.that(ch.Mode == "" || ch.Mode == Graduated || ch.Mode == Volume, where+".mode", "unknown")
	c.tiers(where+".tiers", ch.Tiers)
	if ch.Event != nil {
		c.notNegative(where+".event.fee", ch.Event.Fee)
		c.bounds(where+".event", ch.Event.Minimum, ch.Event.Maximum)
	}
	if ch.Single() {
		c.that(ch.Mode != Volume, where+".mode", "volume cannot be combined with per-event pricing")
		for i, t := range ch.Tiers {
			c.that(t.Packages == "", at(where+".tiers", i), "packages cannot be combined with per-event pricing")
		}
	}
	c.notNegative(where+".factor", ch.Factor)
	c.notNegative(where+".discount", ch.Discount)
	c.that(ch.Discount == nil || !Int(100).Less(*ch.Discount), where+".discount", "above 100 percent")
	if m := ch.Commitment; m != nil {
		c.notNegative(where+".commitment.amount", m.Amount)
		c.notNegative(where+".commitment.units", m.Units)
		c.that((m.Amount == nil) != (m.Units == nil), where+".commitment", "must have exactly one of amount and units")
		if m.Overage != nil {
			c.tiers(where+".commitment.overage", m.Overage)
		}
	}
	c.bounds(where, ch.Minimum, ch.Maximum)
}

func (c *checker) where(where string, dims map[string][]string) {
	c.that(len(dims) <= maxNames, where, "more than 100 dimensions")
	for name, values := range dims {
		c.name(where, name)
		c.names(where+"."+name, values)
		c.that(len(values) > 0, where+"."+name, "no values")
	}
}

func (c *checker) bounds(where string, minimum, maximum *Decimal) {
	c.notNegative(where+".minimum", minimum)
	c.notNegative(where+".maximum", maximum)
	c.that(minimum == nil || maximum == nil || !maximum.Less(*minimum), where+".maximum", "below the minimum")
}

func (c *checker) tiers(where string, tiers []Tier) {
	c.that(len(tiers) > 0 && len(tiers) <= maxTiers, where, "not 1 to 100 tiers")
	var below Decimal
	for i, t := range tiers {
		at := at(where, i)
		c.that(t.UpTo != nil || i == len(tiers)-1, at+".up_to", "missing: only the last tier may omit it")
		if t.UpTo != nil {
			c.that(below.Less(*t.UpTo), at+".up_to", "must be greater than in the previous tier")
			below = *t.UpTo
		}
		c.notNegative(at+".price", t.Price)
		c.notNegative(at+".percent", t.Percent)
		c.notNegative(at+".flat", t.Flat)
		c.positive(at+".per", t.Per)
		c.that(t.Packages == "" || t.Packages == Up || t.Packages == Down, at+".packages", "must be up or down")
		c.that(t.Packages == "" || t.Price != nil && t.Per != nil, at+".packages", "requires price and per")
		c.that(t.Price != nil || t.Per == nil, at+".per", "without price")
		c.that(len(t.ByKind) <= maxNames, at+".by_kind", "more than 100")
		ways := 0
		for _, given := range []bool{t.Price != nil, t.Percent != nil, t.ByKind != nil} {
			if given {
				ways++
			}
		}
		c.that(ways <= 1, at, "more than one of price, percent and by_kind")
		c.that(ways == 1 || t.Flat != nil, at, "no price")
		for kind, p := range t.ByKind {
			c.name(at+".by_kind", kind)
			c.notNegative(at+".by_kind", &p)
		}
	}
}

func at(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }

func currency(s string) bool {
	if len(s) != 3 {
		return false
	}
	for _, r := range []byte(s) {
		if r < 'A' || r > 'Z' {
			return false
		}
	}
	return true
}

// printable also keeps canonical JSON simple: no character of such text is ever escaped in two ways.
func printable(s string) bool {
	for _, r := range s {
		if r == unicode.ReplacementChar || !unicode.IsGraphic(r) || r == '\u2028' || r == '\u2029' {
			return false
		}
	}
	return true
}
