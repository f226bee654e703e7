package creto

import (
	"bytes"
	"encoding/json"

	"github.com/creto-systems/creto/oversight/kind"
)

// fromPolicyForm converts an edit that is written as policies read the arguments, such as with
// purpose_ for purpose or "0.25" for 0.25. Requests with plain parameters take only that form, so
// one script can edit both kinds. Both objects are canonical, and so is the result.
func fromPolicyForm(suggested, original []byte) []byte {
	before := decodeObject(original)
	if !hasReservedName(suggested) {
		for name := range decodeObject(suggested) {
			_, known := before[name]
			if _, escaped := before[unescapeName(name)]; escaped && !known {
				suggested = renameMembers(suggested, unescapeName)
				break
			}
		}
	}
	text, err := json.Marshal(restoreNumbers(decodeObject(suggested), before))
	if err == nil {
		text, err = kind.CanonicalArguments(text)
	}
	if err != nil { // longer escapes exceed the limit
		return suggested
	}
	return text
}

// restoreNumbers converts the strings that stand for a number where the original value has a number.
func restoreNumbers(value, original any) any {
	switch v := value.(type) {
	case string:
		if _, wasNumber := original.(json.Number); wasNumber && json.Valid([]byte(v)) {
			if plain, _ := kind.PlainNumber(json.Number(v)); plain == value {
				return json.Number(v)
			}
		}
	case []any:
		if before, _ := original.([]any); len(before) > 0 {
			for i := range v {
				v[i] = restoreNumbers(v[i], before[min(i, len(before)-1)])
			}
		}
	case map[string]any:
		before, _ := original.(map[string]any)
		for name, member := range v {
			v[name] = restoreNumbers(member, before[name])
		}
	}
	return value
}

// decodeObject parses a canonical object without rounding its numbers.
func decodeObject(text []byte) (members map[string]any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&members) // canonical text is valid
	return members
}
