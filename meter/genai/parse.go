package genai

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MaxUsage bounds a provider's usage object, in bytes, and maxTokens any number in it.
const (
	MaxUsage  = 16 << 10
	maxTokens = 1 << 48
)

// ErrUnknown says that a usage object has none of the known shapes.
var ErrUnknown = errors.New("usage object is of no known provider")

// oneCall refuses several models, because a usage event has one.
func oneCall(calls []Call, err error) (*Call, error) {
	if err != nil {
		return nil, err
	}
	if len(calls) > 1 {
		return nil, fmt.Errorf("parse usage: %w", &UnknownCountError{Field: "iterations of model " + calls[1].Model, Value: fmt.Sprint(calls[1].Tokens.Sum())})
	}
	return &calls[0], nil
}

// parseUsage picks the rules by the object's shape, not by its sender: providers host one another's
// models.
func parseUsage(usage []byte, r *response) ([]Call, error) {
	f := new(fields)
	if err := f.addObject("", usage); err != nil {
		return nil, fmt.Errorf("parse usage: %w", err)
	}
	for _, name := range []string{bedrockMetrics, "tool_usage"} {
		if more := r.first(name); more != nil {
			if err := f.addObject(name+".", more); err != nil {
				return nil, fmt.Errorf("parse %s: %w", name, err)
			}
		}
	}
	var calls []Call
	switch {
	case f.has("promptTokenCount", "totalTokenCount"):
		calls = readGoogle(f, generateContent, r)
	case f.has("total_input_tokens"):
		calls = readGoogle(f, interactions, r)
	case f.has("prompt_tokens"), f.has("input_tokens") && f.has(inputDetails...):
		calls = readOpenAI(f)
	case f.has("input_tokens") && (f.has(anthropicFields...) || r.first(bedrockMetrics) != nil):
		calls = readAnthropic(f, r)
	case f.has("input_tokens"):
		calls = readOpenAI(f)
	default:
		return nil, fmt.Errorf("parse usage: %w", unknownShape(f))
	}
	c := &calls[0]
	if r.refusal != nil && c.Tokens.Sum() == c.Tokens.Prompt() && !billsRefusal(f, r.refusal) {
		*c = Call{Model: c.Model}
	}
	c.ServiceTier = Option(f.text("service_tier", "trafficType"))
	c.Speed, c.InferenceGeo = Option(f.text("speed")), Option(f.text("inference_geo"))
	c.SearchContext = Option(f.text("search_context_size"))
	c.WebSearches += f.count("server_tool_use.web_search_requests", "prompt_tokens_details.web_search_requests",
		"server_side_tool_usage_details.web_search_calls", "num_search_queries", "tool_usage.web_search.num_requests")
	// LiteLLM reports Gemini's searches in the prompt details.
	c.Grounded = c.Grounded || f.count("prompt_tokens_details.web_search_requests") > 0
	f.skip("server_tool_use.web_fetch_requests", "server_tool_use.tool_search_requests", "request_count")
	if f.has("server_side_tool_usage_details") {
		f.skip("num_server_side_tools_used") // their total
	}
	if err := f.finish(); err != nil {
		return nil, fmt.Errorf("parse usage: %w", err)
	}
	return calls, nil
}

// addObject records the members of a JSON object under a prefix.
func (f *fields) addObject(prefix string, text []byte) error {
	if len(text) > MaxUsage {
		return fmt.Errorf("%d bytes are more than %d", len(text), MaxUsage)
	}
	object, err := decodeObject(text)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		f.add(prefix+name, prefix+name, object[name], 0)
	}
	return err
}

// decodeObject keeps numbers as text.
func decodeObject(text []byte) (map[string]any, error) {
	if !json.Valid(text) {
		return nil, json.Unmarshal(text, new(json.RawMessage)) // describes the syntax error
	}
	var object map[string]any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&object) != nil {
		return nil, errors.New("not a JSON object")
	}
	return object, nil
}

var (
	inputDetails  = []string{"prompt_tokens_details", "input_tokens_details", "input_token_details"}
	outputDetails = []string{"completion_tokens_details", "output_tokens_details", "output_token_details"}
	// anthropicFields mark the shapes whose input count excludes the cache.
	anthropicFields = []string{
		"cache_read_input_tokens", "cache_creation_input_tokens", "cache_creation", "iterations", "cacheWriteInputTokens", "cacheDetails",
	}
)

// readOpenAI reads the Chat Completions, Responses and Realtime APIs, and the extensions of
// compatible providers and gateways. Details are parts of the counts.
func readOpenAI(f *fields) []Call {
	cachedDetails := f.under(inputDetails, "cached_tokens_details")
	c := counts{
		input:  f.count("prompt_tokens", "input_tokens"),
		output: f.count("completion_tokens", "output_tokens"),
		cacheRead: f.count(append(f.under(inputDetails, "cached_tokens", "cache_read"),
			"cache_read_input_tokens", "prompt_cache_hit_tokens", "cached_tokens", "num_cached_tokens")...),
		cacheWrite: f.count(append(f.under(inputDetails, "cache_write_tokens", "cache_creation_tokens", "cache_creation_input_tokens"),
			"cache_creation_input_tokens", "cache_write_input_tokens")...),
		lifetimes: readLifetimes(f, append(f.under(inputDetails, "cache_write_tokens_details", "cache_creation_token_details", "cache_creation"), "cache_creation")),
		reasoning: f.count(append(f.under(outputDetails, "reasoning_tokens", "thinking_tokens"), "reasoning_tokens")...),
		in:        readMedia(f, inputDetails),
		cached:    readMedia(f, cachedDetails),
		out:       readMedia(f, outputDetails),
	}
	f.skip("prompt_eval_count", "eval_count") // Ollama's names for the input and the output
	f.skip(f.under(inputDetails, "character_count", "image_count")...)
	c.reconcile(f, "total_tokens")
	c.confirm(f, secondReport(f), false)
	// These counts have no price of their own, but they must fit the others.
	f.without("text input", c.input, f.count(f.under(inputDetails, "text_tokens")...))
	f.without("cached text", c.cacheRead, f.count(f.under(cachedDetails, "text_tokens")...))
	f.without("text output", c.output, f.count(f.under(outputDetails, "text_tokens")...))
	f.without("predicted output", c.output,
		f.count(f.under(outputDetails, "accepted_prediction_tokens")...), f.count(f.under(outputDetails, "rejected_prediction_tokens")...))
	missed := f.count(append(f.under(inputDetails, "uncached_tokens", "cache_miss_tokens"), "prompt_cache_miss_tokens")...)
	if sum := missed + c.cacheRead; missed > 0 && sum != c.input && sum+c.written() != c.input {
		f.fail(&InconsistentError{What: "cache hits and misses", Part: sum, All: c.input})
	}
	return []Call{*c.call(f)}
}

func readMedia(f *fields, details []string) media {
	return media{
		audio: f.count(f.under(details, "audio_tokens")...),
		image: f.count(f.under(details, "image_tokens")...),
		video: f.count(f.under(details, "video_tokens")...),
	}
}

func readLifetimes(f *fields, details []string) lifetimes {
	ttl := func(d string) uint64 {
		return f.count(f.under(details, "ephemeral_"+d+"_input_tokens", "ttl_"+d+"_tokens")...)
	}
	return lifetimes{minutes: ttl("5m") + ttl("30m"), hour: ttl("1h"), twelveHours: ttl("12h")}
}

// googleShape names the fields of one of Gemini's APIs. The cache is part of the input; thoughts and
// tool prompts come on top.
type googleShape struct {
	input, tools, cached, thoughts, total     string
	inputModes, toolModes, cachedModes, count string
	output, outputModes                       []string
}

var (
	generateContent = googleShape{
		input: "promptTokenCount", tools: "toolUsePromptTokenCount", cached: "cachedContentTokenCount",
		thoughts: "thoughtsTokenCount", total: "totalTokenCount",
		inputModes: "promptTokensDetails", toolModes: "toolUsePromptTokensDetails", cachedModes: "cacheTokensDetails", count: "tokenCount",
		output:      []string{"candidatesTokenCount", "responseTokenCount"}, // the second is the Live API's
		outputModes: []string{"candidatesTokensDetails", "responseTokensDetails"},
	}
	interactions = googleShape{
		input: "total_input_tokens", tools: "total_tool_use_tokens", cached: "total_cached_tokens",
		thoughts: "total_thought_tokens", total: "total_tokens",
		inputModes: "input_tokens_by_modality", toolModes: "tool_use_tokens_by_modality", cachedModes: "cached_tokens_by_modality", count: "tokens",
		output: []string{"total_output_tokens"}, outputModes: []string{"output_tokens_by_modality"},
	}
)

func readGoogle(f *fields, s googleShape, r *response) []Call {
	modes := func(m *media, whole uint64, lists ...string) {
		var sum uint64
		for _, list := range lists {
			for _, path := range f.list(list) {
				part := new(uint64)
				switch strings.ToLower(f.text(path + ".modality")) {
				case "audio":
					part = &m.audio
				case "image":
					part = &m.image
				case "video":
					part = &m.video
				case "text", "document", "modality_unspecified", "":
				default:
					continue // its count stays unread
				}
				n := f.count(path + "." + s.count)
				*part, sum = *part+n, sum+n
			}
		}
		f.without(lists[0], whole, sum)
	}
	var searches uint64
	for _, path := range f.list("grounding_tool_count") {
		if tool, n := f.text(path+".type"), f.count(path+".count"); tool == "google_search" {
			searches += n
		} else if n > 0 {
			f.fail(&UnknownCountError{Field: path + " of type " + tool, Value: fmt.Sprint(n)})
		}
	}
	tools := f.count(s.tools)
	c := counts{input: f.count(s.input), cacheRead: f.count(s.cached), reasoning: f.count(s.thoughts)}
	c.output = f.count(s.output...) + c.reasoning
	modes(&c.in, c.input, s.inputModes)
	modes(&c.cached, c.cacheRead, s.cachedModes)
	modes(&c.out, c.output, s.outputModes...)
	f.skip("initial_input_tokens")
	if total := f.count(s.total); f.has(s.total) && total != c.input+tools+c.output {
		f.fail(&InconsistentError{What: "prompt, candidates and thoughts", Part: c.input + tools + c.output, All: total})
	}
	// Google does not bill the results of its search as input. It bills those of its other tools.
	queries, onlySearch := r.googleTools()
	if searches = cmp.Or(searches, queries); searches == 0 {
		c.input += tools
		modes(&c.in, tools, s.toolModes)
	} else if modes(new(media), tools, s.toolModes); tools > 0 && !onlySearch {
		f.fail(&UnknownCountError{Field: s.tools + " of Google Search and other tools", Value: fmt.Sprint(tools)})
	}
	call := c.call(f)
	call.WebSearches, call.Grounded = searches, searches > 0
	return []Call{*call}
}

// unknownShape returns ErrUnknown, naming a count that was not understood if there is one.
func unknownShape(f *fields) error {
	if err := f.unread(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return ErrUnknown
}
