package cloudprice

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// FedRAMPGeo is the inference_geo of a call to OpenAI's FedRAMP host.
const FedRAMPGeo = "fedramp"

var openAIURL = regexp.MustCompile(`^https://(?:mtls[.-])?(?:([a-z]+)\.)?api\.openai\.com(?:[:/]|$)`)

// An OpenAIHost is what the name of one of OpenAI's hosts says about its calls.
type OpenAIHost struct {
	Geo   string // the inference_geo that selects its prices
	Scope string // where calls run; empty if the name does not tell
}

// ParseOpenAIHost reports whether a URL is OpenAI's own, and describes its host.
func ParseOpenAIHost(url string) (OpenAIHost, bool) {
	m := openAIURL.FindStringSubmatch(strings.ToLower(url))
	if m == nil {
		return OpenAIHost{}, false
	}
	switch m[1] {
	case "":
		return OpenAIHost{Scope: Global}, true
	case "gov":
		return OpenAIHost{Geo: FedRAMPGeo}, true
	case "us":
		return OpenAIHost{Geo: "us", Scope: "us"}, true
	case "eu":
		return OpenAIHost{Geo: RegionalGeo, Scope: euAndEFTA}, true
	case "ae":
		return OpenAIHost{Geo: RegionalGeo, Scope: "ae"}, true
	}
	// The other hosts store data in their country, but can process it anywhere.
	return OpenAIHost{Geo: RegionalGeo, Scope: Global}, true
}
