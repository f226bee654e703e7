package provider

import "cmp"

// arguments returns the JSON arguments of a tool call.
func (x *exchange) arguments() string {
	return cmp.Or(x.script.Code, x.script.Arguments, `{"text":"`+x.text()+`"}`)
}

// argumentsPiece returns one piece of the arguments in a stream, counting from 1.
func (x *exchange) argumentsPiece(piece int64) string {
	if x.chunks == 1 {
		return x.arguments()
	}
	text := Word
	if piece == 1 {
		text = `{"text":"` + text
	}
	if piece == x.chunks {
		text += `"}`
	}
	return text
}

// chatToolCall returns a Chat message that calls the tool, or the first delta of one.
func (x *exchange) chatToolCall(arguments string) object {
	call := object{"id": x.id("call_"), "type": "function", "function": object{"name": x.script.Tool, "arguments": arguments}}
	if x.req.Stream {
		call["index"] = 0
	}
	return object{"role": "assistant", "content": nil, "refusal": nil, "tool_calls": []object{call}}
}

// functionCallItem returns a Responses output item that calls the tool.
func (x *exchange) functionCallItem(status, arguments string) object {
	if x.script.Code != "" {
		return object{
			"id": x.id("ctc_"), "type": "custom_tool_call", "status": status,
			"call_id": x.id("call_"), "name": x.script.Tool, "input": arguments,
		}
	}
	item := object{
		"id": x.id("fc_"), "type": "function_call", "status": status,
		"call_id": x.id("call_"), "name": x.script.Tool, "arguments": arguments,
	}
	if x.script.Namespace != "" {
		item["namespace"] = x.script.Namespace
	}
	return item
}

// toolUseBlock returns a Messages content block that calls the tool.
func (x *exchange) toolUseBlock(input any) object {
	return object{"type": "tool_use", "id": x.id("toolu_"), "name": x.script.Tool, "input": input}
}
