package wire

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file translates the messages and tools of every API to the Chat API's format.

// chatRoles maps other APIs' roles to those that the Chat API has always had.
var chatRoles = map[string]string{
	"assistant": "assistant", "model": "assistant", "system": "system", "developer": "system", "tool": "tool", "function": "tool",
}

// A chatMessage is a message that is being built.
type chatMessage struct {
	role   string
	callID value    // of a tool's result
	text   []byte   // the inside of a JSON string
	calls  [][]byte // JSON objects
}

// addText appends a string, or the JSON text of another value, as a line.
func (m *chatMessage) addText(v value) {
	if v = asString(v); len(m.text) > 0 && !v.empty() {
		m.text = append(m.text, `\n`...)
	}
	m.text = append(m.text, v[1:len(v)-1]...)
}

// asString returns a string as it is, and the JSON text of another value as a string.
func asString(v value) value {
	if v.kind() == '"' {
		return v
	}
	return quoteBytes(v)
}

// first returns the first of the named members that is not null.
func (c *collector) first(v value, names ...string) value {
	for _, name := range names {
		if member := c.get(v, name); !member.null() {
			return member
		}
	}
	return nil
}

// message adds a message, an input item or a system prompt. An empty role means that v names it.
func (c *collector) message(role string, v value) {
	m := chatMessage{role: cmp.Or(role, chatRoles[c.get(v, "role").text()]), callID: c.get(v, "tool_call_id")}
	c.block(&m, v, 0)
	for _, file := range c.files {
		m.addText(file)
	}
	if m.role == "" {
		if m.role = "user"; len(m.calls) > 0 || c.get(v, "type").text() == "reasoning" {
			m.role = "assistant"
		}
	}
	if len(m.text)+len(m.calls) > 0 {
		c.addMessage(&m)
	}
}

func (c *collector) addMessage(m *chatMessage) {
	var more []byte
	if m.role == "tool" {
		more = slices.Concat([]byte(`,"tool_call_id":`), asString(m.callID))
	}
	if len(m.calls) > 0 {
		more = slices.Concat(more, []byte(`,"tool_calls":[`), bytes.Join(m.calls, []byte(",")), []byte("]"))
	}
	c.add(FieldMessages, slices.Concat([]byte(`{"role":"`+m.role+`","content":"`), m.text, []byte(`"`), more, []byte("}")))
}

// block adds content of any shape to m.
func (c *collector) block(m *chatMessage, v value, depth int) {
	if depth > maxTextDepth || c.full() {
		return
	}
	switch kind := c.get(v, "type").text(); {
	case v.kind() == '"':
		m.addText(v)
	case v.kind() == '[':
		for element := range c.elements(v) {
			c.block(m, element, depth+1)
		}
	case strings.HasSuffix(kind, "tool_use"), strings.HasSuffix(kind, "_call"):
		c.toolCall(m, v)
	case strings.HasSuffix(kind, "tool_result"), strings.HasSuffix(kind, "_call_output"):
		c.toolResult(v, depth)
	default:
		for key, member := range c.pairs(v) {
			if name := foldName(key.text()); !member.null() && (name != "data" || kind == "text") { // other data is Base64
				c.blockMember(m, name, member, depth+1)
			}
		}
	}
}

func (c *collector) blockMember(m *chatMessage, name string, v value, depth int) {
	switch name {
	case "functioncall", "tooluse":
		c.toolCall(m, v)
	case "toolcalls":
		for call := range c.elements(v) {
			c.toolCall(m, call)
		}
	case "functionresponse", "toolresult":
		c.toolResult(v, depth)
	case "tools": // a conversation can add tools
		c.tool(v, depth)
	case "tool":
		c.tool(c.get(v, "definition"), depth)
	case "data", "json":
		m.addText(v)
	default:
		if textRules[name] == holdsText {
			c.block(m, v, depth)
		}
	}
}

func (c *collector) toolCall(m *chatMessage, v value) {
	if c.full() {
		return
	}
	id := c.first(v, "call_id", "toolUseId", "id")
	if inner := c.first(v, "function", "custom"); inner != nil {
		v = inner
	}
	arguments := c.first(v, "arguments", "input", "args", "action", "operation")
	if arguments == nil {
		arguments = value("{}")
	}
	head := fmt.Appendf(nil, `{"id":%s,"type":"function","function":{"name":%s,"arguments":`, asString(id), asString(c.first(v, "name", "type")))
	call := slices.Concat(head, asString(arguments), []byte("}}"))
	c.add(FieldToolCalls, call)
	m.calls = append(m.calls, call)
}

func (c *collector) toolResult(v value, depth int) {
	m := chatMessage{role: "tool", callID: c.first(v, "tool_use_id", "toolUseId", "call_id", "id")}
	if response := c.first(v, "response"); response != nil {
		m.addText(response)
	}
	c.block(&m, c.first(v, "content", "output"), depth+1)
	c.addMessage(&m)
}

// tool adds a definition, or a group of them. A tool with a name becomes a function, so that a service
// finds every name in one place.
func (c *collector) tool(v value, depth int) {
	if depth > maxTextDepth || c.full() {
		return
	}
	for element := range c.elements(v) {
		c.tool(element, depth+1)
	}
	switch inner := c.first(v, "function", "custom", "toolSpec", "functionDeclarations", "function_declarations", "tools"); {
	case v.kind() != '{', c.get(v, "cachePoint") != nil:
	case inner.kind() == '{' || inner.kind() == '[':
		c.tool(inner, depth+1)
	case c.get(v, "name").kind() != '"':
		c.add(FieldTools, bytes.Clone(v))
	default:
		schema := c.first(v, "parameters", "input_schema", "parametersJsonSchema", "parameters_json_schema")
		if converse := c.first(c.get(v, "inputSchema"), "json"); converse != nil {
			schema = converse
		}
		if schema.kind() != '{' {
			schema = value("{}")
		}
		c.add(FieldTools, slices.Concat([]byte(`{"type":"function","function":{"name":`), c.get(v, "name"),
			[]byte(`,"description":`), asString(c.first(v, "description")), []byte(`,"parameters":`), schema, []byte("}}")))
	}
}
