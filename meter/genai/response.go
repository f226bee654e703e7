package genai

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxEnvelopes bounds how deep a response can be wrapped.
const maxEnvelopes = 3

// object is a JSON object whose values are not decoded yet.
type object map[string]json.RawMessage

// ParseResponse reads a call from a provider's whole response, from the last event of its stream,
// or from one line of batch results. A response does not name its provider: set Provider if you
// know it. An object without usage is read as the attributes of a span.
//
// It refuses a response that bills several models; use [ParseCalls] for those.
func ParseResponse(answer []byte) (*Call, error) { return ParseResponseFor(answer) }

// ParseResponseFor is [ParseResponse] with any names of the requested model. Bedrock's Converse does
// not name the model, but the meaning of its counts depends on it.
func ParseResponseFor(answer []byte, models ...string) (*Call, error) {
	return oneCall(ParseCalls(answer, models...))
}

// ParseCalls is [ParseResponseFor] for a response that can bill several models, as with Claude's
// advisor tool or server-side fallback. The first call is that of the model that answered. It has
// no tokens if the provider does not bill them.
func ParseCalls(answer []byte, models ...string) ([]Call, error) {
	var top object
	if err := json.Unmarshal(answer, &top); err != nil {
		if _, wrongType := errors.AsType[*json.UnmarshalTypeError](err); wrongType {
			return nil, errors.New("parse answer: not a JSON object")
		}
		return nil, fmt.Errorf("parse answer: %w", err)
	}
	r, batch, inMetadata := top, top.first("custom_id") != nil, false
	for range maxEnvelopes + 1 {
		if usage := r.first("usage", "usageMetadata", "usage_metadata"); usage != nil {
			return readResponse(newResponse(r, models, inMetadata), usage, batch)
		}
		inner := r.first("response", "interaction", "result", "body")
		if inMetadata = inner == nil && r.first("metadata") != nil; inMetadata {
			inner = r.first("metadata")
		}
		if inner == nil && batch {
			// Outside a batch, "message" is the first event of a stream, whose counts are not final.
			inner = r.first("message")
		}
		if r = decode[object](inner); r == nil {
			break
		}
	}
	attributes, err := decodeObject(answer)
	if err != nil {
		return nil, fmt.Errorf("parse answer: %w", err)
	}
	c, err := FromAttributes(attributes)
	if err != nil {
		return nil, err
	}
	return []Call{*c}, nil
}

// A response has what decides the meaning of a usage object from outside it.
type response struct {
	object
	models         []string
	converseStream bool
	refusal        object   // Claude's stop_details, if it refused before any output
	handovers      []object // the trigger of each of Claude's fallback blocks
}

func newResponse(o object, models []string, inMetadata bool) *response {
	r := &response{object: o, models: append([]string{decode[string](o["model"])}, models...)}
	r.converseStream = (inMetadata || o.first("metrics") != nil) && o.first("output", "stopReason") == nil
	stop := o
	if delta := decode[object](o["delta"]); delta != nil {
		stop = delta
	}
	if decode[string](stop["stop_reason"]) == "refusal" {
		r.refusal = decode[object](stop["stop_details"])
	}
	for _, block := range decode[[]object](o["content"]) {
		if decode[string](block["type"]) == "fallback" {
			r.handovers = append(r.handovers, decode[object](block["trigger"]))
		} else {
			r.refusal = nil
		}
	}
	return r
}

// modelIs reports whether a name of the model contains one of the words.
func (r *response) modelIs(words ...string) bool {
	names := strings.ToLower(strings.Join(r.models, " "))
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(names, word) })
}

func readResponse(r *response, usage []byte, batch bool) ([]Call, error) {
	calls, err := parseUsage(usage, r)
	if err != nil {
		return nil, err
	}
	var f fields
	c := &calls[0]
	c.Model = cmp.Or(c.Model, f.dimension("model", decode[any](r.first("model", "modelVersion", "model_version"))))
	tier := r.first("service_tier", "serviceTier")
	if bedrock := decode[object](tier); bedrock != nil {
		tier = bedrock.first("type")
	}
	c.ServiceTier = cmp.Or(c.ServiceTier, Option(f.dimension("service_tier", decode[any](tier))))
	if batch {
		c.ServiceTier = "batch"
	}
	if f.err != nil {
		return nil, fmt.Errorf("parse answer: %w", f.err)
	}
	if c.WebSearches == 0 {
		countSearches(r.object, c)
	}
	if c.WebSearches > 0 {
		for _, tool := range decode[[]object](r.object["tools"]) { // OpenAI repeats the request's tools
			c.SearchTool = AddSearchTool(c.SearchTool, decode[string](tool["type"]))
		}
	}
	// OpenAI's Images API does not always itemize its output, which is all images.
	if data := decode[[]object](r.object["data"]); len(data) > 0 && data[0].first("b64_json", "url") != nil && c.Tokens.ImageOutput == 0 {
		c.Tokens.ImageOutput, c.Tokens.Output = c.Tokens.Output, 0
	}
	for i := 1; i < len(calls); i++ {
		calls[i].InferenceGeo = c.InferenceGeo
		if c.ServiceTier == "batch" { // a commitment to the priority tier covers only one model
			calls[i].ServiceTier = c.ServiceTier
		}
	}
	return calls, nil
}

// countSearches counts the web searches that OpenAI reports outside the usage object.
func countSearches(r object, c *Call) {
	for _, item := range decode[[]object](r["output"]) {
		if decode[string](item["type"]) != "web_search_call" || decode[string](item["status"]) == "failed" {
			continue
		}
		// Opening a page or looking for text in it is not a search.
		if action := decode[string](decode[object](item["action"])["type"]); action == "" || action == "search" {
			c.WebSearches++
		}
	}
}

// googleTools counts the search queries in a Gemini response. onlySearch means that the response
// shows its tools, and that none of Google's other tools ran.
func (r *response) googleTools() (queries uint64, onlySearch bool) {
	onlySearch = r.first("candidates", "steps", "outputs") != nil
	for _, candidate := range decode[[]object](r.first("candidates")) {
		grounding := decode[object](candidate.first("groundingMetadata", "grounding_metadata"))
		web, images := grounding.first("webSearchQueries", "web_search_queries"), grounding.first("imageSearchQueries", "image_search_queries")
		for _, query := range append(decode[[]string](web), decode[[]string](images)...) {
			if query != "" {
				queries++
			}
		}
		parts := decode[[]object](decode[object](candidate["content"])["parts"])
		chunks := decode[[]object](grounding.first("groundingChunks", "grounding_chunks"))
		onlySearch = onlySearch && len(decode[object](candidate.first("urlContextMetadata", "url_context_metadata"))) == 0 &&
			!slices.ContainsFunc(append(parts, chunks...), func(o object) bool {
				return o.first("executableCode", "executable_code", "retrievedContext", "retrieved_context", "maps") != nil
			})
	}
	for _, step := range decode[[]object](r.first("steps", "outputs")) { // of the Interactions API
		tool, isCall := strings.CutSuffix(decode[string](step["type"]), "_call")
		onlySearch = onlySearch && (!isCall || tool == "google_search" || tool == "function")
	}
	return queries, onlySearch
}

// first returns the first of the named values that is present and not null.
func (o object) first(names ...string) json.RawMessage {
	for _, name := range names {
		if v := o[name]; v != nil && string(v) != "null" {
			return v
		}
	}
	return nil
}

// decode returns the zero value if the JSON is missing or has another type: providers use the same
// field names for different things.
func decode[T any](text json.RawMessage) T {
	var v, zero T
	if len(text) == 0 || json.Unmarshal(text, &v) != nil { // most are missing, and an error allocates
		return zero
	}
	return v
}
