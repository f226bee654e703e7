package wire

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// Result is what a response says about a call.
type Result struct {
	Call          *genai.Call // nil if the usage is unknown, and for token counts
	ID            string      // the provider's, not sealed
	FinishReasons []string
	// Complete means that the response reached its proper end or the provider's own error event.
	Complete bool
	// Problem says why the usage is unknown. It is one of a few fixed phrases.
	Problem string
	// Failed means that the provider reported an error in place of the final usage. Stopped means that
	// it was its own error before any output, and Rejected that it had not counted any tokens either.
	Failed, Stopped, Rejected bool
	// Partial is the usage that the provider reported before the call failed or the stream broke.
	Partial *genai.Call
	// ToolCalls has the IDs of the calls that the response asks the client to run.
	ToolCalls []string
	Carried
}

// ReachedLimit reports whether the output limit cut the reply short.
func (r Result) ReachedLimit() bool {
	return slices.ContainsFunc(r.FinishReasons, func(reason string) bool {
		return reason == "length" || reason == "max_tokens" || reason == "max_output_tokens"
	})
}

// The values of Result.Problem.
const (
	problemMalformed    = "malformed response"
	problemTruncated    = "truncated stream"
	problemTooLarge     = "stream event too large"
	problemFailed       = "provider error"
	problemMissing      = "missing usage"
	problemInconsistent = "inconsistent usage"
	problemUnknownCount = "unknown usage count"
	problemOneChoice    = "usage of only one choice"
	problemUnmetered    = "server tool without a meter"
)

// ReadResponse reads the body of a successful response that is not a stream. It returns the body
// for the client, which has sealed IDs.
func (r *Request) ReadResponse(body []byte, ids IDs) (out []byte, res Result) {
	root := trim(body)
	if root.kind() != '{' || !wellFormed(root) {
		return body, Result{Problem: problemMalformed}
	}
	o := observer{request: r, ids: ids, patch: patch{doc: body}}
	switch r.API {
	case Chat, Embeddings:
		o.chat(root)
	case Responses, Compact:
		o.response(root, true)
	case Messages:
		o.message(root)
	case CountTokens, InputTokens:
		return body, Result{Complete: true}
	}
	o.ended = true
	return o.patch.result(), o.result()
}

// wellFormed accepts invalid UTF-8, since a model can stop in the middle of a character.
func wellFormed(v value) bool { return jsontext.Value(v).IsValid(jsontext.AllowInvalidUTF8(true)) }

// An observer collects the usage from a response or from the events of a stream, and seals IDs.
// It copies what it keeps, because a stream reuses its buffer.
type observer struct {
	request *Request
	ids     IDs
	patch   patch // of the current body or event

	id, model, tier string
	finishReasons   []string
	finished        uint64 // a bit for each finished choice, up to 64
	usage           value
	searches        []string // web_search_call items
	slotTokens      string   // llama.cpp's timings.predicted_n
	carried         Carried
	toolCalls       []string
	signature       []byte // of the current thinking block

	output   bool   // the model has started to answer
	ended    bool   // the final event arrived
	failed   bool   // the provider reported an error
	doubtful bool   // the error can be a proxy's
	partial  bool   // more output followed the usage, or can follow it
	problem  string // the usage cannot be trusted

	lastID, lastSealed, lastQuoted string
}

// describe reads a member that all APIs have in common.
func (o *observer) describe(name []byte, v value) {
	keep := func(field *string) {
		text := v.unquote()
		if len(text) > 0 && len(text) <= kind.MaxDimSize && string(text) != *field &&
			!slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c > '~' }) {
			*field = string(text)
		}
	}
	switch string(name) {
	case "id":
		keep(&o.id)
	case "model":
		keep(&o.model)
	case "service_tier":
		keep(&o.tier)
	}
}

func (o *observer) finish(reason value) {
	if !reason.empty() && len(o.finishReasons) < maxChoices {
		o.finishReasons = append(o.finishReasons, cmp.Or(word(reason), "other"))
	}
}

// seal replaces an ID and returns the new one. Consecutive events usually repeat the same one.
func (o *observer) seal(id value) string {
	text := id.unquote()
	if len(text) == 0 {
		return ""
	}
	if string(text) != o.lastID {
		o.lastID = string(text)
		o.lastSealed = o.ids.Seal(o.lastID)
		o.lastQuoted = quote(o.lastSealed)
	}
	o.patch.replace(id, o.lastQuoted)
	return o.lastSealed
}

// chat reads a Chat response or chunk, or an Embeddings response. It reports whether the object
// has usage and nothing else for the client.
func (o *observer) chat(v value) (onlyUsage bool) {
	var usage, nested, choices value
	annotated := false
	for key, member := range v.pairs() {
		if member.null() {
			continue
		}
		switch name := key.unquote(); string(name) {
		case "usage":
			usage = member
		case "choices":
			choices = member
		case "error":
			annotated = true
			o.fail(member)
		case "x_groq":
			nested = member.get("usage")
		case "prompt_filter_results", "moderation":
			annotated = true
		case "timings":
			o.slotTokens = string(member.get("predicted_n"))
		default:
			o.describe(name, member)
		}
	}
	for choice := range choices.elements() {
		reply := choice.get("delta")
		if reply.null() {
			reply = choice.get("message")
		}
		for call := range reply.get("tool_calls").elements() {
			o.propose(call.get("id"))
		}
		if reason := choice.get("finish_reason"); !reason.empty() {
			o.finish(reason)
			o.finished |= 1 << choice.count("index")
			if own := choice.get("usage"); !own.empty() && o.request.choices < 2 { // Moonshot
				nested = own
			}
		}
		if (o.usage != nil || !o.output) && (hasOutput(choice.get("delta")) || hasOutput(choice.get("message"))) {
			o.partial, o.output = true, true
		}
	}
	if usage.empty() {
		if !nested.empty() {
			o.setUsage(nested)
		}
		return false
	}
	o.setUsage(usage)
	return choices.empty() && !annotated
}

// answered reports whether the model has finished, although the stream's last event may be missing.
func (o *observer) answered() bool {
	if o.request.API == Chat {
		return uint64(bits.OnesCount64(o.finished)) >= max(o.request.choices, 1)
	}
	return o.request.API == Messages && len(o.finishReasons) > 0
}

func hasOutput(delta value) bool {
	for key, member := range delta.pairs() {
		if string(key) != `"role"` && !member.empty() {
			return true
		}
	}
	return false
}

// responseEvent reads an event of a Responses stream.
func (o *observer) responseEvent(v value) {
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

// message reads a Messages response, or the message in a stream's first event.
func (o *observer) message(v value) {
	for key, member := range v.pairs() {
		name := key.unquote()
		o.describe(name, member)
		switch string(name) {
		case "id":
			if o.carried.SealedID = member.text(); o.request.has(sealsMessageID) {
				o.carried.SealedID = o.seal(member)
			}
		case "content":
			for block := range member.elements() {
				o.startBlock(block)
			}
			o.endBlock()
		case "context_management":
			o.contextEdits(member)
		case "stop_reason":
			o.finish(member)
		case "error":
			o.fail(member)
		case "usage":
			if !member.empty() {
				o.setUsage(member)
			}
		}
	}
}

// messageEvent reads an event of a Messages stream.
func (o *observer) messageEvent(v value) {
	switch string(v.get("type").unquote()) {
	case "message_start":
		if o.usage != nil {
			o.problem = problemInconsistent
		}
		o.message(v.get("message"))
		o.partial = true
	case "content_block_start":
		o.partial = true
		o.startBlock(v.get("content_block"))
	case "content_block_delta":
		o.partial, o.output = true, true
		o.extendSignature(v.get("delta"))
	case "content_block_stop":
		o.endBlock()
	case "message_delta":
		o.endBlock()
		o.contextEdits(v.get("context_management"))
		o.contextEdits(v.get("delta").get("context_management"))
		o.finish(v.get("delta").get("stop_reason"))
		o.updateUsage(v.get("usage"))
	case "message_stop":
		o.ended = true
	case "error":
		o.failed = true
		o.fail(v.get("error"))
	}
}

func (o *observer) result() Result {
	res := Result{ID: o.id, FinishReasons: o.finishReasons, Complete: o.ended || o.failed, ToolCalls: o.toolCalls, Carried: o.carried}
	// Only the Responses API reports the final usage of a call that failed.
	billedFailure := o.request.API.Family() == Responses && o.ended && o.usage != nil
	switch {
	case o.failed && !billedFailure:
		res.Problem, res.Failed = problemFailed, true
		o.describeFailure(&res)
	case !o.ended:
		res.Problem = problemTruncated
		o.describeFailure(&res)
	case o.problem != "":
		res.Problem = o.problem
	case o.usage == nil || o.partial:
		res.Problem = problemMissing
	default:
		res.Call, res.Problem = o.call()
	}
	return res
}
