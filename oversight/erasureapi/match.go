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
	doubtful         // as a number, which could also be an amount or an order
	certain
)

// findID looks for a customer's ID among the whole values of a JSON text.
func findID(arguments []byte, isID func(string) bool) finding {
	decoder := json.NewDecoder(bytes.NewReader(arguments))
	decoder.UseNumber()
	var value any
	if decoder.Decode(&value) != nil {
		return absent // they were erased
	}
	return findIDInValue(value, "", isID)
}

// findIDInValue searches the value of a member. The name of a member "id" includes that of its object.
func findIDInValue(value any, member string, isID func(string) bool) (found finding) {
	switch v := value.(type) {
	case map[string]any:
		for name, inner := range v {
			if name == "id" {
				name = member + "_id"
			}
			found = max(found, findIDInValue(inner, name, isID))
		}
	case []any:
		for _, inner := range v {
			found = max(found, findIDInValue(inner, member, isID))
		}
	case json.Number:
		return findIDInValue(v.String(), member, isID)
	case string:
		if id, prefixed := strings.CutPrefix(v, subaccount.Prefix); prefixed && isID(id) {
			return certain
		}
		switch isNumber := strings.Trim(v, "0123456789.-") == ""; {
		case !isID(v):
			return absent
		case isNumber && !namesCustomer(member):
			return doubtful
		}
		return certain
	}
	return found
}

// namesCustomer is true for members such as customer, customerId and to_customer_ids.
func namesCustomer(member string) bool {
	name := strings.TrimSuffix(strings.ToLower(member), "s")
	name = strings.TrimRight(strings.TrimSuffix(name, "id"), "_-")
	return strings.HasSuffix(name, "customer")
}
