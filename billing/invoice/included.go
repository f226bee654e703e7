package invoice

import (
	"maps"
	"math/big"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
)

// Unlimited is the value of Included.Units if all units of a meter are included.
const Unlimited = "unlimited"

// Allowances adds up the included units of a customer's subscriptions. The zero value is empty.
type Allowances struct {
	units map[string]*big.Int // nil value: unlimited
}

// Add adds an allowance as BillingService.ListFees reports it, where kind.UnlimitedAmount means
// that there is no limit.
func (a *Allowances) Add(meter string, n uint64) {
	if a.units == nil {
		a.units = make(map[string]*big.Int)
	}
	switch sum, known := a.units[meter]; {
	case n == kind.UnlimitedAmount:
		a.units[meter] = nil
	case !known:
		a.units[meter] = new(big.Int).SetUint64(n)
	case sum != nil:
		sum.Add(sum, new(big.Int).SetUint64(n))
	}
}

// List returns the sums by meter, in the form that Terms holds.
func (a *Allowances) List() (list []Included) {
	for _, meter := range slices.Sorted(maps.Keys(a.units)) {
		units := Unlimited
		if n := a.units[meter]; n != nil {
			units = n.String()
		}
		list = append(list, Included{Meter: meter, Units: units})
	}
	return list
}
