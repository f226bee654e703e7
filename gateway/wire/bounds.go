package wire

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// Limits are what an operator declares about a deployment.
type Limits struct {
	ContextWindow    uint64 // the most tokens in one prompt; 0 if unknown
	DefaultOutput    uint64 // the output limit of a request that states none
	TemplateOverhead uint64 // tokens that the server adds to each prompt
	ImageTokens      uint64 // the most tokens of one image; 0 means the context window
	// LimitField is the Chat field that the server honors as the output limit. If it is empty, the
	// client's field is kept, and the default is sent as max_completion_tokens.
	LimitField string
	// AllowFields lists entries of Bounds.Unbounded that cannot raise the cost on this deployment.
	AllowFields []string
	// ForwardUnknown estimates the cost of unknown fields and of compaction instead of leaving it
	// unbounded.
	ForwardUnknown bool
	// SearchTokens is the estimated size of one web search's results. 0 leaves searches unbounded.
	SearchTokens uint64
	// HostedSearch estimates tool search, and web search without a limit. It adds that limit where the
	// API has one.
	HostedSearch bool
	// ReturnsImages means that the model can answer with images without being asked.
	ReturnsImages bool

	// The gateway sets the rest for one request.

	History     *History // what the provider has already counted; it can be nil
	Counted     uint64   // the provider's estimate of the whole prompt, with a margin; 0 if none
	MaxOutput   uint64   // lowers the output limit, if not 0
	MaxSearches uint64   // lowers the limit on searches, if not 0; it needs HostedSearch
}

// MinOutput is the output limit below which the gateway never lowers a request's.
const MinOutput = 4096

// OutputLimit returns the output limit of one choice as [Request.Encode] sends it.
func (r *Request) OutputLimit(l Limits) uint64 {
	if r.noOutput {
		return 0
	}
	limit := cmp.Or(r.limit, l.DefaultOutput)
	if l.MaxOutput == 0 || r.refusesLimit {
		return limit
	}
	floor := uint64(MinOutput)
	if r.API.descriptor().compacts { // nothing enforces this limit, so leave room for a long summary
		floor *= 4
	} else if r.thinkingBudget > 0 { // providers refuse a limit that is not above the budget
		floor = max(floor, add(r.thinkingBudget, MinOutput/4))
	}
	return min(limit, max(l.MaxOutput, floor))
}

// StatedLimit returns the output limit that the client sent, or 0.
func (r *Request) StatedLimit() uint64 { return r.limit }

// Bounds are the most tokens that a request can use, and the prices that can apply to them. In
// each list, the first entry is what the request asks for. The others apply only where the provider
// offers them.
type Bounds struct {
	Input, Output uint64 // totals over all inputs and choices
	Prompt        uint64 // the longest single prompt, which selects the long-context price

	InputMeters, OutputMeters []string

	// These are dimension values as package genai records them; "" is the default.
	ServiceTiers        []string
	Speed, InferenceGeo string
	// InferenceGeos starts with InferenceGeo. If a request names no region, a setting of the
	// provider account chooses it.
	InferenceGeos []string

	// Unbounded lists, in order, what has no bound on its cost: top-level fields by name, and
	// types with a prefix, as in tools.web_search, content.video_url or input.program.
	Unbounded []string
	// Estimated lists, in the same form, what the bounds only estimate. Unknown is the part of it
	// that the gateway does not know.
	Estimated, Unknown []string
	Searches           uint64 // web searches
	SearchContext      string
	SearchTool         string
	ToolSearches       uint64
	// LacksCount means that the size of the prompt is unknown, and that it has reasoning or a stored
	// ID whose count could be missing.
	LacksCount bool
}

// Bounds returns the bounds of the request as [Request.Encode] sends it with the same limits.
func (r *Request) Bounds(l Limits) Bounds {
	if r.API.Counts() {
		return Bounds{}
	}
	b := Bounds{Speed: genai.Option(r.speed), InferenceGeo: genai.Option(r.geo)}
	b.InferenceGeos = []string{b.InferenceGeo}
	d := r.API.descriptor()
	d.tokens(r, &b, l)
	d.prices(r, &b)
	return b
}

// generationTokens bounds a request that has one prompt and generates output.
func (r *Request) generationTokens(b *Bounds, l Limits) {
	l = r.withHostedSearch(l)
	passes := r.sortUnbounded(b, l)
	window := cmp.Or(l.ContextWindow, math.MaxUint64)
	prompt := r.promptBound(l)
	if l.Counted > 0 && l.Counted < min(prompt, window) {
		prompt, b.Estimated = l.Counted, append(b.Estimated, "the provider's token count")
	}
	b.LacksCount = prompt == unknownSize && r.has(hasOpaque)
	if prompt == unknownSize && l.ContextWindow == 0 {
		prompt, b.Unbounded = add(r.size, l.TemplateOverhead), append(b.Unbounded, "context_window")
	}
	// The model reads the prompt again after each search.
	results := multiply(b.Searches, l.SearchTokens)
	b.Prompt = min(window, add(prompt, results))
	b.Input = add(multiply(min(window, prompt), add(passes, b.Searches)), results)
	if l.HostedSearch {
		b.Input = add(b.Input, r.hostedInput(b, l, min(window, prompt)))
	}

	limit := r.OutputLimit(l)
	if r.API.descriptor().compacts {
		b.Estimated = append(b.Estimated, "compaction without an output limit")
	}
	if limit == 0 && !r.noOutput {
		b.Unbounded = append(b.Unbounded, r.API.descriptor().limitField(l))
	}
	// Predicted tokens that the model rejects are billed as output.
	b.Output = multiply(add(limit, r.prediction), r.choices*passes)
	if r.API.Anthropic() {
		// The limit applies to each pass, and each search starts one. A pass that ends in a search is
		// short, and reserving a high limit for each would take a day's budget.
		b.Output = add(b.Output, multiply(min(limit, MinOutput), b.Searches+b.ToolSearches))
	}
	b.OutputMeters = []string{kind.TokensOutput, kind.TokensReasoning}
	if r.has(audioOutput) {
		b.OutputMeters = append(b.OutputMeters, kind.TokensAudioOutput)
	}
	slices.Sort(b.Unbounded)
}

// cacheMeters returns the meters of text input, including the cache writes that the request asks
// for. If automatic is set, the provider also writes to its cache without being asked.
func (r *Request) cacheMeters(automatic bool) []string {
	meters := []string{kind.TokensInput, kind.TokensCacheRead}
	if r.has(cacheWrite) || automatic {
		meters = append(meters, kind.TokensCacheWrite)
	}
	if r.has(cacheWriteHour) {
		meters = append(meters, kind.TokensCacheWriteHour)
	}
	if r.has(cacheWrite12Hours) {
		meters = append(meters, kind.TokensCacheWrite12Hours)
	}
	return meters
}

// mediaMeters returns the meters of the request's images and audio.
func (r *Request) mediaMeters() (meters []string) {
	if r.has(imageInput) {
		meters = append(meters, kind.TokensImageInput, kind.TokensCacheReadImage)
	}
	if r.has(audioInput) {
		meters = append(meters, kind.TokensAudioInput, kind.TokensCacheReadAudio)
	}
	return meters
}

// serviceTiers returns the tiers that the provider can choose. Without a stated tier, a setting of
// the provider account can select priority processing. The gateway reserves for that and does not
// pin the tier, because compatible servers reject the field or name their default differently.
func (r *Request) serviceTiers() []string {
	switch tier := genai.Option(r.tier); {
	case r.tier == "" || r.tier == "auto":
		return []string{"", "priority"}
	case tier == "" || tier == "standard_only":
		return []string{""}
	case tier == "fast": // OpenAI reports it as priority
		return []string{"priority", "fast", ""}
	default: // a server can ignore or downgrade the tier
		return []string{tier, ""}
	}
}

// add returns a+b, or the largest uint64 on overflow.
func add(a, b uint64) uint64 { return a + min(b, math.MaxUint64-a) }

// multiply returns a*b, or the largest uint64 on overflow.
func multiply(a, b uint64) uint64 {
	if high, low := bits.Mul64(a, b); high == 0 {
		return low
	}
	return math.MaxUint64
}
