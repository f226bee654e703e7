// Package amount formats the parameters that a rule's @amount or a tool declares to be money. The page of
// a control record has the results, so changing one needs a new version of that record.
package amount

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// Unit declares that a parameter is an amount of money.
type Unit struct {
	Path     string
	Currency string // a code, or {PATH} for the parameter that has one
	scale    int    // the amount is the value divided by 10^scale
}

// minorUnits as a scale stands for the currency's usual number of decimals.
const (
	minorUnits = -1
	maxScale   = 18
)

// PathSyntax matches the path of a parameter, such as "fee.amount".
const PathSyntax = `[\w-]+(?:\.[\w-]+)*`

var (
	unitSyntax   = regexp.MustCompile(`^(` + PathSyntax + `): *([A-Z]{3}|\{` + PathSyntax + `\})(?:, *(?:scale (\d{1,2})|(minor units)))?$`)
	numberSyntax = regexp.MustCompile(`^(-?)(\d{1,30})(?:\.(\d{1,30}))?$`)
)

// ParseUnits reads declarations such as "amount: EUR, scale 2; fee: {currency}, minor units".
func ParseUnits(text string) (units []Unit, err error) {
	for one := range strings.SplitSeq(text, ";") {
		m := unitSyntax.FindStringSubmatch(strings.TrimSpace(one))
		if m == nil {
			return nil, fmt.Errorf(`%q is not a unit; write "amount: EUR, scale 2" or "amount: {currency}, minor units"`, strings.TrimSpace(one))
		}
		u := Unit{Path: m[1], Currency: m[2]}
		if u.scale, _ = strconv.Atoi(m[3]); m[4] != "" { // a missing scale is 0
			u.scale = minorUnits
		}
		if u.scale > maxScale {
			return nil, fmt.Errorf("the scale of %s is %d; the largest is %d", u.Path, u.scale, maxScale)
		}
		if u.Currency[0] != '{' {
			if _, err := money.ParseCurrency(u.Currency); err != nil {
				return nil, err
			}
		}
		units = append(units, u)
	}
	return units, nil
}

// Amount is a parameter in a declared unit.
type Amount struct {
	Text, Raw    string // such as "600.00 EUR" and "60000"
	CurrencyFrom string // the parameter that names the same currency, if any
	UsualScale   bool   // the value is in whole or in minor units
	Unit         Unit
}

// Read returns the amount, or why the declaration does not apply. It never rounds.
func (u Unit) Read(members Object) (a Amount, problem string) {
	return u.Format(string(members.At(u.Path)), members)
}

// Format is Read for any JSON value. members supplies the currency.
func (u Unit) Format(raw string, members Object) (a Amount, problem string) {
	a.Raw, a.Unit = raw, u
	number := numberSyntax.FindStringSubmatch(strings.Trim(a.Raw, `"`))
	if number == nil {
		return a, "it is not a plain number"
	}
	code := u.Currency
	if code[0] == '{' {
		a.CurrencyFrom = strings.Trim(code, "{}")
		named, _ := StringOf(members.At(a.CurrencyFrom))
		var err error
		if code, err = money.ParseCurrency(strings.ToUpper(named)); err != nil {
			return a, a.CurrencyFrom + " is not a currency code"
		}
	} else if value, ok := members["currency"]; ok {
		if named, _ := StringOf(value); !strings.EqualFold(named, code) {
			return a, "the parameter currency is not " + code
		}
		a.CurrencyFrom = "currency"
	}
	places, scale := price.CurrencyPlaces(code), u.scale
	if scale == minorUnits {
		scale = places
	}
	digits := strings.Repeat("0", scale) + number[2]
	whole := strings.TrimLeft(digits[:len(digits)-scale], "0")
	fraction := strings.TrimRight(digits[len(digits)-scale:]+number[3], "0")
	if whole == "" {
		whole = "0"
	}
	for i := len(whole) - 3; i > 0; i -= 3 {
		whole = whole[:i] + "," + whole[i:]
	}
	if fraction += strings.Repeat("0", max(0, places-len(fraction))); fraction != "" {
		whole += "." + fraction
	}
	a.Text, a.UsualScale = number[1]+whole+" "+code, scale == 0 || scale == places
	return a, ""
}

// Object is the members of a JSON object.
type Object map[string]json.RawMessage

// At returns the value at a path such as "fee.amount", or nil.
func (o Object) At(path string) json.RawMessage {
	name, rest, nested := strings.Cut(path, ".")
	if !nested {
		return o[name]
	}
	var inner Object
	if json.Unmarshal(o[name], &inner) != nil {
		return nil
	}
	return inner.At(rest)
}

// StringOf returns a JSON value that is a string.
func StringOf(value json.RawMessage) (text string, ok bool) {
	ok = len(value) > 0 && value[0] == '"' && json.Unmarshal(value, &text) == nil
	return text, ok
}
