package mcpgate

import (
	"bytes"
	"encoding/json"
)

// Object is a JSON object whose members are passed on unchanged.
type Object map[string]json.RawMessage

// ParseObject returns nil if the text is not a JSON object.
func ParseObject(text json.RawMessage) (o Object) {
	if json.Unmarshal(text, &o) != nil {
		return nil
	}
	return o
}

// Text returns a member that is a string, or "".
func (o Object) Text(name string) (s string) {
	_ = json.Unmarshal(o[name], &s)
	return s
}

// Child returns a member that is an object, or nil.
func (o Object) Child(name string) Object { return ParseObject(o[name]) }

// Marshal encodes values that came from valid JSON, which cannot fail.
func Marshal(v any) json.RawMessage {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return bytes.TrimSpace(b.Bytes())
}
