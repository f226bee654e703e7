package gateway

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// unlistedOutput is the default output limit of an OpenAI or Gemini model that is newer than the
// price list. Other servers can refuse a limit above their model's, so they get defaultOutput.
const unlistedOutput = 32_000

// limitsOn returns the limits of the exchange's request on a target.
func (x *exchange) limitsOn(t target) wire.Limits {
	return t.limitsFor(x.r.Header, x.request.Betas()...)
}

// limitsFor returns the target's limits. Anthropic's context betas lift a model's usual window.
func (t target) limitsFor(caller http.Header, bodyBetas ...string) wire.Limits {
	limits := wire.Limits{
		ContextWindow: t.ContextWindow, TemplateOverhead: *t.TemplateOverhead, ImageTokens: t.ImageTokens,
		DefaultOutput:  cmp.Or(t.DefaultOutput, t.listedLimit(t.MaxOutputs), t.unlistedLimit()),
		ForwardUnknown: t.ForwardUnknown, SearchTokens: t.SearchTokens, HostedSearch: t.HostedSearch,
		LimitField: t.limitField(), AllowFields: t.AllowFields,
		ReturnsImages: imageModel.MatchString(t.model) || imageModel.MatchString(t.UpstreamModel),
	}
	betas := slices.Concat(caller.Values("Anthropic-Beta"), bodyBetas)
	lifted := slices.ContainsFunc(betas, func(beta string) bool { return strings.Contains(beta, "context-1m") })
	if window := t.listedLimit(t.ContextWindows); window > 0 && (!lifted || window > limits.ContextWindow) {
		limits.ContextWindow = window
	}
	return limits
}

// unlistedLimit returns the default output limit of a model that max_outputs does not list. Gemini
// does not need fit_output for the higher one: Gemini CLI states no limit, and thoughts count.
func (t target) unlistedLimit() uint64 {
	on := platform.Name(t.Platform)
	google := on == platform.Vertex || on == platform.Gemini
	if !t.Local && (google && geminiModel.MatchString(t.model) || t.FitOutput && openAIModel.MatchString(t.model)) {
		return unlistedOutput
	}
	return defaultOutput
}

// listedLimit returns the limit of the target's model, or 0. A cloud has several names for a model.
func (t target) listedLimit(limits map[string]uint64) uint64 {
	if n := limits[t.model]; n > 0 || len(limits) == 0 {
		return n
	}
	for _, name := range t.priceEndpoint().LimitNames(t.model, t.UpstreamModel) {
		if n := limits[name]; n > 0 {
			return n
		}
	}
	return 0
}

// openAIModel matches OpenAI's hosted models. Its open-weight models are named gpt-oss.
var openAIModel = regexp.MustCompile(`(^|[/.])(gpt-[0-9]|o[0-9]|chatgpt-|codex-)`)

// imageModel matches the Gemini models that generate images.
var imageModel = regexp.MustCompile(`gemini-.*-image|nano-banana`)

// geminiModel matches the Gemini models whose output limit includes their thoughts.
var geminiModel = regexp.MustCompile(`(^|/)gemini-([3-9]|2\.5|[a-z-]+-latest)`)

// limitField resolves limit_field: auto. OpenAI's reasoning models refuse max_tokens. Other servers
// all honor it, but some ignore or refuse max_completion_tokens.
func (t target) limitField() string {
	switch {
	case t.LimitField != "auto":
		return t.LimitField
	case t.base.Hostname() == "api.openai.com", strings.HasSuffix(t.base.Hostname(), ".openai.azure.com"), openAIModel.MatchString(t.model):
		return "max_completion_tokens"
	}
	return "max_tokens"
}
