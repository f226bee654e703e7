package price

import "slices"

// Single reports whether the charge has to see single events, or their number.
func (c *Charge) Single() bool { return c.Event != nil || c.Free != nil && c.Free.Events != nil }

// ByKind reports whether a price of the charge depends on the kind of an event.
func (c *Charge) ByKind() bool {
	return slices.ContainsFunc(c.Tiers, func(t Tier) bool { return t.ByKind != nil })
}

// Ordered reports whether the charge has to see events one by one, in the order in which they happened.
func (c *Charge) Ordered() bool { return c.Single() || c.ByKind() }

// single prices events one by one: free ones first, then each by the tiers, with its fee, least and most.
func (r *rating) single(events []Event, idle bool) (total Decimal, err error) {
	c := r.charge
	var rule EventPrice
	if c.Event != nil {
		rule = *c.Event
	}
	noFee := rule.Fee == nil || idle && r.book.follows(FeeNeedsUnits)
	free := allowance{Free: c.Free, endPays: r.book.follows(FreeEndPaysFee)}
	var position Decimal
	for _, e := range events {
		n := max(e.Count, 1)
		if n > 1 && (free.open() || rule.Minimum != nil || rule.Maximum != nil) {
			return Decimal{}, r.problem("uses per-event pricing and cannot price aggregated usage")
		}
		pays, all := free.take(e.Units)
		if all {
			continue
		}
		s := span{from: position, to: position.Add(pays), charged: pays, kind: e.Kind}
		if e.Charged != nil && !e.Units.IsZero() {
			s.charged = pays.Mul(*e.Charged).Quo(e.Units)
		}
		position = s.to
		amount, err := r.graduated(c.Tiers, []span{s})
		if err != nil {
			return Decimal{}, err
		}
		if e.Units.Sign() < 0 { // a correction: it takes back units, and no event happened
			total = total.Add(amount)
			continue
		}
		if !noFee {
			fee := rule.Fee.Mul(Int(int64(n)))
			r.note(Line{Part: r.part, Step: StepFee, Units: Int(int64(n)), Amount: fee})
			amount = amount.Add(fee)
		}
		bounded := amount
		if rule.Minimum != nil {
			bounded = Max(bounded, *rule.Minimum)
		}
		if rule.Maximum != nil {
			bounded = Min(bounded, *rule.Maximum)
		}
		if !bounded.Equal(amount) {
			r.note(Line{Part: r.part, Step: StepEvent, Amount: bounded.Sub(amount)})
		}
		total = total.Add(bounded)
	}
	flat, err := r.entered(c.Tiers, position)
	if err != nil {
		return Decimal{}, err
	}
	return r.to(StepFloor, total, Max(Decimal{}, total)).Add(flat), nil
}

// An allowance is what is left of a charge's free units and events.
type allowance struct {
	*Free
	endPays bool // see FreeEndPaysFee
	events  int
	units   Decimal
	over    bool
}

func (a *allowance) open() bool {
	return a.Free != nil && !a.over && (a.Units != nil || a.Events != nil) && (a.Events == nil || a.events < *a.Events)
}

// take returns how many of an event's units are paid for, or that all of the event is free.
func (a *allowance) take(units Decimal) (pays Decimal, all bool) {
	if !a.open() {
		return units, false
	}
	a.events++
	if a.Units == nil {
		return Decimal{}, true
	}
	left := a.Units.Sub(a.units)
	if units.Less(left) || units.Equal(left) && !a.endPays {
		a.units = a.units.Add(units)
		return Decimal{}, true
	}
	a.over = true
	return units.Sub(left), false
}
