package platform

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"slices"
)

// An object is the members of a JSON object, in order. The values keep their original bytes.
type object []member

type member struct {
	name  string
	value []byte
}

// parseObject reports false unless text is one valid JSON object without duplicate keys.
func parseObject(text []byte) (o object, ok bool) {
	d := jsontext.NewDecoder(bytes.NewBuffer(text))
	if start, err := d.ReadToken(); err != nil || start.Kind() != '{' {
		return nil, false
	}
	for d.PeekKind() == '"' {
		key, err := d.ReadToken()
		if err != nil {
			return nil, false
		}
		name := key.String()
		value, err := d.ReadValue()
		if err != nil {
			return nil, false
		}
		end := int(d.InputOffset())
		o = append(o, member{name, text[end-len(value) : end]})
	}
	if _, err := d.ReadToken(); err != nil {
		return nil, false
	}
	if _, err := d.ReadToken(); err != io.EOF {
		return nil, false
	}
	return o, true
}

// get returns nil if the member is absent.
func (o object) get(name string) []byte {
	for _, m := range o {
		if m.name == name {
			return m.value
		}
	}
	return nil
}

// child returns a member that is an object, or nil.
func (o object) child(name string) object {
	child, _ := parseObject(o.get(name))
	return child
}

// text returns a member that is a string, or "".
func (o object) text(name string) (s string) {
	_ = json.Unmarshal(o.get(name), &s)
	return s
}

func (o *object) remove(names ...string) {
	*o = slices.DeleteFunc(*o, func(m member) bool { return slices.Contains(names, m.name) })
}

// set replaces or appends a member.
func (o *object) set(name string, value []byte) {
	o.remove(name)
	*o = append(*o, member{name, value})
}

func (o object) encode() []byte {
	size := len("{}")
	for _, m := range o {
		size += len(m.name) + len(`"":,`) + len(m.value)
	}
	out := append(make([]byte, 0, size), '{')
	for i, m := range o {
		if i > 0 {
			out = append(out, ',')
		}
		out, _ = jsontext.AppendQuote(out, m.name) // the name is valid UTF-8
		out = append(append(out, ':'), m.value...)
	}
	return append(out, '}')
}

// marshal encodes strings, numbers, bytes and collections of them, which cannot fail. It does not
// escape HTML, so that a key in a provider's message can still be found and redacted.
func marshal(v any) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}
