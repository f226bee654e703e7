package invoice

import (
	"math/big"
	"slices"
	"sync"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// leaseKinds are the kinds of events that report usage under a lease.
var leaseKinds = []string{kind.Usage, kind.Settle, kind.Close, kind.WriteOff}

// Estimator prices single events for budgets. It reads events as a Draft does, and prices them with
// [price.Charge.Highest]. It is safe for concurrent use.
type Estimator struct {
	draft   *Draft                          // only read
	highest map[string]func() price.Decimal // of one unit, by the book's meter
}

// NewEstimator returns an Estimator for a book and the tenant's current definitions of its meters.
// A meter whose prices are for another unit than it has is left without a price.
func NewEstimator(b *price.Book, meters []aggregate.Meter) (*Estimator, error) {
	d := NewDraft(b)
	if err := d.Define(meters); err != nil {
		return nil, err
	}
	e := &Estimator{draft: d, highest: make(map[string]func() price.Decimal)}
	for name, m := range d.meters {
		if m.unit != "" && m.unit != m.def.Unit {
			delete(d.meters, name)
			d.ruled = slices.DeleteFunc(d.ruled, func(x *meterOf) bool { return x == m })
			continue
		}
		e.highest[name] = sync.OnceValue(func() (highest price.Decimal) {
			one := m.pricedUnits(1)
			for i := range b.Charges {
				if c := &b.Charges[i]; c.Meter == name {
					highest = price.Max(highest, c.Highest(one, ""))
				}
			}
			return highest
		})
	}
	return e, nil
}

// Names returns the book's meters, and the quantities that they read.
func (e *Estimator) Names() (names []string) {
	for name, m := range e.draft.meters {
		if names = append(names, name); m.rule != nil && m.rule.Quantity != "" {
			names = append(names, m.rule.Quantity)
		}
	}
	return names
}

// pricedUnits converts what one event adds to the meter into the unit of its prices.
func (m *meterOf) pricedUnits(n uint64) price.Decimal {
	return m.priced(price.BigInt(new(big.Int).SetUint64(n)))
}

// Event returns the highest cost of an event by the book's meters, and the meters without a price.
// Quantities ascend by meter. Maxima, levels and unique counts are priced as if every event added
// to them. Negative amounts and removals cost nothing and return nothing.
func (e *Estimator) Event(name string, quantities []verify.Quantity, dims []kind.Dim) (costs map[string]price.Decimal, unpriced []string, err error) {
	uses, err := e.draft.appendUses(nil, &verify.Leaf{Kind: name, Quantities: quantities}, said{dims: dims})
	if err != nil {
		return nil, nil, err
	}
	costs = make(map[string]price.Decimal, len(uses))
	for _, u := range uses {
		var c *price.Charge
		var of map[string]string
		if u.of != nil {
			if of, _ = u.of.pricedDims(dims); of[dimNotRecorded] == "" {
				c, _ = e.draft.book.Find(u.meter, of) // its only error is that there is none
			}
		}
		switch {
		case c == nil && u.N > 0:
			unpriced = append(unpriced, u.meter)
		case c != nil && !u.Negative && !(u.Remove && u.of.removes()):
			costs[u.meter] = c.Highest(u.of.pricedUnits(u.N), of[DimKind])
		}
	}
	return costs, unpriced, nil
}

// removes reports whether events can take back what earlier ones added to the meter.
func (m *meterOf) removes() bool {
	return m.rule != nil && (m.rule.Aggregation == kind.UniqueCount || m.rule.Aggregation == kind.WeightedSum)
}

// Unit returns the highest cost of one unit of a quantity under a lease, by the book's meters. The
// dimensions and the number of the settlements are unknown, so it takes the most expensive charge
// and counts every unit as an event.
func (e *Estimator) Unit(quantity string) map[string]price.Decimal {
	costs := make(map[string]price.Decimal)
	if m := e.draft.meters[quantity]; m != nil && m.rule == nil {
		costs[quantity] = e.highest[quantity]()
	}
	for _, m := range e.draft.ruled {
		if (m.rule.Quantity == quantity || m.rule.Quantity == "") && slices.ContainsFunc(leaseKinds, m.rule.Takes) {
			costs[m.def.Name] = e.highest[m.def.Name]()
		}
	}
	return costs
}
