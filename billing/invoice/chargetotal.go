package invoice

import "github.com/creto-systems/creto/meter/price"

// chargeTotal adds up the versions of a charge, to apply the steps that concern the whole period.
type chargeTotal struct {
	cost     price.Decimal
	last     *lot
	schedule *schedule // of the last version

	// floors and maximums are sums of each version's amount times its duration.
	floors, maximums price.Decimal
	capped           int64 // the duration of the versions that have a maximum
}

// add counts the lot of a version that applies for a duration.
func (t *chargeTotal) add(l *lot, s *schedule, duration int64) error {
	floor, err := l.content.Bound(l.charge, price.Decimal{}, price.Ended)
	t.cost, t.last, t.schedule = t.cost.Add(l.bill.Exact), l, s
	t.floors = t.floors.Add(floor.Exact.Mul(price.Int(duration)))
	if maximum := l.charge.Maximum; maximum != nil {
		t.maximums, t.capped = t.maximums.Add(maximum.Mul(price.Int(duration))), t.capped+duration
	}
	return err
}

// bound completes the last lot. Each version's minimum, true-up and maximum count for its share of the
// book's time. Fixed fees, minimums and true-ups are due only for the days of a plan.
func (t *chargeTotal) bound(bookTime int64) error {
	l, c := t.last, *t.last.charge
	if c.IsFixedFee() && l.moment == price.Ended {
		uncharged := t.schedule.unchargedPart(t.cost)
		l.less(StepUnchargedDays, "", uncharged)
		t.cost = t.cost.Sub(uncharged)
	}
	stated, err := l.content.Bound(&c, price.Decimal{}, price.Ended)
	if err != nil {
		return err
	}
	floor := t.floors.QuoRound(price.Int(bookTime), sharePlaces, price.HalfUp)
	if floor = floor.Sub(t.schedule.unchargedPart(floor)); !floor.Equal(stated.Exact) {
		c = *c.WithFloor(floor)
	}
	if c.Maximum != nil {
		c.Maximum = new(t.maximums.QuoRound(price.Int(t.capped), sharePlaces, price.HalfUp))
	}
	bill, err := l.content.Bound(&c, t.cost, l.moment)
	l.add(bill)
	return err
}
