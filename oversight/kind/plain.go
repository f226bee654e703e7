package kind

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gowebpki/jcs"
)

// reservedNames are the keys of a policy's context that the ledger sets itself.
var reservedNames = []string{"approval", "chain_depth", "purpose", "root_human"}

// ContextName returns the key under which a policy reads a top-level argument. A reserved name gets
// a trailing underscore. So does one that already looks escaped, so that no two arguments share a key.
func ContextName(argument string) string {
	if slices.Contains(reservedNames, strings.TrimRight(argument, "_")) {
		return argument + "_"
	}
	return argument
}

// PlainParameters converts arguments to the parameters of an action that is not erasable. It omits
// null members, renames reserved ones, and writes fractions and large integers as strings.
func PlainParameters(arguments []byte) ([]byte, error) {
	canonical, err := CanonicalArguments(arguments)
	if err != nil {
		return nil, err
	}
	var members map[string]any
	d := json.NewDecoder(bytes.NewReader(canonical))
	d.UseNumber()
	if err := d.Decode(&members); err != nil {
		return nil, invalid("arguments", "are not a JSON object")
	}
	renamed := make(map[string]any, len(members))
	for name, value := range members {
		renamed[ContextName(name)] = value
	}
	value, err := plainValue(renamed, "arguments")
	if err != nil {
		return nil, err
	}
	return Parameters(value)
}

func plainValue(value any, path string) (_ any, err error) {
	switch v := value.(type) {
	case nil:
		return nil, invalid(fmt.Sprintf("%.100s", path), "is null in an array")
	case string:
		if len(v) > MaxParameterString {
			return nil, invalid(fmt.Sprintf("%.100s", path), fmt.Sprintf("has %d bytes", len(v)))
		}
	case json.Number:
		return PlainNumber(v)
	case []any:
		for i := range v {
			if v[i], err = plainValue(v[i], fmt.Sprintf("%.100s[%d]", path, i)); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name, member := range v {
			if member == nil {
				delete(v, name)
			} else if v[name], err = plainValue(member, fmt.Sprintf("%.100s.%s", path, name)); err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}

// PlainNumber returns a number as [PlainParameters] writes it: an int64 or a string. It uses
// floating point, so Apply must not call it.
func PlainNumber(n json.Number) (any, error) {
	f, err := n.Float64()
	switch {
	case err != nil:
		return nil, invalid("arguments", "have a number that is out of range")
	case f == math.Trunc(f) && math.Abs(f) <= maxSafeInteger:
		return int64(f), nil
	case !strings.ContainsAny(n.String(), ".eE"):
		return n.String(), nil // a large integer keeps all its digits
	}
	return jcs.NumberToJSON(f)
}
