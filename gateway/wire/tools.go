package wire

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
)

// maxResultStart is how much of a tool result's text a [ToolResult] keeps.
const maxResultStart = 512

// A ToolResult is the result of a tool call that the client ran.
type ToolResult struct {
	CallID string
	// Name and Input describe the call. They are empty unless the request repeats it.
	Name, Input string
	// Start is the beginning of the result's text.
	Start   string
	IsError bool
}

// ToolResults returns the results that the model has not seen: those after its last message.
func (r *Request) ToolResults() []ToolResult {
	if read := r.API.descriptor().toolResults; read != nil {
		return read(r)
	}
	return nil
}

// typedToolResults is a descriptor's toolResults for OpenAI's and Anthropic's formats.
func (r *Request) typedToolResults() []ToolResult {
	var results []ToolResult
	for _, item := range slices.Backward(r.items) {
		v := item.text
		role, itemType := v.get("role").text(), v.get("type").text()
		callType, isOutput := strings.CutSuffix(itemType, "_output")
		switch {
		case role == "assistant" || itemType == "reasoning":
			slices.Reverse(results)
			if r.API.Family() != Responses && len(results) > 0 {
				nameResults(results, v)
			}
			return results
		case role == "tool" || role == "function":
			results = append(results, ToolResult{CallID: v.get("tool_call_id").text(), Start: textStart(v.get("content"))})
		case r.API.Family() == Messages:
			first := len(results)
			for block := range v.get("content").elements() {
				if block.get("type").text() == "tool_result" {
					results = append(results, ToolResult{
						CallID: block.get("tool_use_id").text(), Start: textStart(block.get("content")), IsError: block.get("is_error").kind() == 't',
					})
				}
			}
			slices.Reverse(results[first:])
		case isOutput && clientCalls[callType]:
			results = append(results, ToolResult{CallID: v.get("call_id").text(), Start: textStart(v.get("output"))})
		case clientCalls[itemType]:
			id := v.get("call_id").text()
			// The result is near, unless there are more than any caller accepts.
			for i := len(results) - 1; i >= max(len(results)-kind.MaxToolCalls, 0); i-- {
				if results[i].CallID == id {
					results[i].Name, results[i].Input = v.get("name").text(), v.get("input").text()
				}
			}
		}
	}
	slices.Reverse(results)
	return results
}

// nameResults copies the tools' names from the message that called them.
func nameResults(results []ToolResult, message value) {
	names := map[string]string{}
	for block := range message.get("content").elements() {
		if block.get("type").text() == "tool_use" && len(names) < kind.MaxToolCalls {
			names[block.get("id").text()] = block.get("name").text()
		}
	}
	for call := range message.get("tool_calls").elements() {
		if len(names) < kind.MaxToolCalls {
			names[call.get("id").text()] = call.get("function").get("name").text()
		}
	}
	for i := range results {
		results[i].Name = names[results[i].CallID]
	}
}

// clientCalls has the types of the Responses API's items that ask the client to run something.
// The type of each one's result ends in _output.
var clientCalls = map[string]bool{
	"function_call": true, "custom_tool_call": true, "local_shell_call": true, "shell_call": true, "apply_patch_call": true, "computer_call": true,
}

// textStart returns the beginning of a string, or of the text parts of a list.
func textStart(content value) string {
	text := content.unquote()
	for part := range content.elements() {
		if len(text) < maxResultStart {
			text = append(text, part.get("text").unquote()...)
		}
	}
	return string(text[:min(len(text), maxResultStart)])
}

// propose records the ID of a tool call in the response.
func (o *observer) propose(id value) {
	if text := id.text(); text != "" && len(o.toolCalls) < kind.MaxToolCalls && !slices.Contains(o.toolCalls, text) {
		o.toolCalls = append(o.toolCalls, text)
	}
}
