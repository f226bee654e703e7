package price

import (
	"math/big"
	"sync"

	"github.com/cockroachdb/apd/v3"
)

// Rounding says what becomes of the digits that are cut off.
type Rounding string

const (
	// HalfUp rounds to the nearest, and a half away from zero: what invoices do.
	HalfUp Rounding = "half_up"
	// HalfEven rounds to the nearest, and a half to the even digit.
	HalfEven Rounding = "half_even"
	// Up rounds towards more: a started unit counts.
	Up Rounding = "up"
	// Down rounds towards less: only whole units count.
	Down Rounding = "down"
)

func (r Rounding) known() bool { return r == HalfUp || r == HalfEven || r == Up || r == Down }

// quotientPlaces is how many digits after the point a division without a rounding of its own keeps; noisePlaces is how many of
// them are trusted when money is rounded. What divisions leave below it can then not push an exact half to either side.
const (
	quotientPlaces = 60
	noisePlaces    = 30
)

// Round returns a with at most places digits after the point; with places below zero, whole tens, hundreds, ….
func (a Decimal) Round(places int, r Rounding) Decimal { return a.QuoRound(Int(1), places, r) }

// Quo returns a ÷ b, exactly if it ends within 60 digits after the point and else rounded there. Divide last: what is multiplied
// before stays exact.
func (a Decimal) Quo(b Decimal) Decimal { return a.QuoRound(b, quotientPlaces, HalfEven) }

// QuoRound returns a ÷ b rounded once, from the exact quotient. b must not be 0.
func (a Decimal) QuoRound(b Decimal, places int, r Rounding) Decimal {
	numerator, denominator := a.d.Coeff.MathBigInt(), b.d.Coeff.MathBigInt()
	if a.d.Negative != b.d.Negative {
		numerator.Neg(numerator)
	}
	if shift := int64(a.d.Exponent) - int64(b.d.Exponent) + int64(places); shift >= 0 {
		numerator.Mul(numerator, power(shift))
	} else {
		denominator.Mul(denominator, power(-shift))
	}
	// The denominator is positive, so DivMod takes the floor and leaves what is above it.
	quotient, rest := new(big.Int).DivMod(numerator, denominator, new(big.Int))
	if rest.Sign() != 0 && roundsUp(r, quotient, rest.Lsh(rest, 1).Cmp(denominator)) {
		quotient.Add(quotient, big.NewInt(1))
	}
	var out Decimal
	out.d.Coeff.SetMathBigInt(quotient)
	out.d.Negative = out.d.Coeff.Sign() < 0
	out.d.Coeff.Abs(&out.d.Coeff)
	out.d.Exponent = int32(-places)
	return out
}

// roundsUp decides between floor and floor+1 for an inexact quotient; half says how the rest compares with a half.
func roundsUp(r Rounding, floor *big.Int, half int) bool {
	switch r {
	case Up:
		return true
	case Down:
		return false
	case HalfEven:
		return half > 0 || half == 0 && floor.Bit(0) == 1
	default:
		return half > 0 || half == 0 && floor.Sign() >= 0
	}
}

// smallPowers has the powers of ten that nearly every rounding needs.
var smallPowers = sync.OnceValue(func() []*big.Int {
	powers := make([]*big.Int, 2*quotientPlaces)
	powers[0] = big.NewInt(1)
	for n := 1; n < len(powers); n++ {
		powers[n] = new(big.Int).Mul(powers[n-1], big.NewInt(10))
	}
	return powers
})

// power returns 10^n, which must not be modified.
func power(n int64) *big.Int {
	if n >= 0 && n < 2*quotientPlaces {
		return smallPowers()[n]
	}
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(n), nil)
}

// scaled returns a × 10^places, which must be whole.
func (a Decimal) scaled(places int) *big.Int {
	var d apd.Decimal
	d.Set(&a.d)
	n := d.Coeff.MathBigInt()
	n.Mul(n, power(int64(d.Exponent)+int64(places)))
	if d.Negative {
		n.Neg(n)
	}
	return n
}

// money rounds to the places of a currency, after the noise of divisions has been cut off.
func money(a Decimal, places int, r Rounding) Decimal {
	if int(-a.d.Exponent) > noisePlaces {
		a = a.Round(noisePlaces, HalfEven)
	}
	return a.Round(places, r)
}
