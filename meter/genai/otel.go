package genai

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The names of a span's counts after "gen_ai.usage.": the current convention first, then earlier
// ones and those of widely used instrumentations.
var (
	spanInput     = []string{"input_tokens", "prompt_tokens", "prompt"}
	spanOutput    = []string{"output_tokens", "completion_tokens", "completion"}
	spanCacheRead = []string{
		"cache_read.input_tokens", "cache_read_tokens", "cached_tokens", "cached_input_tokens", "input_tokens.cached",
		"input_cached_tokens", "prompt_details.cache_read", "details.cache_read_tokens", "details.cache_read_input_tokens",
	}
	spanCacheWrite = []string{
		"cache_write.input_tokens", "cache_creation.input_tokens", "cache_write_tokens", "cache_creation_tokens", "input_tokens.cache_write",
		"prompt_details.cache_write", "details.cache_write_tokens", "details.cache_creation_input_tokens",
	}
	spanReasoning = []string{
		"reasoning.output_tokens", "reasoning_tokens", "output_tokens.reasoning", "completion_details.reasoning", "details.reasoning_tokens",
	}
)

// FromAttributes reads the attributes of a span that follows OpenTelemetry's GenAI conventions. The
// counts of cache, reasoning and modalities are parts of those of input and output there. A span
// without counts is ErrUnknown.
func FromAttributes(attributes map[string]any) (*Call, error) {
	f := new(fields)
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		// Instrumentations also put counts under other prefixes, such as "llm.usage.".
		for _, marker := range []string{".usage.", ".token_count."} {
			if _, path, ok := strings.Cut(name, marker); ok {
				f.add(path, name, attributes[name], 0)
				break
			}
		}
	}
	if !f.has(slices.Concat(spanInput, spanOutput, spanCacheRead, spanCacheWrite, spanReasoning)...) {
		return nil, fmt.Errorf("find usage: %w", unknownShape(f))
	}
	modes := func(suffix string) media {
		f.skip("text." + suffix)
		return media{audio: f.count("audio." + suffix), image: f.count("image." + suffix), video: f.count("video." + suffix)}
	}
	n := counts{
		input: f.count(spanInput...), output: f.count(spanOutput...), reasoning: f.count(spanReasoning...),
		cacheRead: f.count(spanCacheRead...), cacheWrite: f.count(spanCacheWrite...),
		lifetimes: readLifetimes(f, []string{"cache_creation", "cache_write"}),
		in:        modes("input_tokens"), cached: modes("cache_read.input_tokens"), out: modes("output_tokens"),
	}
	if totals := []string{"total_tokens", "total"}; f.has(totals...) {
		n.reconcile(f, totals...)
	}
	c := n.call(f)
	c.WebSearches = f.count("server_tool_use.web_search_requests", "web_search_requests")
	text := func(name string) string { return f.dimension(name, attributes[name]) }
	c.Provider = cmp.Or(text("gen_ai.provider.name"), text("gen_ai.system"))
	c.Model = cmp.Or(text("gen_ai.response.model"), text("gen_ai.request.model"))
	c.ServiceTier = Option(cmp.Or(
		text("openai.response.service_tier"), text("gen_ai.openai.response.service_tier"), text("gen_ai.response.service_tier"), f.text("service_tier"),
		text("openai.request.service_tier"), text("gen_ai.openai.request.service_tier"), text("gen_ai.request.service_tier")))
	if err := f.finish(); err != nil {
		return nil, fmt.Errorf("read span: %w", err)
	}
	return c, nil
}
