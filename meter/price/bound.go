package price

// This file lets a caller add up what several versions of a charge cost in one period, and apply the
// commitment, minimum and maximum once.

// Unbounded returns the charge without the steps that Bound applies.
func (c Charge) Unbounded() *Charge {
	if c.Minimum, c.Maximum = nil, nil; !c.commitsEach() {
		c.Commitment = nil
	}
	return &c
}

// Bound returns what a charge's commitment, minimum and maximum add to the cost of a period's usage.
func (b *Book) Bound(c *Charge, cost Decimal, when Moment) (Bill, error) {
	r := &rating{book: b, charge: c, when: when}
	total, err := r.bound(cost)
	return Bill{Exact: total.Sub(cost), Amount: b.Round(total.Sub(cost)), Lines: r.lines}, err
}

func (c *Charge) commitsEach() bool { return c.Commitment != nil && c.Commitment.Each }

// bound applies the steps that concern the sum of all parts.
func (r *rating) bound(total Decimal) (_ Decimal, err error) {
	c := r.charge
	if !c.commitsEach() {
		if total, err = r.commit(total); err != nil {
			return total, err
		}
	}
	if c.Minimum != nil && r.when == Ended {
		total = r.to(StepMinimum, total, Max(total, *c.Minimum))
	}
	if c.Maximum != nil {
		total = r.to(StepMaximum, total, Min(total, *c.Maximum))
	}
	return total, nil
}

// IsFixedFee reports whether the charge costs the same whatever is used.
func (c *Charge) IsFixedFee() bool { return c.fixed() && c.Event == nil }

// HasMonthlyAmount reports whether the charge has an amount that is due for time and not for usage.
func (c *Charge) HasMonthlyAmount() bool {
	return c.IsFixedFee() || c.Minimum != nil || c.Commitment != nil && c.Commitment.TrueUp
}

// WithFloor returns the charge with a minimum in place of its own and of the true-up that Bound applies.
func (c Charge) WithFloor(floor Decimal) *Charge {
	if c.Minimum = &floor; c.Commitment != nil && !c.commitsEach() {
		commitment := *c.Commitment
		commitment.TrueUp, c.Commitment = false, &commitment
	}
	return &c
}
