package genai

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
)

// maxEnvelopes bounds how deep a response can be wrapped.
const maxEnvelopes = 3

// object is a JSON object whose values are not decoded yet.
type object map[string]json.RawMessage

// ParseResponse reads a call from a provider's whole response, from the last event of its stream,
// or from one line of batch results. A response does not name its provider: set Provider if you
// know it. An object without usage is read as the attributes of a span.
func ParseResponse(answer []byte) (*Call, error) {
	var top object
	if err := json.Unmarshal(answer, &top); err != nil {
		if _, wrongType := errors.AsType[*json.UnmarshalTypeError](err); wrongType {
			return nil, errors.New("parse answer: not a JSON object")
		}
		return nil, fmt.Errorf("parse answer: %w", err)
	}
	r, batch := top, top.first("custom_id") != nil
	for range maxEnvelopes + 1 {
		if usage := r.first("usage", "usageMetadata", "usage_metadata"); usage != nil {
			return readResponse(r, usage, batch)
		}
		inner := r.first("response", "interaction", "result", "body", "metadata")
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
	return FromAttributes(attributes)
}

func readResponse(r object, usage []byte, batch bool) (*Call, error) {
	c, err := parseUsage(usage)
	if err != nil {
		return nil, err
	}
	var f fields
	c.Model = f.dimension("model", decode[any](r.first("model", "modelVersion", "model_version")))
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
		countSearches(r, c)
	}
	// OpenAI's Images API does not always itemize its output, which is all images.
	if data := decode[[]object](r["data"]); len(data) > 0 && data[0].first("b64_json", "url") != nil && c.Tokens.ImageOutput == 0 {
		c.Tokens.ImageOutput, c.Tokens.Output = c.Tokens.Output, 0
	}
	return c, nil
}

// countSearches counts the web searches that OpenAI and Gemini report outside the usage object.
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
	for _, candidate := range decode[[]object](r["candidates"]) {
		grounding := decode[object](candidate.first("groundingMetadata", "grounding_metadata"))
		for _, query := range decode[[]string](grounding.first("webSearchQueries", "web_search_queries")) {
			if query != "" {
				c.WebSearches, c.Grounded = c.WebSearches+1, true
			}
		}
	}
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
	if json.Unmarshal(text, &v) != nil {
		return zero
	}
	return v
}
