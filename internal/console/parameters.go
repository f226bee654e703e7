package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
)

// parameter is one top-level parameter of an action.
type parameter struct {
	Name   string
	Value  string // a string's content, or JSON for any other type
	String bool
}

// parametersOf lists the members of a canonical JSON object by name.
func parametersOf(object []byte) (list []parameter) {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return []parameter{{Name: "(unreadable)", Value: string(object)}}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		p := parameter{Name: name}
		if p.String = json.Unmarshal(members[name], &p.Value) == nil; !p.String {
			p.Value = indentJSON(members[name])
		}
		list = append(list, p)
	}
	return list
}

// summarize returns all members of a JSON object on one line. Strings keep their quotes, so a value
// cannot pose as another member.
func summarize(object []byte) string {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return string(object)
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		parts = append(parts, name+": "+string(members[name]))
	}
	return strings.Join(parts, ", ")
}

func indentJSON(value []byte) string {
	var b bytes.Buffer
	if json.Indent(&b, value, "", "  ") != nil {
		return string(value)
	}
	return b.String()
}

// editableJSON returns the same JSON value with invisible characters escaped, for a text area.
func editableJSON(value []byte) string {
	var b strings.Builder
	for _, r := range indentJSON(value) {
		if !invisible(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
