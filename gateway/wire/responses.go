package wire

import (
	"io"
	"maps"
)

func responsesAPI() descriptor {
	return descriptor{
		name: "responses", path: "/responses", operation: "chat", family: Responses, vendor: openAI,

		parse: (*parser).typedFields, promptField: "input", optionalPrompt: true,
		fields: responsesFields, parts: responsesParts, tools: responsesTools,
		limitField: fixedField("max_output_tokens"), encodeLimit: (*Request).encodeTopLevelLimit,
		tokens: (*Request).generationTokens, prices: (*Request).openAIPrices,
		digestItem: (*digest).element, digestSetting: (*digest).setting, storesResponses: true,
		toolResults: (*Request).typedToolResults,

		countAPI: InputTokens, countField: "input_tokens",
		countRequest: keepFields("input instructions model parallel_tool_calls previous_response_id reasoning text tool_choice tools"),

		response: func(o *observer, root value) { o.response(root, true) },
		relay:    (*observer).relaySSE, event: (*observer).responseEvent, errorEvent: responsesErrorEvent,
		usage: (*observer).inputOutputUsage, billsFailures: true,
	}
}

func compactAPI() descriptor {
	d := responsesAPI()
	d.name, d.path = "compact", "/responses/compact"
	d.compacts, d.neverStreams, d.storesResponses = true, true, false
	d.limitField, d.encodeLimit = fixedField("max_tokens"), nil
	return d
}

func responsesErrorEvent(_ *Request, w io.Writer, e *Error) error {
	// The documented event has these fields, but the SDKs raise only if it also has "error".
	body := openAIError(e)
	maps.Copy(body, map[string]any{"type": "error", "code": e.Code, "message": e.Message, "param": e.param(), "sequence_number": 0})
	return writeEvent(w, "error", body)
}

// WriteFailedResponse writes the response.failed event that can follow a Responses stream's error
// event. Its response has only the status and the error.
func WriteFailedResponse(w io.Writer, e *Error) error {
	response := openAIError(e)
	response["status"] = "failed"
	return writeEvent(w, "response.failed", map[string]any{"type": "response.failed", "response": response})
}

// responseEvent reads an event of a Responses stream.
func (o *observer) responseEvent(v value) (forward bool) {
	var name []byte
	var response, item, failure value
	for key, member := range v.pairs() {
		switch string(key.unquote()) {
		case "type":
			name = member.unquote()
		case "response":
			response = member
		case "item":
			item = member
		case "item_id", "response_id":
			o.seal(member)
		case "error":
			failure = member
		case "delta":
			o.output = true
		}
	}
	o.fail(failure)
	if !item.null() {
		o.item(item, string(name) == "response.output_item.done")
	}
	switch string(name) {
	case "response.completed", "response.incomplete", "response.failed":
		if !wellFormed(v) {
			o.problem = problemMalformed
		}
		o.response(response, true)
		o.ended = true
	case "error":
		if failure.empty() {
			o.fail(v)
		}
	default:
		o.response(response, false)
	}
	return true
}

// response reads a response object of the Responses API. Only the final one has the usage.
func (o *observer) response(v value, final bool) {
	var status, reason, usage, output, failure value
	for key, member := range v.pairs() {
		name := key.unquote()
		o.describe(name, member)
		switch string(name) {
		case "id":
			o.carried.SealedID = o.seal(member)
		case "previous_response_id":
			o.seal(member)
		case "prompt_cache_options":
			o.seal(member.get("comparison_response_id"))
		case "output":
			output = member
			for item := range member.elements() {
				o.item(item, final)
			}
		case "status":
			status = member
		case "error":
			failure = member
		case "incomplete_details":
			reason = member.get("reason")
		case "usage":
			usage = member
		case "tool_usage":
			if final && !allZero(member) {
				o.report.toolUsage = string(member)
			}
		}
	}
	if !final || status.text() == "queued" || status.text() == "in_progress" {
		return
	}
	if reason.empty() {
		reason = status
	}
	o.finish(reason)
	o.failed = o.failed || status.text() == "failed"
	o.fail(failure)
	if !usage.empty() {
		o.setUsage(usage)
	}
	o.searches = nil
	for item := range output.elements() {
		switch item.get("type").text() {
		case "web_search_call":
			o.searches = append(o.searches, string(item))
		case "code_interpreter_call", "file_search_call", "image_generation_call":
			o.problem = problemUnmetered // billed on top of the usage
		}
	}
}
