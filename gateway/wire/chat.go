package wire

import (
	"cmp"
	"io"
	"math/bits"
	"strconv"

	"github.com/creto-systems/creto/meter/genai"
)

var openAI = &Vendor{
	Name: "openai", TierAttribute: "openai.response.service_tier", KeyHeader: "Authorization",
	Headers:   []string{"openai-beta", "x-openai-", "x-codex-", "originator"},
	errorBody: openAIError,
}

func chatAPI() descriptor {
	return descriptor{
		name: "chat", path: "/chat/completions", operation: "chat", family: Chat, vendor: openAI,

		parse: (*parser).typedFields, promptField: "messages",
		fields: chatFields, parts: chatParts, tools: chatTools,
		limitField:  func(l Limits) string { return cmp.Or(l.LimitField, "max_completion_tokens") },
		encodeLimit: (*Request).encodeChatLimit, encode: (*Request).includeUsage,
		tokens: (*Request).generationTokens, prices: (*Request).openAIPrices,
		digestItem: (*digest).element, digestSetting: (*digest).setting,
		toolResults: (*Request).typedToolResults,

		response: func(o *observer, root value) { o.chat(root) },
		relay:    (*observer).relaySSE, event: (*observer).chatEvent, answered: (*observer).allChoicesFinished,
		errorEvent: func(_ *Request, w io.Writer, e *Error) error { return writeEvent(w, "", openAIError(e)) },
		usage:      (*observer).chatUsage,
	}
}

func openAIError(e *Error) map[string]any {
	inner := map[string]any{"type": e.errorType(), "code": e.Code, "message": e.Message, "param": e.param()}
	if e.Status >= 500 {
		inner["type"] = "server_error"
	}
	if len(e.Details) > 0 {
		inner["details"] = e.Details
	}
	return map[string]any{"error": inner}
}

func (r *Request) openAIPrices(b *Bounds) {
	b.InputMeters, b.ServiceTiers = append(r.cacheMeters(true), r.mediaMeters()...), r.serviceTiers()
}

// encodeChatLimit moves the limit to the field that the deployment honors.
func (r *Request) encodeChatLimit(p *patch, root value, l Limits) {
	// OpenAI refuses a request that has both fields.
	switch l.LimitField {
	case "":
		r.encodeTopLevelLimit(p, root, l)
		return
	case "max_tokens":
		p.remove(root, "max_completion_tokens")
	case "max_completion_tokens":
		p.remove(root, "max_tokens")
	}
	p.set(root, l.LimitField, strconv.FormatUint(r.OutputLimit(l), 10))
}

// includeUsage asks for the usage at the end of a stream.
func (r *Request) includeUsage(p *patch, root value) {
	if !r.Stream || r.wantsUsage {
		return
	}
	if options := r.get(root, "stream_options"); options.null() {
		p.set(root, "stream_options", `{"include_usage":true}`)
	} else {
		p.set(options, "include_usage", "true")
	}
}

// chatEvent withholds a usage chunk that the client did not ask for.
func (o *observer) chatEvent(data value) (forward bool) {
	if isDone(data) {
		o.ended = true
		return true
	}
	return !o.chat(data) || o.request.wantsUsage
}

func (o *observer) allChoicesFinished() bool {
	return uint64(bits.OnesCount64(o.finished)) >= max(o.request.choices, 1)
}

func (o *observer) chatUsage() (*genai.Call, string) {
	// Gemini omits the output if it only thought.
	if u := o.usage; u.get("prompt_tokens").null() || u.get("completion_tokens").null() && u.count("total_tokens") == 0 {
		return nil, problemMissing
	}
	return o.convertUsage(o.usage, "completion_tokens")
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
		case "usage_breakdown": // Groq's compound systems, whose tools have no meter
			if !allZero(member) {
				o.problem = problemUnknownCount
			}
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
			o.keepChatCall(call)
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
	o.compareUsage(usage, nested)
	o.setUsage(usage)
	return choices.empty() && !annotated
}

func hasOutput(delta value) bool {
	for key, member := range delta.pairs() {
		if string(key) != `"role"` && !member.empty() {
			return true
		}
	}
	return false
}
