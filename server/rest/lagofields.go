package rest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/creto-systems/creto/billing/signup"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/price"
)

// maxFieldSize is the length in bytes of the longest text in a field.
const maxFieldSize = 1024

// fields are the members of a request's resource, with those of nested objects as PARENT.NAME. Each
// method removes what it reads, and finish refuses the rest. So no field is ignored by accident,
// including those that Lago adds later.
type fields struct {
	values   map[string]any
	problems ingest.FieldErrors
}

// fields parses a body of the form {"RESOURCE": {…}}.
func (c *signUpCall) fields(resource string) (*fields, error) {
	var body map[string]any
	if err := ingest.Decode(c.body, &body); err != nil {
		return nil, lagoRefusal(fmt.Errorf("invalid JSON body: %w", err))
	}
	members, ok := body[resource].(map[string]any)
	if !ok {
		return nil, lagoRefusal(fmt.Errorf("the body has no object %q", resource))
	}
	delete(body, resource)
	f := &fields{values: make(map[string]any), problems: make(ingest.FieldErrors)}
	f.flatten("", members)
	f.flatten("/", body) // such as a subscription's payment authorization
	return f, nil
}

func (f *fields) flatten(prefix string, members map[string]any) {
	for name, value := range members {
		if nested, ok := value.(map[string]any); ok && prefix == "" {
			f.flatten(name+".", nested)
		} else {
			f.values[prefix+name] = value
		}
	}
}

func (f *fields) refuse(name, code, text string) { f.problems[name] = []string{code, text} }

// take returns nil for a missing field, and for null.
func (f *fields) take(name string) (value any, present bool) {
	value, present = f.values[name]
	delete(f.values, name)
	return value, present
}

// optionalText returns nil for a missing field, and "" for null.
func (f *fields) optionalText(name string) *string {
	value, present := f.take(name)
	if !present {
		return nil
	}
	return new(f.textOf(name, value))
}

func (f *fields) textOf(name string, value any) (text string) {
	switch v := value.(type) {
	case nil:
	case string:
		text = strings.TrimSpace(v)
	case json.Number:
		text = v.String()
	default:
		f.refuse(name, signup.Invalid, "must be a string")
	}
	if len(text) > maxFieldSize || strings.ContainsFunc(text, unicode.IsControl) {
		f.refuse(name, signup.Invalid, fmt.Sprintf("must be one line of at most %d bytes", maxFieldSize))
	}
	return text
}

func (f *fields) text(name string) string {
	value, _ := f.take(name)
	return f.textOf(name, value)
}

func (f *fields) required(name string) string {
	text := f.text(name)
	if text == "" && f.problems[name] == nil {
		f.problems[name] = []string{signup.Mandatory}
	}
	return text
}

// list returns the elements of an array.
func (f *fields) list(name string) []any {
	value, _ := f.take(name)
	list, ok := value.([]any)
	if !ok && value != nil {
		f.refuse(name, signup.Invalid, "must be an array")
	}
	return list
}

func (f *fields) texts(name string) (texts []string) {
	for _, value := range f.list(name) {
		texts = append(texts, f.textOf(name, value))
	}
	return texts
}

// decimal returns 0 for a missing field.
func (f *fields) decimal(name string) price.Decimal {
	text := f.text(name)
	d, err := price.Parse(text)
	if text == "" {
		return price.Int(0)
	} else if err != nil {
		f.refuse(name, signup.Invalid, "must be a decimal number that is not negative")
	}
	return d
}

// optionalTime returns nil for a missing field, and the zero time for null. As in Lago, a time
// without a zone is in UTC.
func (f *fields) optionalTime(name string) *time.Time {
	text := f.optionalText(name)
	if text == nil {
		return nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.Parse(layout, *text); err == nil && t.UnixNano() > 0 && time.Unix(0, t.UnixNano()).Equal(t) {
			return &t
		}
	}
	if *text != "" {
		f.refuse(name, "invalid_date", "must be an RFC 3339 time between 1970 and 2262")
	}
	return new(time.Time)
}

func (f *fields) time(name string) time.Time {
	if t := f.optionalTime(name); t != nil {
		return *t
	}
	return time.Time{}
}

// ignore drops fields that cannot change what a customer pays, with their members.
func (f *fields) ignore(names ...string) {
	maps.DeleteFunc(f.values, func(name string, _ any) bool {
		parent, _, _ := strings.Cut(name, ".")
		return slices.Contains(names, name) || slices.Contains(names, parent)
	})
}

// allow drops the fields that ask for what Creto does anyway.
func (f *fields) allow(neutral object) {
	maps.DeleteFunc(f.values, func(name string, value any) bool {
		want, listed := neutral[name]
		return listed && want == value // want is a string or a bool, so this cannot panic
	})
}

// finish refuses every unread field that is not empty, and returns all problems.
func (f *fields) finish() error {
	for name, value := range f.values {
		if !isEmpty(value) {
			f.refuse(strings.TrimPrefix(name, "/"), signup.Unsupported, "Creto cannot apply this field; remove it")
		}
	}
	if len(f.problems) > 0 {
		return unprocessable(f.problems)
	}
	return nil
}

// isEmpty is false for 0 and for false, which can be choices.
func isEmpty(value any) bool {
	switch v := value.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return value == nil || value == ""
}

// lagoMetadata is an entry of the metadata of a customer or a wallet transaction.
type lagoMetadata struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func (f *fields) metadata(name string) (entries []lagoMetadata) {
	for _, value := range f.list(name) {
		entry, ok := value.(map[string]any)
		if !ok {
			f.refuse(name, signup.Invalid, "must be an array of objects with a key and a value")
		}
		entries = append(entries, lagoMetadata{f.textOf(name, entry["key"]), f.textOf(name, entry["value"])})
	}
	return entries
}
