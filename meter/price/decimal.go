package price

import (
	"fmt"
	"math/big"
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// Bounds of a decimal that comes from outside. Every product and sum of a rating stays within a few hundred digits of them, so
// none can use up memory.
const (
	maxDigits   = 40 // significant digits
	maxExponent = 30 // largest power of ten of the first digit, and of the last digit below one
	maxText     = 100

	maxAmountText = 500
)

// Decimal is an exact decimal number, a value like an int: operations return new ones. The zero value is 0.
type Decimal struct{ d apd.Decimal }

// exact rounds nothing: sums and products have all their digits.
var exact = apd.BaseContext

// Parse reads a decimal number such as "12", "-0.05" or "2e-6", of at most 40 digits and between 1e-30 and 1e30.
func Parse(s string) (Decimal, error) {
	if len(s) > maxText || strings.TrimLeft(s, "+-.0123456789eE") != "" {
		return Decimal{}, &NumberError{Text: s}
	}
	d, _, err := apd.NewFromString(s)
	if err != nil || d.Form != apd.Finite {
		return Decimal{}, &NumberError{Text: s}
	}
	d.Reduce(d)
	if d.IsZero() {
		return Decimal{}, nil
	}
	digits := d.NumDigits()
	if digits > maxDigits || d.Exponent < -maxExponent || int64(d.Exponent)+digits-1 > maxExponent {
		return Decimal{}, &NumberError{Text: s}
	}
	return Decimal{*d}, nil
}

// ParseAmount reads an exact amount as String writes it, which after a division has more digits than Parse takes.
func ParseAmount(s string) (Decimal, error) {
	if len(s) <= maxAmountText && strings.TrimLeft(s, "-.0123456789") == "" {
		if d, _, err := apd.NewFromString(s); err == nil {
			return Decimal{*d}, nil
		}
	}
	return Decimal{}, &NumberError{Text: s}
}

// MustParse is Parse for constants of a program; it panics where Parse has an error.
func MustParse(s string) Decimal {
	d, err := Parse(s)
	if err != nil {
		panic(err)
	}
	return d
}

// Int returns n as a decimal.
func Int(n int64) Decimal { return Decimal{*apd.New(n, 0)} }

// BigInt returns n as a decimal.
func BigInt(n *big.Int) Decimal {
	return Decimal{*apd.NewWithBigInt(new(apd.BigInt).SetMathBigInt(n), 0)}
}

// must holds what bounds promise: the exact context has no error for finite numbers whose exponents are far from its limits.
func must(_ apd.Condition, err error) {
	if err != nil {
		panic(fmt.Sprintf("price: arithmetic beyond its bounds: %v", err))
	}
}

// Add returns a + b.
func (a Decimal) Add(b Decimal) (sum Decimal) {
	must(exact.Add(&sum.d, &a.d, &b.d))
	return sum
}

// Sub returns a − b.
func (a Decimal) Sub(b Decimal) (difference Decimal) {
	must(exact.Sub(&difference.d, &a.d, &b.d))
	return difference
}

// Mul returns a × b.
func (a Decimal) Mul(b Decimal) (product Decimal) {
	must(exact.Mul(&product.d, &a.d, &b.d))
	return product
}

// Neg returns −a.
func (a Decimal) Neg() Decimal { return Decimal{}.Sub(a) }

// Cmp returns -1, 0 or 1 as a is less than, equal to or greater than b.
func (a Decimal) Cmp(b Decimal) int { return a.d.Cmp(&b.d) }

// Equal reports whether a and b are the same number, however many zeros they were written with.
func (a Decimal) Equal(b Decimal) bool { return a.Cmp(b) == 0 }

// Less reports whether a < b.
func (a Decimal) Less(b Decimal) bool { return a.Cmp(b) < 0 }

// Sign returns -1, 0 or 1.
func (a Decimal) Sign() int { return a.d.Sign() }

// IsZero reports whether a is 0.
func (a Decimal) IsZero() bool { return a.Sign() == 0 }

// Min returns the smaller of a and b.
func Min(a, b Decimal) Decimal {
	if b.Less(a) {
		return b
	}
	return a
}

// Max returns the greater of a and b.
func Max(a, b Decimal) Decimal {
	if a.Less(b) {
		return b
	}
	return a
}

// Sum adds up.
func Sum(list ...Decimal) (sum Decimal) {
	for _, d := range list {
		sum = sum.Add(d)
	}
	return sum
}

// String writes a plainly: no exponent, no zeros that say nothing.
func (a Decimal) String() string {
	var d apd.Decimal
	d.Reduce(&a.d)
	if d.IsZero() {
		return "0"
	}
	return d.Text('f')
}

// Fixed writes a with exactly places digits after the point, rounded half up; amounts of money are printed so.
func (a Decimal) Fixed(places int) string {
	d := a.Round(places, HalfUp)
	digits := fmt.Sprintf("%0*s", places+1, new(big.Int).Abs(d.scaled(places)).String())
	text := digits[:len(digits)-places]
	if places > 0 {
		text += "." + digits[len(digits)-places:]
	}
	if d.Sign() < 0 {
		text = "-" + text
	}
	return text
}

// MarshalText writes a as String does.
func (a Decimal) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalJSON reads a number, or a string that holds one. Either way its digits are taken as they stand, never as a float.
func (a *Decimal) UnmarshalJSON(b []byte) error {
	text := string(b)
	if len(text) > 1 && text[0] == '"' && text[len(text)-1] == '"' {
		text = text[1 : len(text)-1]
	}
	d, err := Parse(text)
	if err != nil {
		return err
	}
	*a = d
	return nil
}
