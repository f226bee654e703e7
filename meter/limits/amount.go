// Package limits reads, compares and checks quotas for the set-up file, creto apply, the console and
// the commands, so that a limit means the same in all of them. Package money parses budgets.
package limits

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/numeral"
	"github.com/creto-systems/creto/meter/kind"
)

var amountSyntax = regexp.MustCompile(`^(\d[\d_]*)?(?:\.(\d[\d_]*))? ?([^\d\s.,_+-].*)?$`)

// An Amount is a quantity as a person wrote it. With a decimal point or a unit, it is in the meter's
// unit. A plain whole number is valid only for a meter without a scale.
type Amount struct {
	what, text            string
	whole, fraction, unit string
	number                uint64 // if it is plain
}

// ParseAmount checks the syntax of an amount, and refuses 1.250, which can mean 1250.
// what names it in errors.
func ParseAmount(what, text string) (a Amount, err error) {
	a = Amount{what: what, text: text}
	if err := numeral.Check(text); err != nil {
		return a, fmt.Errorf("%s %w", what, err)
	}
	if strings.Trim(text, "0123456789_") == "" {
		a.whole = strings.ReplaceAll(text, "_", "")
		if a.number, err = strconv.ParseUint(a.whole, 10, 63); err != nil {
			return a, fmt.Errorf("%s %.60q is not a whole number below 2^63", what, text)
		}
		return a, nil
	}
	m := amountSyntax.FindStringSubmatch(text)
	if m == nil || m[1]+m[2] == "" {
		return a, fmt.Errorf("%s %.60q is not a whole number, or a decimal amount in the meter's unit; "+
			"write it like 1500, 1_500, 2.5 or 90s, without a sign or commas", what, text)
	}
	a.whole, a.fraction, a.unit = strings.ReplaceAll(m[1], "_", ""), strings.ReplaceAll(m[2], "_", ""), m[3]
	return a, nil
}

// Plain reports whether the amount is a whole number without a unit.
func (a Amount) Plain() bool { return a.fraction == "" && a.unit == "" }

// Stored returns the integer that the ledger stores for the amount.
func (a Amount) Stored(m Meter) (uint64, error) {
	switch {
	case a.needsUnit(m):
		whole := m.withUnit(strconv.FormatUint(a.number, 10))
		return 0, fmt.Errorf("%s %q needs a unit, because meter %s has scale %d: write %s, or %s if the number counts its smallest parts",
			a.what, a.text, m.Name, m.Definition.GetScale(), whole, m.Spell(a.number))
	case a.Plain():
		return a.number, nil
	case m.Definition == nil:
		return 0, fmt.Errorf("%s %q is not a whole number, and no meter %s is defined to give it a unit and scale; "+
			"check the name with `creto meter list`, or define the meter with `creto meter define`", a.what, a.text, m.Name)
	}
	return a.Scaled(m)
}

// needsUnit reports whether the amount can count either units or the stored fractions of them.
func (a Amount) needsUnit(m Meter) bool {
	return a.Plain() && m.Definition.GetScale() > 0 && a.number != 0 && a.number != kind.MaxAmount
}

// Unchecked is Stored for a caller who cannot read the meter, and cause says why. It accepts only a plain
// number of a standard meter, because any other meter can have a scale.
func (a Amount) Unchecked(meter string, cause error) (uint64, error) {
	standard, _ := StandardMeters(meter)
	isZero := a.Plain() && a.number == 0
	if !isZero && (standard.Definition == nil || !a.Plain() || a.needsUnit(standard)) {
		return 0, fmt.Errorf("%s %q needs the meter's unit and scale: %w", a.what, a.text, cause)
	}
	return a.number, nil
}

// Scaled is Stored for a form that shows the meter's unit, where a plain number is in that unit too.
func (a Amount) Scaled(m Meter) (uint64, error) {
	if unit := m.Definition.GetUnit(); a.unit != "" && !sameUnit(a.unit, unit) {
		return 0, fmt.Errorf("%s %q is in %q, but the unit of meter %s is %q", a.what, a.text, a.unit, m.Name, unit)
	}
	scale := int(m.Definition.GetScale())
	fraction := strings.TrimRight(a.fraction, "0")
	// Where three places cannot be meant, 1.000 may be a thousand.
	if len(fraction) > scale || len(a.fraction) == 3 && scale < 3 {
		return 0, fmt.Errorf("%s %q has too many decimal places: meter %s has scale %d", a.what, a.text, m.Name, scale)
	}
	n, err := strconv.ParseUint("0"+a.whole+fraction+strings.Repeat("0", scale-len(fraction)), 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%s %q is too large: meter %s stores at most %s", a.what, a.text, m.Name, m.InUnit(kind.MaxAmount))
	}
	return n, nil
}

// sameUnit accepts a plural, and another case except in symbols such as Mb and MB.
func sameUnit(written, unit string) bool {
	return written == unit || len(unit) > 2 && (strings.EqualFold(written, unit) || strings.EqualFold(written, unit+"s"))
}

// Describe says what an amount came to. Call it once Stored has succeeded.
func (a Amount) Describe(m Meter) string {
	n, _ := a.Stored(m)
	return a.what + ": " + m.InUnit(n)
}
