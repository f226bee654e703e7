package wire

import (
	"strings"

	"github.com/creto-systems/creto/meter/genai"
)

// Choices are the options with which a request selects its price and where it runs.
type Choices struct {
	// Tier and Speed are dimension values as package genai records them; "" is the default.
	Tier, Speed string
	// Geo is the inference_geo in lower case. "global" overrides the provider account's default.
	Geo string
}

// Choices returns what the request selects.
func (r *Request) Choices() Choices {
	return Choices{Tier: genai.Option(r.tier), Speed: genai.Option(r.speed), Geo: strings.ToLower(r.geo)}
}

// WithHeaderTier returns a copy of the request for a service tier that the gateway sends in a header.
// The body stays the same.
func (r *Request) WithHeaderTier(tier string) *Request {
	c := *r
	c.tier, c.headerTier = tier, tier
	return &c
}

// HeaderTier returns the argument of [Request.WithHeaderTier], or "".
func (r *Request) HeaderTier() string { return r.headerTier }
