// Package numeral finds numbers such as 1.250, whose mark is a decimal point in some countries and a
// thousands separator in others.
package numeral

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// thousands matches 20.000 and 1,500, also with a currency or a unit.
	thousands     = regexp.MustCompile(`^\s*[-+]?(?:[A-Za-z]{3} ?)?[-+]?([1-9]\d{0,2})([.,])(\d{3})(?:\s*[\pL/%]|\s*$)`)
	threeDecimals = regexp.MustCompile(`(?i)(?:^|[^a-z])(?:BHD|IQD|JOD|KWD|LYD|OMR|TND)(?:$|[^a-z])`)
)

// An Ambiguity holds both readings of a number, each spelled so that it has no other.
type Ambiguity struct {
	Decimal, Thousands string
	Comma              bool // the mark is a comma
}

func (a *Ambiguity) Error() string {
	return fmt.Sprintf("ambiguous number; write %s or %s", a.Decimal, a.Thousands)
}

// Whole reports whether the decimal reading has no fraction, as in 20.000.
func (a *Ambiguity) Whole() bool { return !strings.Contains(a.Decimal, ".") }

// Find returns the readings of the number that text starts with, or nil if it has only one. So has an
// amount in a currency with three decimals.
func Find(text string) *Ambiguity {
	m := thousands.FindStringSubmatch(text)
	if m == nil || threeDecimals.MatchString(text) {
		return nil
	}
	whole, mark, fraction := m[1], m[2], strings.TrimRight(m[3], "0")
	if len(fraction) == 3 {
		fraction += "0"
	}
	return &Ambiguity{Decimal: strings.TrimSuffix(whole+"."+fraction, "."), Thousands: whole + m[3], Comma: mark == ","}
}

// Check returns an error that quotes text if its point has two readings. It leaves commas to the
// value's own parser.
func Check(text string) error {
	if a := Find(text); a != nil && !a.Comma {
		return fmt.Errorf("%.60q: %w", text, a)
	}
	return nil
}

// Clarify spells a decimal that Creto has formatted so that Check accepts it.
func Clarify(text string) string {
	if Check(text) == nil {
		return text
	}
	end := strings.Index(text, ".") + len(".000")
	return text[:end] + "0" + text[end:]
}
