package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html/template"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxRows = 200 // a larger object is shown as one JSON value

	// A value above either limit is long.
	longBytes = 4096
	longLines = 40

	maxAbbreviatedMembers = 12
	maxAbbreviatedName    = 64  // bytes
	maxAbbreviatedValue   = 120 // bytes
)

// Parameter is one top-level parameter of an action.
type Parameter struct {
	Name   template.HTML
	Value  template.HTML // a string's content, or JSON for any other type
	String bool
	Size   string // set for a long value, which a page shows in a scrolling box
}

// Parameters lists the members of a canonical JSON object by name. It omits nothing.
func Parameters(object []byte) (list []Parameter) {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return []Parameter{{Name: "(unreadable)", Value: Text(string(object))}}
	}
	if len(members) > maxRows {
		return []Parameter{jsonParameter(template.HTML(fmt.Sprintf("(%d parameters)", len(members))), object)}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		label, value := template.HTML(escape(Name(name))), members[name]
		var text string
		if value[0] == '"' && json.Unmarshal(value, &text) == nil {
			list = append(list, Parameter{Name: label, Value: Text(text), String: true, Size: sizeIfLong(text)})
		} else {
			list = append(list, jsonParameter(label, value))
		}
	}
	return list
}

func jsonParameter(name template.HTML, value []byte) Parameter {
	text := Indent(value)
	return Parameter{Name: name, Value: JSON(text), Size: sizeIfLong(text)}
}

func sizeIfLong(text string) string {
	if len(text) <= longBytes && strings.Count(text, "\n") < longLines {
		return ""
	}
	return fmt.Sprintf("%d bytes", len(text))
}

var plainName = regexp.MustCompile(`^[\w$@./-]+$`)

// Name returns a member's name, in quotes unless it is a plain word. A name can be any text, which
// must not pass for a value or for another name.
func Name(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return strconv.QuoteToASCII(name)
}

// Abbreviate returns a short line for each of the first members of a JSON object, and marks every
// omission. The lines are plain text that can contain invisible characters.
func Abbreviate(object []byte) (lines []string) {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return []string{cut(string(object), maxAbbreviatedValue)}
	}
	for i, name := range slices.Sorted(maps.Keys(members)) {
		if i == maxAbbreviatedMembers {
			return append(lines, fmt.Sprintf("… (%d more parameters)", len(members)-i))
		}
		lines = append(lines, cut(Name(name), maxAbbreviatedName)+": "+cut(string(members[name]), maxAbbreviatedValue))
	}
	return lines
}

func cut(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	start := strings.ToValidUTF8(text[:limit], "")
	return fmt.Sprintf("%s… (%d more bytes)", start, len(text)-len(start))
}

// Indent returns indented JSON. It returns the input if that is not JSON, or if indentation would
// multiply the size of a large value.
func Indent(value []byte) string {
	var b bytes.Buffer
	if indentationSize(value) > max(len(value), 256<<10) || json.Indent(&b, value, "", "  ") != nil {
		return string(value)
	}
	return b.String()
}

// indentationSize estimates how many bytes Indent adds to compact JSON.
func indentationSize(value []byte) (size int) {
	depth, quoted := 0, false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			size += 4 * depth // the first and the closing line
		case c == '}' || c == ']':
			depth--
		case c == ',':
			size += 2*depth + 1
		}
	}
	return size
}
