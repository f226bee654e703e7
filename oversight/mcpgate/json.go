package mcpgate

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"io"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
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

// parseStrictObject is ParseObject, but also returns nil if a name is repeated at any depth or the
// text is not valid Unicode. It reads the text once, and the members share its memory.
func parseStrictObject(text json.RawMessage) Object {
	d := jsontext.NewDecoder(bytes.NewBuffer(text))
	if start, err := d.ReadToken(); err != nil || start.Kind() != '{' {
		return nil
	}
	o := Object{}
	for {
		token, err := d.ReadToken()
		if err != nil {
			return nil
		}
		if token.Kind() == '}' {
			break
		}
		name := token.String()
		value, err := d.ReadValue()
		if err != nil {
			return nil
		}
		end := int(d.InputOffset())
		o[name] = text[end-len(value) : end : end]
	}
	if _, err := d.ReadToken(); err != io.EOF {
		return nil
	}
	return o
}

// Unambiguous reports whether a text is a JSON object that every parser reads in the same way.
func Unambiguous(text json.RawMessage) bool { return parseStrictObject(text) != nil }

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

// encodeMessage returns the same bytes as jsonrpc.EncodeMessage, but is faster for large parameters.
func encodeMessage(msg jsonrpc.Message) ([]byte, error) {
	req, ok := msg.(*jsonrpc.Request)
	if !ok || len(req.Params) == 0 {
		return jsonrpc.EncodeMessage(msg)
	}
	head, err := jsonrpc.EncodeMessage(&jsonrpc.Request{ID: req.ID, Method: req.Method})
	if err != nil {
		return nil, err
	}
	line := append(bytes.TrimSuffix(head, []byte("}")), `,"params":`...)
	line, err = jsontext.AppendFormat(line, req.Params,
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true), jsontext.EscapeForJS(true))
	if err != nil {
		return nil, err
	}
	return append(line, '}'), nil
}
