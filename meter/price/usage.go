package price

import "slices"

// A Part is usage that is priced on its own: of a period, of one group in it, or of one window.
type Part struct {
	Name   string // of the group or window, for the explanation
	Events []Event
}

// An Event is what was used at once, or the sum of several events where a charge asks for no single ones.
type Event struct {
	Units Decimal
	// Count is how many events this one sums up; 0 means one.
	Count int
	// Charged is how much of Units is charged, if the event counts for a part of the period only: a seat taken on its tenth day.
	// Units alone decide which tiers they fill.
	Charged *Decimal
	Kind    string // chooses a price in Tier.ByKind
	Order   uint64 // for callers that have to sort events: they are priced in the order of their list
}

// Total returns a part in which units were used, whatever the events were.
func Total(units Decimal) []Part { return []Part{{Events: []Event{{Units: units}}}} }

// sum returns the units of all events.
func sum(events []Event) (total Decimal) {
	for _, e := range events {
		total = total.Add(e.Units)
	}
	return total
}

// raised returns, for a charge that is billed as usage happens, what each event adds to the highest total so far. What was paid
// in advance is not paid back when usage falls, and not paid again when it comes back.
func raised(events []Event) []Event {
	var total, highest Decimal
	out := make([]Event, 0, len(events))
	for _, e := range events {
		total = total.Add(e.Units)
		added := Max(Decimal{}, total.Sub(highest))
		highest = highest.Add(added)
		if e.Units.Sign() < 0 {
			continue
		}
		if e.Charged != nil && !e.Units.IsZero() {
			charged := e.Charged.Mul(added).Quo(e.Units)
			e.Charged = &charged
		}
		e.Units = added
		out = append(out, e)
	}
	return out
}

// convert turns events into priced units. A rounding is of their sum, so how usage was cut into events changes nothing; events that
// are not alike have no sum to round.
func (r *rating) convert(events []Event) ([]Event, error) {
	v := r.charge.Convert
	if v == nil {
		return events, nil
	}
	if v.Round != "" && !r.book.follows(LinesConvertAlone) {
		if slices.ContainsFunc(events, func(e Event) bool { return e.Charged != nil || e.Kind != "" }) {
			return nil, r.problem("rounds converted units and cannot price usage split by kind or covering part of the period")
		}
		events = []Event{{Units: sum(events), Count: count(events)}}
	}
	events = slices.Clone(events)
	var total, converted Decimal
	for i := range events {
		e := &events[i]
		whole := e.Charged != nil && e.Charged.Equal(e.Units)
		if v.Round == "" {
			// An event has what it adds to the converted total: three times two thirds, each cut off somewhere, are a little more than
			// two, which would begin another tier or package.
			total = total.Add(e.Units)
			next := v.apply(total)
			e.Units, converted = next.Sub(converted), next
		} else {
			e.Units = v.apply(e.Units)
		}
		if e.Charged != nil {
			charged := e.Units
			if !whole {
				charged = v.apply(*e.Charged)
			}
			e.Charged = &charged
		}
	}
	return events, nil
}

func (v *Conversion) apply(units Decimal) Decimal {
	if v.Multiply != nil {
		units = units.Mul(*v.Multiply)
	}
	divide := Int(1)
	if v.Divide != nil {
		divide = *v.Divide
	}
	if v.Round == "" {
		return units.Quo(divide)
	}
	return units.QuoRound(divide, 0, v.Round)
}

func count(events []Event) (n int) {
	for _, e := range events {
		n += max(e.Count, 1)
	}
	return n
}
