package platform

import (
	"net/url"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// Azure's Node.js client omits /openai if its base URL is OpenAI's.
	azurePath    = regexp.MustCompile(`^(?:/openai(?:/v1)*)?(?:/deployments/(.+?))?(/chat/completions|/embeddings|/responses(?:/[a-z_]+)?|/models(?:/[^/]+)?)$`)
	datedVersion = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)
)

// CutAzure converts an escaped path of Azure OpenAI to OpenAI's own. The route has the deployment's
// name as its model, and no API. Any other path is returned unchanged, with the zero route.
func CutAzure(path string) (string, Route) {
	m := azurePath.FindStringSubmatch(path)
	if m == nil || m[2] == path {
		return path, Route{}
	}
	name, err := url.PathUnescape(m[1])
	if err != nil || name != "" && !routeModel.MatchString(name) {
		return path, Route{}
	}
	return m[2], Route{Platform: Azure, Model: name}
}

// parseAzure validates a request. As on Azure, a deployment in the path overrides the body's model.
func (r *Route) parseAzure(body []byte) (*wire.Request, error) {
	if r.Model != "" {
		if o, ok := parseObject(body); ok {
			o.set("model", marshal(r.Model))
			body = o.encode()
		}
	}
	return wire.Parse(r.API, body)
}

// Query returns a caller's query without an api-version that the endpoint would refuse. Azure's
// clients always send a dated one, which only Azure's older API accepts.
func (e Endpoint) Query(caller url.Values, azureClient bool) url.Values {
	path := strings.TrimSuffix(e.Base.Path, "/")
	remove := azureClient
	if e.Platform == Azure || strings.Contains(e.Base.Hostname(), ".azure.") ||
		strings.HasSuffix(path, "/openai/v1") || strings.Contains(path, "/openai/deployments/") {
		remove = strings.HasSuffix(path, "/v1") && datedVersion.MatchString(caller.Get("api-version"))
	}
	if remove {
		caller.Del("api-version")
	}
	return caller
}
