package ingest

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
)

// lookup returns the value of the property that a meter names, or nil if the event lacks it. The
// name is a top-level key or, if the event has no such key, a path such as job.pages or
// $.items[0].count.
func lookup(properties map[string]any, name string) (any, error) {
	if value, ok := properties[name]; ok {
		return value, nil
	}
	path, err := kind.PropertyPath(name)
	if err != nil {
		return nil, err
	}
	return follow(properties, strings.Split(path, ".")), nil
}

// follow returns the value at a path. Consecutive steps also match one key that contains dots,
// because telemetry attributes are often flattened.
func follow(value any, steps []string) any {
	if len(steps) == 0 {
		return value
	}
	switch value := value.(type) {
	case map[string]any:
		for n := 1; n <= len(steps); n++ {
			if child, ok := value[strings.Join(steps[:n], ".")]; ok {
				if found := follow(child, steps[n:]); found != nil {
					return found
				}
			}
		}
	case []any:
		if i, err := strconv.Atoi(steps[0]); err == nil && i >= 0 && i < len(value) {
			return follow(value[i], steps[1:])
		}
	}
	return nil
}

// numberText returns a string, or a number as it was written.
func numberText(value any) (string, bool) {
	switch value := value.(type) {
	case string:
		return value, true
	case json.Number:
		return value.String(), true
	}
	return "", false
}

// scalarText is numberText that also accepts true and false.
func scalarText(value any) (string, bool) {
	if b, ok := value.(bool); ok {
		return strconv.FormatBool(b), true
	}
	return numberText(value)
}
