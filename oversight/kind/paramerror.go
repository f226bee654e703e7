package kind

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

// parameterError names the first parameter that ParseParameters would refuse and how to fix it. It
// returns nil for other faults. ParseParameters keeps its own messages, because leaves can hold them.
func parameterError(canonical []byte) error {
	var value any
	if json.Unmarshal(canonical, &value) != nil {
		return nil
	}
	if _, ok := value.(map[string]any); !ok {
		return nil
	}
	return checkValue("", value)
}

func checkValue(path string, value any) error {
	fail := func(problem string) error {
		return invalid("parameters", fmt.Sprintf("have %s at %.200q", problem, path))
	}
	switch v := value.(type) {
	case nil:
		return fail("null, which policies cannot read,")
	case string:
		if len(v) > MaxParameterString {
			return fail(fmt.Sprintf("a string of %d bytes (the limit is %d; pass a reference or a hash instead)", len(v), MaxParameterString))
		}
	case float64:
		if v != math.Trunc(v) {
			return fail("a fraction (use an integer in the smallest unit, such as cents)")
		}
	case []any:
		for i := range v {
			if err := checkValue(path+"["+strconv.Itoa(i)+"]", v[i]); err != nil {
				return err
			}
		}
	case map[string]any:
		prefix := path
		if prefix != "" {
			prefix += "."
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if path = prefix + key; len(key) > maxParameterKey || !plain(key) {
				return fail(fmt.Sprintf("a name that is not 1 to %d printable ASCII characters without spaces and quotes", maxParameterKey))
			}
			if err := checkValue(path, v[key]); err != nil {
				return err
			}
		}
	}
	return nil
}
