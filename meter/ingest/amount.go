package ingest

import (
	"fmt"
	"math/big"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
)

// decimalNumber covers every finite float64 and bounds the work of parsing.
var decimalNumber = regexp.MustCompile(`^[+-]?(\d{1,100}(\.\d{0,100})?|\.\d{1,100})([eE][+-]?\d{1,3})?$`)

func parseDecimal(text string) (*big.Rat, bool) {
	if !decimalNumber.MatchString(text) {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// addAmount converts a property's value to the meter's scale and records it as a quantity.
func (r *reading) addAmount(m *kind.MeterBody, quantity, property string, value any) error {
	text, ok := numberText(value)
	if !ok {
		return fmt.Errorf("property %q must be a number for meter %s", property, m.Name)
	}
	refuse := func(cause string) error {
		return fmt.Errorf("property %q is %.64q: meter %s %s", property, text, m.Name, cause)
	}
	amount, ok := parseDecimal(text)
	if !ok {
		return refuse("needs a decimal number, such as 12 or 0.5")
	}
	n, ok := m.Rounding.Scaled(amount, m.Scale)
	switch {
	case amount.Sign() < 0 && (!ok || n.Sign() < 0) && !m.AllowsNegative():
		if m.Aggregation != kind.Sum {
			return refuse("does not accept negative amounts; only sum and weighted_sum meters can")
		}
		return refuse("does not accept negative amounts; define it with --negative")
	case !ok && m.Scale == 0:
		return refuse("needs a whole number; define it with --scale or --rounding")
	case !ok:
		return refuse(fmt.Sprintf("accepts at most %d decimal places; define it with --rounding or a larger --scale", m.Scale))
	case n.BitLen() > 63:
		return refuse("cannot store an amount this large")
	}
	r.amounts[property] = true
	if n.Sign() >= 0 {
		return r.add(quantity, n.Uint64())
	}
	negative := kind.NegativeDim(quantity, n.Neg(n).Uint64())
	r.dims[negative.Name] = negative.Value
	return r.add(quantity, 0)
}
