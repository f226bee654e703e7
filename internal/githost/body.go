package githost

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/percent"
)

// A Body is what a command line shows of a request's parameters. Text that the shell computes has a
// "$". The zero value has no parameters.
type Body struct {
	// Unreadable means that the body can have any content, for example because it is in a file.
	Unreadable bool

	fields      []field
	hasVariable bool // in JSON, where its value can add members
}

// A field has the innermost name of a parameter, in lower case: "force" for input[force].
type field struct{ name, value string }

var fieldName = regexp.MustCompile(`^(?:[\w.\[\]-]*\[)?([\w.-]+)\]?(?:\[\d*\])*$`)

// AddField adds a parameter in the form NAME=VALUE. A value that starts with "@" or "<" names a file.
func (b *Body) AddField(text string) {
	name, value, hasValue := strings.Cut(text, "=")
	match := fieldName.FindStringSubmatch(name)
	if !hasValue || match == nil {
		b.Unreadable = true
		return
	}
	if strings.HasPrefix(value, "@") || strings.HasPrefix(value, "<") {
		value = "$"
	}
	b.fields = append(b.fields, field{strings.ToLower(match[1]), value})
}

// AddText adds the parameters of a JSON value, a form or a query string. Any other text makes the body
// unreadable.
func (b *Body) AddText(text string) {
	b.hasVariable = b.hasVariable || strings.Contains(text, "$")
	var object map[string]any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if json.Valid([]byte(text)) && decoder.Decode(&object) == nil {
		b.addJSON("", object)
		return
	}
	for pair := range strings.SplitSeq(text, "&") {
		b.AddField(percent.Decode(strings.ReplaceAll(pair, "+", " ")))
	}
}

// addJSON adds members in any order. No condition depends on it.
func (b *Body) addJSON(name string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			b.addJSON(strings.ToLower(name), member)
		}
	case []any:
		for _, element := range value {
			b.addJSON(name, element)
		}
	case string:
		b.fields = append(b.fields, field{name, value})
	case bool:
		b.fields = append(b.fields, field{name, strconv.FormatBool(value)})
	case json.Number:
		b.fields = append(b.fields, field{name, value.String()})
	}
}

// With returns a copy of a body with the parameters of a query string.
func (b *Body) With(query string) *Body {
	if query == "" {
		return b
	}
	extended := *b
	extended.fields = slices.Clone(b.fields)
	extended.AddText(query)
	return &extended
}

// mayHave reports whether the body can have a field that matches.
func (b *Body) mayHave(match func(field) bool) bool {
	return b.Unreadable || b.hasVariable || slices.ContainsFunc(b.fields, match)
}

func (f field) isOneOf(values ...string) bool {
	return slices.Contains(values, strings.ToLower(f.value))
}

// The conditions below take the start of a name, so "force" also covers force_push and force_merge.

func sets(prefixes ...string) func(*Body) bool {
	return func(b *Body) bool {
		return b.mayHave(func(f field) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(f.name, prefix) })
		})
	}
}

func enables(prefix string) func(*Body) bool {
	return func(b *Body) bool {
		return b.mayHave(func(f field) bool { return strings.HasPrefix(f.name, prefix) && !f.isOneOf("false", "0") })
	}
}

func disables(prefix string) func(*Body) bool {
	return func(b *Body) bool {
		return b.mayHave(func(f field) bool { return strings.HasPrefix(f.name, prefix) && !f.isOneOf("true", "1") })
	}
}

func makesPublic(b *Body) bool {
	return disables("private")(b) ||
		b.mayHave(func(f field) bool { return f.name == "visibility" && !f.isOneOf("private", "internal") })
}

// ShowsForce reports whether a readable parameter asks for a forced update.
func (b *Body) ShowsForce() bool {
	return enables("force")(&Body{fields: b.fields})
}
