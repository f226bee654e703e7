package wire

import (
	"cmp"
	"encoding/json/jsontext"
	"slices"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// Result is what a response says about a call.
type Result struct {
	Call          *genai.Call // nil if the usage is unknown, and for token counts
	ID            string      // the provider's, not sealed
	FinishReasons []string
	// Others has the usage of each further model that the provider bills, such as an advisor.
	Others []genai.Call
	// Fallback means that the provider passed the request on to the model of Call.
	Fallback bool
	// Unbilled counts the tokens of search results that the provider reports but does not bill.
	Unbilled uint64
	// Assumed means that the provider reported no count for text, so Call has one token for each byte.
	Assumed bool
	// Complete means that the response reached its proper end or the provider's own error event.
	Complete bool
	// Problem says why the usage is unknown. It is one of a few fixed phrases.
	Problem string
	// Failed means that the provider reported an error in place of the final usage. Stopped means that
	// it was its own error before any output, and Rejected that it had not counted any tokens either.
	Failed, Stopped, Rejected bool
	// ProviderFault is set if the response is malformed, or has an error that blames the provider or the
	// account. It names the fault without quoting the provider.
	ProviderFault string
	// Partial is the usage that the provider reported before the call failed or the stream broke.
	Partial *genai.Call
	// ToolCalls has the IDs of the calls that the response asks the client to run.
	ToolCalls []string
	// Calls has those calls whole if the request asks for that. Only OpenAI's and Anthropic's formats have it.
	Calls []ToolCall
	// Guardrail is unknown without Source.Guardrail.
	Guardrail GuardrailVerdict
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
func (r *Request) ReadResponse(from Source, body []byte, ids IDs) (out []byte, res Result) {
	root := trim(body)
	if root.kind() != '{' || !wellFormed(root) {
		return body, Result{Problem: problemMalformed, ProviderFault: "not JSON"}
	}
	if r.API.Counts() {
		return body, Result{Complete: true}
	}
	if r.API.CloudEmbeddings() {
		return body, r.readEmbeddings(from.Header, root)
	}
	o := observer{request: r, ids: ids, source: from, patch: patch{doc: body}}
	o.addHeaderCounts(from.Header)
	r.API.descriptor().response(&o, root)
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
	source  Source
	patch   patch // of the current body or event

	id, model, tier string
	finishReasons   []string
	finished        uint64 // a bit for each finished choice, up to 64
	usage           value
	mostOutput      uint64 // in any usage object so far
	report          report
	others          []genai.Call // see Result.Others
	unbilled        uint64
	searches        []string // web_search_call items, or Gemini's queries as JSON strings
	slotTokens      string   // llama.cpp's timings.predicted_n
	carried         Carried
	toolCalls       []string
	calls           keptCalls
	guardrail       GuardrailVerdict // of InvokeModel
	signature       []byte           // of the current thinking block

	output   bool // the model has started to answer
	ended    bool // the final event arrived
	failed   bool // the provider reported an error
	doubtful bool // the error can be a proxy's

	providerFault string // see Result.ProviderFault
	partial       bool   // more output followed the usage, or can follow it
	problem       string // the usage cannot be trusted

	lastID, lastSealed, lastQuoted string

	told progress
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

func (o *observer) result() Result {
	res := Result{ID: o.id, FinishReasons: o.finishReasons, Complete: o.ended || o.failed, ToolCalls: o.toolCalls, Calls: o.calls.list, Carried: o.carried}
	res.Guardrail = o.guardrailVerdict()
	res.ProviderFault = o.providerFault
	billedFailure := o.request.API.descriptor().billsFailures && o.ended && o.usage != nil
	switch {
	case o.failed && !billedFailure:
		res.Problem, res.Failed = problemFailed, true
		o.describeFailure(&res)
	case !o.ended:
		res.Problem = problemTruncated
		o.describeFailure(&res)
	case o.problem != "":
		res.Problem = o.problem
	case o.blockedByGuardrail():
		res.Call = &genai.Call{}
	case o.usage == nil || o.partial:
		res.Problem = problemMissing
	default:
		if res.Call, res.Problem = o.call(); res.Call != nil {
			res.Others, res.Fallback, res.Unbilled = o.others, o.fellBack(), o.unbilled
		}
	}
	return res
}
