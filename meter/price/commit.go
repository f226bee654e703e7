package price

// commit applies the charge's commitment to what usage costs.
func (r *rating) commit(cost Decimal) (Decimal, error) {
	m := r.charge.Commitment
	if m == nil {
		return cost, nil
	}
	agreed := Decimal{}
	if m.Amount != nil {
		agreed = *m.Amount
	} else {
		// What the committed units cost by the same tiers, without leaving a trace in the explanation.
		aside := &rating{book: r.book, charge: r.charge, when: Ended}
		c, err := aside.use([]Event{{Units: *m.Units}})
		if err != nil {
			return Decimal{}, err
		}
		agreed = aside.scale(c)
	}
	if cost.Less(agreed) {
		if m.TrueUp && r.when == Ended {
			return r.to(StepTrueUp, cost, agreed), nil
		}
		return cost, nil
	}
	over, err := Overage(m.Overage, cost.Sub(agreed))
	if err != nil {
		return Decimal{}, err
	}
	return r.to(StepOverage, cost, agreed.Add(over)), nil
}

// Shortfall returns what is missing from a floor that was agreed on, 0 if nothing is: a plan's minimum commitment, or the least
// that a charge brings in.
func Shortfall(floor Decimal, spent ...Decimal) Decimal {
	return Max(Decimal{}, floor.Sub(Sum(spent...)))
}

// Prorate returns the share of an amount for days of a period. The caller rounds, once.
func Prorate(amount Decimal, days, period int) Decimal {
	if period <= 0 || days <= 0 {
		return Decimal{}
	}
	return amount.Mul(Int(int64(days))).Quo(Int(int64(period)))
}

// Change returns what is billed or, below zero, credited when a price changes with days of the period left. Both sides are
// amounts that stand on an invoice, so both are rounded.
func (b *Book) Change(from, to Decimal, days, period int) Decimal {
	return b.Round(Prorate(to, days, period)).Sub(b.Round(Prorate(from, days, period)))
}
