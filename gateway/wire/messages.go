package wire

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

const statusOverloaded = 529

var anthropic = &Vendor{
	Name: "anthropic", TierAttribute: "gen_ai.response.service_tier", KeyHeader: "X-Api-Key",
	Headers:        []string{"anthropic-", "x-claude-code-", "x-app"},
	DefaultHeaders: map[string]string{"Anthropic-Version": "2023-06-01"},
	errorBody:      anthropicError,
}

func messagesAPI() descriptor {
	return descriptor{
		name: "messages", path: "/messages", operation: "chat", family: Messages, vendor: anthropic,

		parse: (*parser).typedFields, promptField: "messages",
		fields: messagesFields, parts: messagesParts, tools: messagesTools,
		limitField: fixedField("max_tokens"), encodeLimit: (*Request).encodeTopLevelLimit,
		tokens: (*Request).generationTokens, prices: (*Request).messagesPrices,
		digestItem: (*digest).element, digestSetting: (*digest).setting,
		toolResults: (*Request).typedToolResults,

		countAPI: CountTokens, countField: "input_tokens",
		countRequest: keepFields("messages model output_config output_format system thinking tool_choice tools"),

		response: (*observer).message,
		relay:    (*observer).relaySSE, event: (*observer).messageEvent,
		answered:   func(o *observer) bool { return len(o.finishReasons) > 0 },
		errorEvent: func(_ *Request, w io.Writer, e *Error) error { return writeEvent(w, "error", anthropicError(e)) },
		usage:      (*observer).inputOutputUsage, earlyUsage: true,
	}
}

func countTokensAPI() descriptor {
	d := messagesAPI().counter("count_tokens", "/messages/count_tokens")
	d.operation = d.name
	return d
}

func anthropicError(e *Error) map[string]any {
	errorType := e.errorType()
	switch status := e.Status; {
	case status == http.StatusPaymentRequired:
		errorType = "billing_error"
	case status == http.StatusNotFound:
		errorType = "not_found_error"
	case status == http.StatusRequestEntityTooLarge:
		errorType = "request_too_large"
	case status == http.StatusGatewayTimeout:
		errorType = "timeout_error"
	case status == statusOverloaded:
		errorType = "overloaded_error"
	case status >= 500:
		errorType = "api_error"
	}
	details := map[string]any{}
	maps.Copy(details, e.Details)
	details["code"] = e.Code
	return map[string]any{"type": "error", "error": map[string]any{"type": errorType, "message": e.Error(), "details": details}}
}

// messagesPrices has no media meters, because Anthropic counts images as plain input.
func (r *Request) messagesPrices(b *Bounds) {
	b.InputMeters, b.ServiceTiers = r.cacheMeters(false), r.serviceTiers()
	if r.geo == "" {
		b.InferenceGeos = append(b.InferenceGeos, "us")
	}
}

// message reads a Messages response, or the message in a stream's first event.
func (o *observer) message(v value) {
	o.readGuardrailAction(v)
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
				o.messageBlock(block)
			}
			o.endBlock()
		case "context_management":
			o.contextEdits(member)
		case "stop_reason":
			o.finish(member)
			o.refusal(v)
		case bedrockMetrics:
			o.addCounts(member)
		case "error":
			o.fail(member)
		case "usage":
			if !member.empty() {
				o.setUsage(member)
			}
		}
	}
}

// messageBlock reads a content block. A fallback block says why the model before it declined.
func (o *observer) messageBlock(v value) {
	o.startBlock(v)
	switch {
	case v.get("type").text() != "fallback":
		o.report.content = true
	case len(o.report.handovers) == kind.MaxCallItems || len(v) > genai.MaxUsage:
		o.problem = problemInconsistent
	default:
		o.report.handovers = append(o.report.handovers, string(v))
	}
}

// refusal reads the object that has a stop reason.
func (o *observer) refusal(v value) {
	if v.get("stop_reason").text() == "refusal" {
		if details := v.get("stop_details"); !details.empty() {
			o.report.refusal = `{"category":` + cmp.Or(string(details.get("category")), "null") + `}`
		}
	}
}

// stopUsage reads the counts that some servers repeat in message_stop.
func (o *observer) stopUsage(usage value) {
	var counts []string
	for _, name := range append([]string{"output_tokens"}, promptCounts...) {
		if member := usage.get(name); !member.null() {
			counts = append(counts, quote(name)+":"+string(member))
		}
	}
	o.addCounts(value("{" + strings.Join(counts, ",") + "}"))
}

// messageEvent reads an event of a Messages stream.
func (o *observer) messageEvent(v value) (forward bool) {
	o.readGuardrailAction(v)
	switch string(v.get("type").unquote()) {
	case "message_start":
		if o.usage != nil {
			o.problem = problemInconsistent
		}
		o.message(v.get("message"))
		o.partial = true
	case "content_block_start":
		o.partial = true
		o.messageBlock(v.get("content_block"))
	case "content_block_delta":
		o.partial, o.output = true, true
		if delta := v.get("delta"); o.calls.open {
			o.calls.extend(len(o.calls.list)-1, delta.get("partial_json"))
		} else {
			o.extendSignature(delta)
		}
	case "content_block_stop":
		o.endBlock()
	case "message_delta":
		o.endBlock()
		o.contextEdits(v.get("context_management"))
		o.contextEdits(v.get("delta").get("context_management"))
		o.finish(v.get("delta").get("stop_reason"))
		o.refusal(v.get("delta"))
		o.updateUsage(v.get("usage"))
	case "message_stop":
		o.ended = true
		o.addCounts(v.get(bedrockMetrics))
		if usage := v.get("usage"); !usage.empty() {
			o.stopUsage(usage)
		}
	case "error":
		o.failed = true
		o.fail(v.get("error"))
	}
	return true
}
