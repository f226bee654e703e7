package gateway

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/gateway/wire"
)

var (
	anthropicURL = regexp.MustCompile(`(?i)^https://(api\.anthropic\.com|aws-external-anthropic\.[a-z0-9-]+\.api\.aws)[:/]`)
	bedrockURL   = regexp.MustCompile(`^https://bedrock-(?:runtime|mantle)(?:-fips)?\.([a-z0-9-]+)\.(?:amazonaws\.com|api\.aws)[:/]`)

	// vertexAreas matches the locations in Vertex AI's multi-regions. Those in London and Zurich,
	// europe-west2 and europe-west6, are not in the EU.
	vertexAreas = map[string]*regexp.Regexp{
		"us": regexp.MustCompile(`^us-[a-z]+[0-9]+$`),
		"eu": regexp.MustCompile(`^europe-(central2|north[12]|southwest1|west(1|3|4|8|9|10|12))$`),
	}
)

// policyRegion returns the smallest area that the target's calls are certain to run in. The
// deployment's own region counts only if the platform and the host do not tell.
func (t target) policyRegion() string {
	if host, ok := cloudprice.ParseOpenAIHost(t.URL); ok && (host.Geo != "" || t.Region != "") {
		return cmp.Or(host.Scope, t.Region)
	}
	e := t.priceEndpoint()
	if m := bedrockURL.FindStringSubmatch(t.URL); m != nil && e.Platform == "" {
		e.Platform, e.Region = cloudprice.Bedrock, m[1]
	}
	if scope := e.Scope(t.model, t.UpstreamModel); scope != e.Region {
		return scope
	}
	return t.Region // can be the operator's own label if aws.region is set
}

// callRegion returns the region that policies and evidence see for a request. Its inference_geo
// overrides the provider account's default, which is what the deployment's region describes.
func (t target) callRegion(req *wire.Request) string {
	geo, region := req.Choices().Geo, t.policyRegion()
	switch {
	case geo == "" || geo == region || t.Local || t.host().Wraps(req.API): // those platforms refuse the field
		return region
	case anthropicURL.MatchString(t.URL) && cloudRegionPattern.MatchString(geo) && !req.API.Counts():
		return geo
	case region == "":
		return ""
	}
	return cloudprice.Global // another server can honor the field or ignore it
}

// mayCount reports whether the gateway can send a request's prompt to the target's token count. A
// count has no inference_geo, so it could run outside the region that policy allowed.
func (t target) mayCount(req *wire.Request) bool {
	region := t.callRegion(req)
	return t.CountTokens && !t.Guardrail.HasBedrock() && (region == cloudprice.Global || region == t.policyRegion())
}

// within reports whether a region is an area that a caller asked for, or a part of it.
func within(region, area string) bool {
	area = strings.ToLower(area)
	locations := vertexAreas[area]
	return area == cloudprice.Global || area == region || cloudprice.InGeography(region, area) ||
		locations != nil && locations.MatchString(region)
}
