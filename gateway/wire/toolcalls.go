package wire

import (
	"slices"

	"github.com/creto-systems/creto/meter/kind"
)

// maxKeptArguments limits the arguments of the calls in one response or request. No model writes as much.
const maxKeptArguments = 1 << 20

// A ToolCall is a call that a response asks the client to run.
type ToolCall struct {
	ID, Name string

	// The arguments are a JSON object, or else the inside of a JSON string. Few are ever read, so they
	// are not decoded before that.
	object, escaped []byte
	unreadable      bool
	position        uint64 // in a stream of the Chat API
}

// NewToolCall returns a call whose Arguments returns text and ok.
func NewToolCall(id, name string, text []byte, ok bool) ToolCall {
	return ToolCall{ID: id, Name: name, object: text, unreadable: !ok}
}

// Arguments returns the model's text, which is JSON unless the tool takes plain text. It returns false if
// they were too large to keep, or came as Gemini's partialArgs. It is empty if the format is not known.
func (c *ToolCall) Arguments() (text []byte, ok bool) {
	if len(c.escaped) > 0 {
		return value(slices.Concat([]byte{'"'}, c.escaped, []byte{'"'})).unquote(), !c.unreadable
	}
	return c.object, !c.unreadable
}

// Size returns about how many bytes the call holds.
func (c *ToolCall) Size() int { return len(c.ID) + len(c.Name) + cap(c.object) + cap(c.escaped) }

// keptCalls copies the tool calls of a response or a request.
type keptCalls struct {
	list []ToolCall
	size int
	open bool // the last one is the current block of a Messages or Converse stream
}

// callID returns the ID of a content block, an output item or an element of tool_calls.
func callID(v value) string {
	for _, name := range []string{"call_id", "toolUseId"} {
		if id := v.get(name); !id.empty() {
			return id.text()
		}
	}
	return v.get("id").text()
}

// add copies a call in any format, unless it has the call already.
func (k *keptCalls) add(id string, v value) (added bool) {
	if id == "" || len(k.list) == kind.MaxToolCalls || slices.ContainsFunc(k.list, func(c ToolCall) bool { return c.ID == id }) {
		return false
	}
	k.list = append(k.list, ToolCall{ID: id, position: v.count("index")})
	k.read(len(k.list)-1, v)
	return true
}

// read adds the name and the arguments in v to a call.
func (k *keptCalls) read(i int, v value) {
	c := &k.list[i]
	for key, member := range v.pairs() {
		switch string(key) {
		case `"function"`, `"custom"`:
			k.read(i, member)
		case `"name"`:
			if !member.empty() {
				c.Name = member.text()
			}
		case `"action"`, `"operation"`: // of a built-in tool of the Responses API, which has no name
			c.Name = v.get("type").text()
			k.extend(i, member)
		case `"input"`, `"arguments"`, `"args"`:
			k.extend(i, member)
		}
	}
}

// extend adds an object or a part of a string to a call's arguments.
func (k *keptCalls) extend(i int, v value) {
	c := &k.list[i]
	switch k.size += len(v); {
	case k.size > maxKeptArguments:
		c.unreadable = true
	case v.kind() == '{':
		c.object = slices.Clone(v)
	case v.kind() == '"' && len(v) > 2:
		c.escaped = append(c.escaped, v[1:len(v)-1]...)
	}
}

// keepCall copies a content block or an output item, if the request asks for that.
func (o *observer) keepCall(v value) {
	o.calls.open = o.request.KeepToolCalls && o.calls.add(callID(v), v)
}

// keepChatCall copies an element of tool_calls. In a stream, only the first part of a call has its ID.
func (o *observer) keepChatCall(v value) {
	if !o.request.KeepToolCalls || o.calls.add(callID(v), v) {
		return
	}
	for i, c := range slices.Backward(o.calls.list) {
		if c.position == v.count("index") {
			o.calls.read(i, v)
			return
		}
	}
}

// keepConverseCall copies a toolUse block. In a stream, only the block's start has the call's ID.
func (o *observer) keepConverseCall(v value) {
	if callID(v) != "" {
		o.keepCall(v)
	} else if o.calls.open {
		o.calls.extend(len(o.calls.list)-1, v.get("input"))
	}
}

// keepGeminiCall copies the first piece of a functionCall.
func (o *observer) keepGeminiCall(v value) {
	if !o.request.KeepToolCalls || !o.calls.add(geminiCallID(v), v) {
		return
	}
	if string(v.get("willContinue")) == "true" || !v.get("partialArgs").empty() {
		o.calls.list[len(o.calls.list)-1].unreadable = true
	}
}

// CompleteToolCalls adds names and arguments to the calls whose results a request has, if it repeats them.
func (r *Request) CompleteToolCalls(calls []ToolCall) {
	missing := make(map[string]int, len(calls))
	for i, c := range calls {
		missing[c.ID] = i
	}
	kept := keptCalls{list: calls}
	take := func(v value) {
		if i, ok := missing[callID(v)]; ok {
			kept.read(i, v)
			delete(missing, calls[i].ID)
		}
	}
	if r.API.Family() == GenerateContent { // a call need not have the ID of its result
		for _, result := range geminiToolResults(r) {
			if i, ok := missing[result.CallID]; ok {
				kept.extend(i, value(result.Input))
			}
		}
		return
	}
	for _, item := range slices.Backward(r.items) {
		if len(missing) == 0 {
			return
		}
		v := item.text
		if clientCalls[v.get("type").text()] {
			take(v)
		}
		for call := range v.get("tool_calls").elements() {
			take(call)
		}
		for block := range v.get("content").elements() {
			if block.get("type").text() == "tool_use" {
				take(block)
			} else if call := block.get("toolUse"); !call.null() {
				take(call)
			}
		}
	}
}
