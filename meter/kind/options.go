package kind

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi/canon"
)

// Rounding says what happens to an amount with more decimal places than its meter's scale. It
// applies to each event when the event is received. The numbers are stored in signed bodies.
type Rounding uint8

// The rounding modes.
const (
	RoundNone    Rounding = 0 // the amount is refused
	RoundNearest Rounding = 1 // halves are rounded away from zero
	RoundCeil    Rounding = 2 // toward positive infinity
	RoundFloor   Rounding = 3 // toward negative infinity
)

var roundingNames = [...]string{RoundNone: "", RoundNearest: "nearest", RoundCeil: "ceil", RoundFloor: "floor"}

// String returns the name used in APIs, which is empty for RoundNone.
func (r Rounding) String() string {
	if int(r) < len(roundingNames) {
		return roundingNames[r]
	}
	return "unknown"
}

// Roundings returns the modes that round.
func Roundings() []Rounding { return []Rounding{RoundNearest, RoundCeil, RoundFloor} }

// ParseRounding is the inverse of String.
func ParseRounding(s string) (Rounding, bool) {
	i := slices.Index(roundingNames[:], s)
	return Rounding(i), i >= 0
}

// Scaled returns amount × 10^scale as an integer. It reports false if that needs rounding and the
// mode is RoundNone.
func (r Rounding) Scaled(amount *big.Rat, scale uint8) (*big.Int, bool) {
	n := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	n, rest := n.QuoRem(n.Mul(n, amount.Num()), amount.Denom(), new(big.Int))
	sign := rest.Sign()
	if sign == 0 {
		return n, true
	}
	half := rest.Abs(rest).Lsh(rest, 1).Cmp(amount.Denom()) >= 0
	if r == RoundNearest && half || r == RoundCeil && sign > 0 || r == RoundFloor && sign < 0 {
		n.Add(n, big.NewInt(int64(sign)))
	}
	return n, r != RoundNone
}

// negativePrefix starts the name of a dimension that holds a negative amount.
const negativePrefix = "creto.negative."

// NegativeDim returns the dimension that records the amount −n of a quantity, where n is at the
// meter's scale. The event must also report that quantity, with the value 0.
//
// Quantities in leaves are unsigned. With this encoding, quotas, hourly sums and verifier totals
// see an event that used nothing. Only meters for which [MeterBody.AllowsNegative] holds read the
// dimension, so reject a negative amount for any other meter.
func NegativeDim(quantity string, n uint64) Dim {
	return Dim{Name: negativePrefix + quantity, Value: strconv.FormatUint(n, 10)}
}

// IsNegativeDim reports whether name is that of a quantity's NegativeDim.
func IsNegativeDim(name, quantity string) bool {
	rest, ok := strings.CutPrefix(name, negativePrefix)
	return ok && rest == quantity
}

// NegativeAmount returns n if dims contain NegativeDim(quantity, n).
func NegativeAmount(dims map[string]string, quantity string) (n uint64, ok bool) {
	text, ok := dims[negativePrefix+quantity]
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 63)
	return n, err == nil
}

// AllowsNegative reports whether the meter subtracts negative amounts. A weighted sum always does.
func (b *MeterBody) AllowsNegative() bool { return b.Negative || b.Aggregation == WeightedSum }

// readsProperties reports whether Property, Filters and GroupBy can name properties of another
// system's events.
func (b *MeterBody) readsProperties() bool {
	return b.Kind != "" && b.Kind != Usage && b.Kind != ExternalUsage
}

func (b *MeterBody) checkOptions() error {
	of := func(allowed ...Aggregation) bool { return slices.Contains(allowed, b.Aggregation) }
	switch {
	case b.Recurring && !of(Sum, WeightedSum, UniqueCount):
		return invalid("recurring", "requires the aggregation sum, weighted_sum or unique_count")
	case b.Negative && !of(Sum, WeightedSum):
		return invalid("negative", "requires the aggregation sum or weighted_sum")
	case b.EventTime && !of(Latest):
		return invalid("event time", "requires the aggregation latest")
	case b.Rounding > RoundFloor:
		return invalid("rounding", "is unknown")
	case b.Rounding != RoundNone && of(Count, UniqueCount):
		return invalid("rounding", "does not apply to a count")
	}
	return nil
}

// DecodeLevel2MeterBody parses the body of `meter.define` as a binary without level.MeterOptions
// does, and returns the same errors.
func DecodeLevel2MeterBody(body []byte) (*MeterBody, error) {
	var old struct {
		Name        string      `cbor:"1,keyasint"`
		Version     uint32      `cbor:"2,keyasint"`
		Unit        string      `cbor:"3,keyasint"`
		Scale       uint8       `cbor:"4,keyasint"`
		Aggregation Aggregation `cbor:"5,keyasint"`
		Kind        string      `cbor:"6,keyasint,omitempty"`
		Property    string      `cbor:"7,keyasint,omitempty"`
		Filters     []Filter    `cbor:"8,keyasint,omitempty"`
		GroupBy     []string    `cbor:"9,keyasint,omitempty"`
		Description string      `cbor:"10,keyasint,omitempty"`
	}
	if err := canon.Unmarshal(body, &old); err != nil {
		return nil, fmt.Errorf("decode meter: %w", err)
	}
	var b MeterBody
	return &b, decode(body, &b, func() error { return b.check(false) }, "meter")
}
