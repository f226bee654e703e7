package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/genai"
)

// A choice is a part of a request that selects a service tier, a region or a safeguard. The gateway
// honors it or refuses the request.

const (
	vertexTierHeader     = "X-Vertex-Ai-Llm-Shared-Request-Type"
	vertexCapacityHeader = "X-Vertex-Ai-Llm-Request-Type" // provisioned throughput or pay-as-you-go
	bedrockTierHeader    = "X-Amzn-Bedrock-Service-Tier"
	residencyHeader      = "X-Openai-Internal-Codex-Residency"
)

var (
	// choiceHeaders has the known choices, each with the value that selects the provider's default.
	choiceHeaders = map[string]string{
		vertexTierHeader: "standard", vertexCapacityHeader: "shared", bedrockTierHeader: "default",
		"X-Amzn-Bedrock-Performanceconfig-Latency": "standard", "X-Amzn-Bedrock-Projectidentifier": "default",
		"X-Amzn-Bedrock-Guardrailidentifier": "", "X-Amzn-Bedrock-Guardrailversion": "", "X-Amzn-Bedrock-Trace": "disabled",
		"X-Policy-Id": "", "X-Ms-Spillover-Deployment": "", // Azure's content filter and overflow deployment
	}
	// vendorPrefixes start the headers whose name can reveal a choice. Browsers and load balancers
	// add others, such as Priority.
	vendorPrefixes = []string{"anthropic-", "x-claude-code-", "openai-", "x-openai-", "x-codex-", "x-amzn-bedrock-", "x-vertex-ai-", "x-goog-", "x-ms-"}

	// choiceFlag matches the beta flags that select a speed or a safeguard.
	choiceFlag     = regexp.MustCompile(`^fast-mode-|^dangerous-tool-use-|safeguard|data-controls`)
	vertexLocation = regexp.MustCompile(`/projects/[^/]+/locations/([^/]+)/`)
	tierPattern    = regexp.MustCompile(`^[a-z][a-z_-]{0,31}$`)
)

// applyChoices refuses a choice that the target cannot honor or price. If the target takes
// the service tier in a header, it replaces x.request with a request for that tier.
func (g *Gateway) applyChoices(x *exchange, t target) *wire.Error {
	region := t.callRegion(x.request)
	if dropped := t.droppedChoices(x, region); len(dropped) > 0 {
		return permanent(http.StatusBadRequest, "unsupported_option",
			"Deployment %q cannot honor %s. Remove it, or ask the gateway's operator for a deployment that can.", t.Name, dropped[0])
	}
	if t.droppedProfile(x, region) == defaultProfile {
		g.warnOnce("a caller's choice is dropped", "deployment", t.Name, "choice", profileChoice(defaultProfile, region))
	}
	if x.api.Counts() {
		return nil
	}
	return g.applyPricedChoices(x, t)
}

// tierHeader returns the header in which the target takes the service tier of a call, or "".
func (t target) tierHeader(api wire.API) string {
	switch {
	case api.Counts() || api.CloudEmbeddings() || !t.host().Wraps(api):
	case t.Platform == PlatformVertex:
		return vertexTierHeader
	case t.Platform == PlatformBedrock && api.Anthropic():
		return bedrockTierHeader
	}
	return ""
}

// headerTier returns the service tier for the target's tier header, or "" if the caller has not chosen
// exactly one. Vertex AI takes Gemini's tier only there, so the body's serviceTier is copied to it.
func (t target) headerTier(x *exchange) string {
	name, inBody := t.tierHeader(x.api), x.request.Choices().Tier
	tier := genai.Option(strings.Join(x.r.Header.Values(name), ","))
	if x.api == wire.GenerateContent {
		tier = cmp.Or(tier, inBody)
	}
	if name == "" || !tierPattern.MatchString(tier) || inBody != "" && inBody != tier {
		return ""
	}
	return tier
}

// addTierHeaders adds the caller's choice of a tier to the header of a request to the target.
func (t target) addTierHeaders(header http.Header, x *exchange, api wire.API) {
	if tier := x.request.HeaderTier(); tier != "" && !api.Counts() {
		header.Set(t.tierHeader(api), tier)
	}
	if capacity := x.r.Header.Get(vertexCapacityHeader); t.takesCapacity(api, capacity) {
		header.Set(vertexCapacityHeader, strings.ToLower(capacity))
	}
}

// takesCapacity reports whether the target receives a value of Vertex AI's request type. Neither
// value raises the price.
func (t target) takesCapacity(api wire.API, value string) bool {
	return t.tierHeader(api) == vertexTierHeader && (strings.EqualFold(value, "dedicated") || strings.EqualFold(value, "shared"))
}

// droppedChoices names the choices that would not reach the target, which runs the call in region.
func (t target) droppedChoices(x *exchange, region string) (choices []string) {
	for name, values := range x.r.Header {
		if t.dropsChoice(x.api, name, strings.Join(values, ","), region) {
			choices = append(choices, fmt.Sprintf("the header %.64s", name))
		}
	}
	if name := t.tierHeader(x.api); genai.Option(x.r.Header.Get(name)) != "" && t.headerTier(x) == "" {
		choices = append(choices, fmt.Sprintf("the header %s, because it must name one service tier and agree with the body", name))
	}
	for name := range x.r.URL.Query() {
		if containsAny(strings.ToLower(name), choiceWords) {
			choices = append(choices, fmt.Sprintf("the query parameter %.64q", name))
		}
	}
	for _, flag := range t.host().DroppedFlags(x.route.Platform, x.api, x.r.Header) {
		if choiceFlag.MatchString(flag) {
			choices = append(choices, fmt.Sprintf("the beta flag %.64q", flag))
		}
	}
	if m := vertexLocation.FindStringSubmatch(path.Clean(x.r.URL.Path)); m != nil && !within(region, m[1]) {
		choices = append(choices, fmt.Sprintf("the location %.64q in the path, because it runs calls in %s (the location global allows any region)", m[1], describeRegion(region)))
	}
	if profile := t.droppedProfile(x, region); profile != "" && profile != defaultProfile {
		choices = append(choices, profileChoice(profile, region))
	}
	slices.Sort(choices)
	return choices
}

// dropsChoice reports whether a caller's header is a choice that the target would not honor.
func (t target) dropsChoice(api wire.API, name, value, region string) bool {
	standard, known := choiceHeaders[name]
	switch {
	case value == "" || strings.EqualFold(value, standard):
		return false
	case name == vertexTierHeader, name == bedrockTierHeader:
		return !api.Counts() && t.tierHeader(api) != name
	case name == vertexCapacityHeader:
		return !api.Counts() && !t.takesCapacity(api, value)
	case name == residencyHeader:
		return !within(region, value)
	}
	// The coding agents' routing hints repeat the model and the tier of the body.
	name = strings.ToLower(name)
	return known || listsHeader(vendorPrefixes, name) && containsAny(name, choiceWords) && !strings.HasSuffix(name, "-routing-hint")
}

// defaultProfile is the geography that Claude Code puts in Bedrock's model IDs without being asked.
// It is never refused.
const defaultProfile = "us"

// droppedProfile returns the geography in the caller's Bedrock model ID if the target neither
// receives such an ID nor runs the call there.
func (t target) droppedProfile(x *exchange, region string) string {
	profile := cloudprice.Profile(x.request.Model)
	if profile == "" || profile == cmp.Or(cloudprice.Profile(t.UpstreamModel), cloudprice.Profile(t.model)) || within(region, profile) {
		return ""
	}
	return profile
}

func profileChoice(profile, region string) string {
	return fmt.Sprintf("the prefix %.64q of the model ID, because it runs calls in %s", profile+".", describeRegion(region))
}

func describeRegion(region string) string { return cmp.Or(region, "an unknown region") }
