package litellm

import "encoding/json"

// ContextWindows returns the longest prompt of each model for which a price list states one.
func ContextWindows(text []byte) (map[string]uint64, error) {
	list, err := parseList(text)
	if err != nil {
		return nil, err
	}
	windows := map[string]uint64{}
	for name := range list {
		var n uint64
		if json.Unmarshal(resolveAlias(list, name)["max_input_tokens"], &n) == nil && n > 0 {
			windows[name] = n
		}
	}
	return windows, nil
}
