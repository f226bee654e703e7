package display

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// unit declares that a parameter is an amount of money.
type unit struct {
	path     string
	currency string // a code, or {PATH} for the parameter that has one
	scale    int    // the amount is the value divided by 10^scale
}

// minorUnits as a scale stands for the currency's usual number of decimals.
const (
	minorUnits = -1
	maxScale   = 18
)

const pathSyntax = `[\w-]+(?:\.[\w-]+)*`

var (
	unitSyntax   = regexp.MustCompile(`^(` + pathSyntax + `): *([A-Z]{3}|\{` + pathSyntax + `\})(?:, *(?:scale (\d{1,2})|(minor units)))?$`)
	numberSyntax = regexp.MustCompile(`^(-?)(\d{1,30})(?:\.(\d{1,30}))?$`)
)

// parseUnits reads declarations such as "amount: EUR, scale 2; fee: {currency}, minor units".
func parseUnits(text string) (units []unit, err error) {
	for one := range strings.SplitSeq(text, ";") {
		m := unitSyntax.FindStringSubmatch(strings.TrimSpace(one))
		if m == nil {
			return nil, fmt.Errorf(`%q is not a unit; write "amount: EUR, scale 2" or "amount: {currency}, minor units"`, strings.TrimSpace(one))
		}
		u := unit{path: m[1], currency: m[2]}
		if u.scale, _ = strconv.Atoi(m[3]); m[4] != "" { // a missing scale is 0
			u.scale = minorUnits
		}
		if u.scale > maxScale {
			return nil, fmt.Errorf("the scale of %s is %d; the largest is %d", u.path, u.scale, maxScale)
		}
		if u.currency[0] != '{' {
			if _, err := money.ParseCurrency(u.currency); err != nil {
				return nil, err
			}
		}
		units = append(units, u)
	}
	return units, nil
}

// amount is a parameter in a declared unit.
type amount struct {
	text, raw    string // such as "600.00 EUR" and "60000"
	currencyFrom string // the parameter that names the same currency, if any
	usualScale   bool   // the value is in whole or in minor units
	unit         unit
}

// read returns the amount, or why the declaration does not apply. It never rounds.
func (u unit) read(members object) (a amount, problem string) {
	return u.format(string(members.at(u.path)), members)
}

// format is read for any JSON value. members supplies the currency.
func (u unit) format(raw string, members object) (a amount, problem string) {
	a.raw, a.unit = raw, u
	number := numberSyntax.FindStringSubmatch(strings.Trim(a.raw, `"`))
	if number == nil {
		return a, "it is not a plain number"
	}
	code := u.currency
	if code[0] == '{' {
		a.currencyFrom = strings.Trim(code, "{}")
		named, _ := stringOf(members.at(a.currencyFrom))
		var err error
		if code, err = money.ParseCurrency(strings.ToUpper(named)); err != nil {
			return a, a.currencyFrom + " is not a currency code"
		}
	} else if value, ok := members["currency"]; ok {
		if named, _ := stringOf(value); !strings.EqualFold(named, code) {
			return a, "the parameter currency is not " + code
		}
		a.currencyFrom = "currency"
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
	a.text, a.usualScale = number[1]+whole+" "+code, scale == 0 || scale == places
	return a, ""
}

// object is the members of a JSON object.
type object map[string]json.RawMessage

// at returns the value at a path such as "fee.amount", or nil.
func (o object) at(path string) json.RawMessage {
	name, rest, nested := strings.Cut(path, ".")
	if !nested {
		return o[name]
	}
	var inner object
	if json.Unmarshal(o[name], &inner) != nil {
		return nil
	}
	return inner.at(rest)
}

func stringOf(value json.RawMessage) (text string, ok bool) {
	ok = len(value) > 0 && value[0] == '"' && json.Unmarshal(value, &text) == nil
	return text, ok
}
