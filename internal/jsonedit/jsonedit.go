// Package jsonedit compares the JSON arguments of an action before and after an approver's edit.
package jsonedit

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// amountWords end the names of numbers of which less is safer. Any other number can select something,
// such as a payee, or do more harm when it is lower, such as a period of retention.
var amountWords = []string{"amount", "amounts", "total", "subtotal", "price", "cost", "fee", "rate", "quantity", "qty", "cents"}

// SameCall reports whether two objects are equal, or have the same command. A model rewords the other
// arguments of a shell command, such as its description, each time.
func SameCall(a, b []byte) bool {
	first, second := decode(a), decode(b)
	if first == nil || second == nil {
		return false
	}
	if command, ok := first["command"].(string); ok {
		return command == second["command"]
	}
	return reflect.DeepEqual(first, second)
}

// OnlyLowers reports whether an edit changes nothing except to lower amounts, to no less than zero.
func OnlyLowers(before, after []byte) bool {
	old, edited := decode(before), decode(after)
	return old != nil && edited != nil && atMost("", old, edited)
}

// decode returns nil for anything but an object.
func decode(data []byte) (object map[string]any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if d.Decode(&object) != nil {
		return nil
	}
	return object
}

// atMost reports whether the edited value of a member equals the old one, apart from lower amounts.
func atMost(name string, old, edited any) bool {
	switch old := old.(type) {
	case map[string]any:
		members, ok := edited.(map[string]any)
		return ok && len(members) == len(old) && !slices.ContainsFunc(slices.Collect(maps.Keys(old)), func(name string) bool {
			value, kept := members[name]
			return !kept || !atMost(name, old[name], value)
		})
	case []any:
		items, ok := edited.([]any)
		return ok && slices.EqualFunc(old, items, func(a, b any) bool { return atMost(name, a, b) })
	}
	if reflect.DeepEqual(old, edited) {
		return true
	}
	from, wasAmount := amount(old)
	to, isAmount := amount(edited)
	return wasAmount && isAmount && to >= 0 && to < from && namesAmount(name)
}

// amount reads a number, or a decimal fraction in a string. Other strings of digits are often the
// numbers of accounts.
func amount(value any) (float64, bool) {
	text, isString := value.(string)
	if number, ok := value.(json.Number); ok {
		text = number.String()
	} else if !isString || strings.Trim(text, "0123456789") != "." {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil
}

// namesAmount looks at the last word of a name such as amount_cents or unitPrice.
func namesAmount(name string) bool {
	start, previous := 0, ' '
	for i, r := range name {
		if !unicode.IsLetter(previous) || unicode.IsUpper(r) && unicode.IsLower(previous) {
			start = i
		}
		previous = r
	}
	return slices.Contains(amountWords, strings.ToLower(name[start:]))
}
