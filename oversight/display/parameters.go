package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html/template"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/amount"
)

const (
	maxRows = 200 // a larger object is shown as one JSON value

	// A nested value beyond either limit is shown as JSON.
	maxDepth = 4
	maxLabel = 256 // bytes

	// A value above either limit is long.
	longBytes = 4096
	longLines = 40

	maxAbbreviatedMembers = 12
	maxAbbreviatedName    = 64  // bytes
	maxAbbreviatedValue   = 120 // bytes
)

// Parameter is one parameter of an action, or a value nested in one.
type Parameter struct {
	Name   template.HTML
	Value  template.HTML // a string's content, or JSON for any other type
	String bool
	Block  bool   // code or several lines, which need the full width
	Size   string // set for a long value and for one with several lines
	Long   bool   // a page may show it in a scrolling box, if it says so
}

// Parameters lists the members of a canonical JSON object by name. It omits nothing.
func Parameters(parameters []byte) (list []Parameter) {
	for _, f := range fields(parameters) {
		p := Parameter{Name: template.HTML(escape(f.name)), Value: Code(f.text, f.language), String: f.isString}
		lines := strings.Count(strings.TrimSuffix(f.text, "\n"), "\n") + 1
		p.Block = f.language != Plain || f.isString && lines > 1
		p.Long = len(f.text) > longBytes || strings.Count(string(p.Value), "\n") >= longLines
		if p.Long || f.isString && lines > 1 {
			p.Size = count(lines, "line") + ", " + count(len(f.text), "byte")
		}
		list = append(list, p)
	}
	return list
}

// Block is a string parameter with several lines, in the form of PlainLines.
type Block struct {
	Name, Size string
	Lines      []string
}

// Blocks returns the strings of a JSON object that have several lines, which JSON makes hard to read.
func Blocks(parameters []byte) (list []Block) {
	for _, f := range fields(parameters) {
		if text := strings.TrimSuffix(f.text, "\n"); f.isString && strings.Contains(text, "\n") {
			list = append(list, Block{f.name, count(strings.Count(text, "\n")+1, "line"), PlainLines(text)})
		}
	}
	return list
}

type field struct {
	name, text string
	isString   bool
	language   Language
}

func fields(parameters []byte) (list []field) {
	var members object
	if json.Unmarshal(parameters, &members) != nil {
		return []field{{name: "(unreadable)", text: string(parameters)}}
	}
	if len(members) > maxRows {
		return []field{{name: fmt.Sprintf("(%d parameters)", len(members)), text: Indent(parameters)}}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		list = appendFields(list, Name(name), name, members[name], maxDepth)
	}
	return list
}

// appendFields gives each member of a nested value its own field if the value has a line break.
func appendFields(list []field, label, name string, value json.RawMessage, depth int) []field {
	if text, ok := amount.StringOf(value); ok {
		return append(list, field{label, text, true, languageOf(name, text)})
	}
	var members object
	var items []json.RawMessage
	switch {
	case depth == 0 || len(label) > maxLabel || !bytes.Contains(value, []byte(`\n`)):
	case json.Unmarshal(value, &members) == nil && len(list)+len(members) <= maxRows:
		for _, inner := range slices.Sorted(maps.Keys(members)) {
			list = appendFields(list, label+" › "+Name(inner), inner, members[inner], depth-1)
		}
		return list
	case json.Unmarshal(value, &items) == nil && len(list)+len(items) <= maxRows:
		for i, item := range items {
			list = appendFields(list, fmt.Sprintf("%s[%d]", label, i), name, item, depth-1)
		}
		return list
	}
	return append(list, field{name: label, text: Indent(value)})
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
