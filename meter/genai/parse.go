package genai

import (
	"bytes"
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

// Parse reads the tokens in the usage object of a provider's response: OpenAI's and compatible
// ones, Anthropic's, Gemini's or Bedrock's. Use [ParseResponse] to get everything that affects the
// price. An error is ErrUnknown, an *InconsistentError, an *UnknownCountError, or about the JSON.
func Parse(usage []byte) (Tokens, error) {
	c, err := parseUsage(usage)
	if err != nil {
		return Tokens{}, err
	}
	return c.Tokens, nil
}

// parseUsage picks the rules by the object's shape, not by its sender: providers host one another's
// models.
func parseUsage(usage []byte) (*Call, error) {
	if len(usage) > MaxUsage {
		return nil, fmt.Errorf("parse usage: %d bytes are more than %d", len(usage), MaxUsage)
	}
	object, err := decodeObject(usage)
	if err != nil {
		return nil, fmt.Errorf("parse usage: %w", err)
	}
	f := new(fields)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		f.add(name, name, object[name], 0)
	}
	var c *Call
	switch {
	case f.has("promptTokenCount", "totalTokenCount"):
		c = readGoogle(f, generateContent)
	case f.has("total_input_tokens"):
		c = readGoogle(f, interactions)
	case f.has("prompt_tokens"), f.has("input_tokens") && f.has(inputDetails...):
		c = readOpenAI(f)
	case f.has("input_tokens") && f.has(anthropicFields...):
		c = readAnthropic(f)
	case f.has("input_tokens"):
		c = readOpenAI(f)
	default:
		return nil, fmt.Errorf("parse usage: %w", unknownShape(f))
	}
	c.ServiceTier = Option(f.text("service_tier", "trafficType"))
	c.Speed, c.InferenceGeo = Option(f.text("speed")), Option(f.text("inference_geo"))
	c.SearchContext = Option(f.text("search_context_size"))
	c.WebSearches += f.count("server_tool_use.web_search_requests", "prompt_tokens_details.web_search_requests",
		"server_side_tool_usage_details.web_search_calls", "num_search_queries")
	// LiteLLM reports Gemini's searches in the prompt details.
	c.Grounded = c.Grounded || f.count("prompt_tokens_details.web_search_requests") > 0
	if err := f.finish(); err != nil {
		return nil, fmt.Errorf("parse usage: %w", err)
	}
	return c, nil
}

// decodeObject keeps numbers as text.
func decodeObject(text []byte) (map[string]any, error) {
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, err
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
func readOpenAI(f *fields) *Call {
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
	f.skip("prompt_cache_miss_tokens", "prompt_eval_count")
	f.skip(f.under(inputDetails, "uncached_tokens", "cache_miss_tokens", "character_count", "image_count")...)
	f.skip(f.under(outputDetails, "accepted_prediction_tokens", "rejected_prediction_tokens")...)
	c.reconcile(f, "total_tokens")
	return c.call(f)
}

func readMedia(f *fields, details []string) media {
	f.skip(f.under(details, "text_tokens")...)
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

// readAnthropic reads Anthropic's Messages API and Bedrock's Converse API, where the cache's tokens
// come on top of the input.
func readAnthropic(f *fields) *Call {
	c := anthropicCounts(f, "")
	c.reasoning = f.count(f.under(outputDetails, "thinking_tokens", "reasoning_tokens")...)
	f.skip(f.under(outputDetails, "text_tokens")...)
	if f.has("total_tokens") {
		// Senders disagree on whether the total includes the cache.
		if total := f.count("total_tokens"); total != c.input+c.output && total != f.count("input_tokens")+c.output {
			f.fail(&InconsistentError{What: "input and output", Part: c.input + c.output, All: total})
		}
	}
	var longest, messages uint64
	top, iterations := c.input+c.output, f.list("iterations")
	for _, path := range iterations {
		step := anthropicCounts(f, path)
		longest = max(longest, step.input)
		switch name := f.text(path + ".type"); name {
		case "message": // included in the top-level counts
			messages += step.input + step.output
		case "compaction":
			c.input, c.output = c.input+step.input, c.output+step.output
			c.cacheRead, c.cacheWrite = c.cacheRead+step.cacheRead, c.cacheWrite+step.cacheWrite
			c.lifetimes.minutes += step.lifetimes.minutes
			c.lifetimes.hour += step.lifetimes.hour
			c.lifetimes.twelveHours += step.lifetimes.twelveHours
		default:
			// Advisor and fallback iterations run another model, and a usage event has only one.
			f.fail(&UnknownCountError{Field: path + " of type " + name, Value: fmt.Sprint(step.input + step.output)})
		}
	}
	f.without("message iterations", top, messages)
	call := c.call(f)
	if len(iterations) > 1 {
		call.LongestPrompt = longest
	}
	return call
}

func anthropicCounts(f *fields, path string) counts {
	at := []string{path}
	c := counts{
		output:    f.count(path + ".output_tokens"),
		lifetimes: readLifetimes(f, f.under(at, "cache_creation")),
	}
	for _, detail := range f.list(path + ".cacheDetails") {
		switch f.text(detail + ".ttl") {
		case "5m", "30m":
			c.lifetimes.minutes += f.count(detail + ".inputTokens")
		case "1h":
			c.lifetimes.hour += f.count(detail + ".inputTokens")
		case "12h":
			c.lifetimes.twelveHours += f.count(detail + ".inputTokens")
		}
	}
	c.cacheRead = f.count(f.under(at, "cache_read_input_tokens", "cacheReadInputTokenCount")...)
	c.cacheWrite = max(c.lifetimes.sum(), f.count(f.under(at, "cache_creation_input_tokens", "cacheWriteInputTokens", "cacheWriteInputTokenCount")...))
	c.input = f.count(path+".input_tokens") + c.cacheRead + c.cacheWrite
	return c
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

func readGoogle(f *fields, s googleShape) *Call {
	modes := func(lists ...string) (m media) {
		for _, list := range lists {
			for _, path := range f.list(list) {
				switch count := path + "." + s.count; strings.ToLower(f.text(path + ".modality")) {
				case "audio":
					m.audio += f.count(count)
				case "image":
					m.image += f.count(count)
				case "video":
					m.video += f.count(count)
				case "text", "document", "modality_unspecified", "":
					f.count(count)
				}
			}
		}
		return m
	}
	c := counts{
		input: f.count(s.input) + f.count(s.tools), cacheRead: f.count(s.cached), reasoning: f.count(s.thoughts),
		in: modes(s.inputModes, s.toolModes), cached: modes(s.cachedModes), out: modes(s.outputModes...),
	}
	c.output = f.count(s.output...) + c.reasoning
	f.skip("initial_input_tokens")
	if total := f.count(s.total); f.has(s.total) && total != c.input+c.output {
		f.fail(&InconsistentError{What: "prompt, candidates and thoughts", Part: c.input + c.output, All: total})
	}
	call := c.call(f)
	for _, path := range f.list("grounding_tool_count") {
		if tool, n := f.text(path+".type"), f.count(path+".count"); tool == "google_search" {
			call.WebSearches += n
		} else if n > 0 {
			f.fail(&UnknownCountError{Field: path + " of type " + tool, Value: fmt.Sprint(n)})
		}
	}
	call.Grounded = call.WebSearches > 0
	return call
}

// unknownShape returns ErrUnknown, naming a count that was not understood if there is one.
func unknownShape(f *fields) error {
	if err := f.unread(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return ErrUnknown
}
