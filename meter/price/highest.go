package price

// Highest returns the most that one event of some units adds to the charge, wherever it falls in a
// billing period. Every unit has the highest unit price of any tier, and none is free. kind selects
// among prices by kind; if a tier has none for it, its highest applies.
//
// The result excludes what does not grow with usage: the first tier's flat price, minimums,
// commitments, and the unused rest of the period's last package or rounded unit.
func (c *Charge) Highest(units Decimal, kind string) Decimal {
	if v := c.Convert; v != nil {
		units = (&Conversion{Multiply: v.Multiply, Divide: v.Divide}).apply(units)
	}
	amount := highestOf(c.Tiers, units, kind)
	if e := c.Event; e != nil {
		if e.Fee != nil {
			amount = amount.Add(*e.Fee)
		}
		if e.Minimum != nil {
			amount = Max(amount, *e.Minimum)
		}
		if e.Maximum != nil {
			amount = Min(amount, *e.Maximum)
		}
	}
	amount = (&rating{charge: c}).scale(amount.Add(spreadFlats(c.Tiers, units)))
	if m := c.Commitment; m != nil {
		amount = Max(amount, highestOf(m.Overage, amount, "").Add(spreadFlats(m.Overage, amount)))
	}
	return amount
}

// highestOf prices units by the most expensive tier.
func highestOf(tiers []Tier, units Decimal, kind string) (highest Decimal) {
	for _, t := range tiers {
		switch {
		case t.Percent != nil:
			highest = Max(highest, units.Mul(percent(*t.Percent)))
		case t.ByKind != nil:
			_, listed := t.ByKind[kind]
			for name, p := range t.ByKind {
				if !listed || name == kind {
					highest = Max(highest, units.Mul(p))
				}
			}
		case t.Price != nil && t.Per != nil:
			highest = Max(highest, units.Mul(*t.Price).Quo(*t.Per))
		case t.Price != nil:
			highest = Max(highest, units.Mul(*t.Price))
		}
	}
	return highest
}

// spreadFlats spreads the flat price of each later tier over the units below that tier, so it has
// been counted by the time the tier is entered.
func spreadFlats(tiers []Tier, units Decimal) (sum Decimal) {
	for i := 1; i < len(tiers); i++ {
		if below := *tiers[i-1].UpTo; tiers[i].Flat != nil && below.Sign() > 0 {
			sum = sum.Add(units.Mul(*tiers[i].Flat).Quo(below))
		}
	}
	return sum
}
