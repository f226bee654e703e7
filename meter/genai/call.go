package genai

import (
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// Call is one call of a model. [Call.Quantities] and [Call.Dims] make its usage event.
type Call struct {
	Provider, Model string // empty if the response or span does not say
	Tokens          Tokens

	// CachedAudio and CachedImage are parts of Tokens.CacheRead that have their own prices.
	CachedAudio, CachedImage uint64
	// LongestPrompt is set if the call ran the model several times. It then selects the
	// long-context price in place of the sum of the input tokens.
	LongestPrompt uint64

	WebSearches uint64
	// Grounded says that the call searched and its provider may charge per call, not per search.
	Grounded bool

	// These select among a model's prices. Each is empty for the provider's default.
	ServiceTier, Speed, InferenceGeo, SearchContext string
	// SearchTool is the OpenAI tool that made the searches: WebSearch, WebSearchPreview or empty.
	SearchTool string
}

// DimSearchTool is the dimension that selects the fee of OpenAI's web search, and these are its values.
const (
	DimSearchTool    = "search_tool"
	WebSearch        = "web_search"
	WebSearchPreview = "web_search_preview"
)

// AddSearchTool returns the value of DimSearchTool for a request that also has a tool of this type,
// given the value so far. A response does not say which tool searched, so the dearer preview wins.
func AddSearchTool(value, toolType string) string {
	switch {
	case strings.HasPrefix(toolType, WebSearchPreview):
		return WebSearchPreview
	case value == "" && (toolType == WebSearch || strings.HasPrefix(toolType, WebSearch+"_2")):
		return WebSearch
	}
	return value
}

// promptThresholds are the prompt sizes at which providers change prices, and round numbers between
// them. The odd ones serve providers whose higher price starts at the round number itself. Recording
// the exact size would give every call its own group on an invoice.
var promptThresholds = []uint64{
	4_000, 8_000, 16_000, 32_000, 50_000, 64_000, 90_000, 100_000, 127_999, 128_000, 150_000, 199_999,
	200_000, 250_000, 252_000, 256_000, 272_000, 300_000, 400_000, 500_000, 512_000, 1_000_000,
}

// PromptThresholds returns the values that the prompt_above dimension can have, ascending.
func PromptThresholds() []uint64 { return slices.Clone(promptThresholds) }

// Quantities returns everything that the call used, ascending by meter and without zeros.
func (c *Call) Quantities() []verify.Quantity {
	t := c.Tokens
	audio := min(c.CachedAudio, t.CacheRead)
	image := min(c.CachedImage, t.CacheRead-audio)
	t.CacheRead -= audio + image
	out := append(t.Quantities(),
		verify.Quantity{Meter: kind.TokensCacheReadAudio, N: audio},
		verify.Quantity{Meter: kind.TokensCacheReadImage, N: image},
		verify.Quantity{Meter: kind.WebSearches, N: c.WebSearches})
	if c.Grounded {
		out = append(out, verify.Quantity{Meter: kind.GroundedPrompts, N: 1})
	}
	slices.SortFunc(out, func(a, b verify.Quantity) int { return strings.Compare(a.Meter, b.Meter) })
	return slices.DeleteFunc(out, func(q verify.Quantity) bool { return q.N == 0 })
}

// Dims returns the dimensions of the call's usage event, ascending by name.
func (c *Call) Dims() []kind.Dim {
	var out []kind.Dim
	for _, d := range [...]kind.Dim{
		{Name: kind.DimInferenceGeo, Value: c.InferenceGeo},
		{Name: kind.DimModel, Value: c.Model},
		{Name: kind.DimPromptAbove, Value: c.promptAbove()},
		{Name: kind.DimProvider, Value: c.Provider},
		{Name: kind.DimSearchContext, Value: c.SearchContext},
		{Name: DimSearchTool, Value: c.SearchTool},
		{Name: kind.DimServiceTier, Value: c.ServiceTier},
		{Name: kind.DimSpeed, Value: c.Speed},
	} {
		if d.Value != "" {
			out = append(out, d)
		}
	}
	return out
}

func (c *Call) promptAbove() string {
	size := c.LongestPrompt
	if size == 0 {
		size = c.Tokens.Prompt()
	}
	i, _ := slices.BinarySearch(promptThresholds, size)
	if i == 0 {
		return ""
	}
	return strconv.FormatUint(promptThresholds[i-1], 10)
}

// Option normalizes a provider's name for a service tier, speed or region. Defaults become empty.
func Option(name string) string {
	switch name = strings.TrimPrefix(strings.ToLower(name), "on_demand_"); name {
	case "default", "standard", "auto", "on_demand", "unspecified", "traffic_type_unspecified", "global", "not_available", "medium":
		return ""
	}
	return name
}
