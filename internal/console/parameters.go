package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/creto-systems/creto/internal/oversight/display"
)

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

// editableJSON returns the same JSON value with invisible characters escaped, for a text area.
func editableJSON(value []byte) string {
	var b strings.Builder
	for _, r := range display.Indent(value) {
		if !display.Invisible(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
