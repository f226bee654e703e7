package erasureapi

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/creto-systems/creto/meter/subaccount"
)

// finding says whether arguments name a customer.
type finding int

const (
	absent   finding = iota
	doubtful         // it could also mean something else, as a number could be an amount
	certain
)

// meaning says what a whole value is to the agent that sent it. A doubtful one is certain where it is
// marked as a customer.
type meaning func(value string) finding

// findID looks for a customer's ID among the whole values of a JSON text.
func findID(arguments []byte, means meaning) finding {
	decoder := json.NewDecoder(bytes.NewReader(arguments))
	decoder.UseNumber()
	var value any
	if decoder.Decode(&value) != nil {
		return absent // they were erased
	}
	return findIDInValue(value, "", means)
}

// findIDInValue searches the value of a member. The name of a member "id" includes that of its object.
func findIDInValue(value any, member string, means meaning) (found finding) {
	switch v := value.(type) {
	case map[string]any:
		for name, inner := range v {
			if name == "id" {
				name = member + "_id"
			}
			found = max(found, findIDInValue(inner, name, means))
		}
	case []any:
		for _, inner := range v {
			found = max(found, findIDInValue(inner, member, means))
		}
	case json.Number:
		return findIDInValue(v.String(), member, means)
	case string:
		if id, prefixed := strings.CutPrefix(v, subaccount.Prefix); prefixed && means(id) != absent {
			return certain
		}
		switch found = means(v); {
		case found != absent && namesCustomer(member):
			return certain
		case strings.Trim(v, "0123456789.-") == "":
			return min(found, doubtful)
		}
	}
	return found
}

// namesCustomer is true for members such as customer, customerId and to_customer_ids.
func namesCustomer(member string) bool {
	name := strings.TrimSuffix(strings.ToLower(member), "s")
	name = strings.TrimRight(strings.TrimSuffix(name, "id"), "_-")
	return strings.HasSuffix(name, "customer")
}
