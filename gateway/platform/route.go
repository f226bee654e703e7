package platform

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Route is what the path of a request says. The zero value adds no envelope to a response.
type Route struct {
	Platform Name
	API      wire.API
	Model    string
	Stream   bool
	// stable means that a Gemini client asked for version v1 and not for a beta.
	stable bool
}

var (
	// Clients disagree on whether the base URL includes /v1, and on escaping the slash of an ARN.
	bedrockPath = regexp.MustCompile(`^(?:/v1)*/model/(.+)/([a-z-]+)$`)
	googlePath  = regexp.MustCompile(`^(?:/(v1|v1alpha|v1beta|v1beta1))*(?:/projects/[^/]+/locations/[^/]+)?` +
		`(?:/publishers/(anthropic|google))?/models/([^/]+)(?::|%3[Aa])([A-Za-z]+)$`)
	routeModel = regexp.MustCompile(`^[!-~]{1,256}$`)

	bedrockActions = map[string]Route{
		"invoke":                      {API: wire.Messages}, // the body can also be for embeddings
		"invoke-with-response-stream": {API: wire.Messages, Stream: true},
		"converse":                    {API: wire.Converse},
		"converse-stream":             {API: wire.Converse, Stream: true},
		"count-tokens":                {API: wire.ConverseCount}, // the body can also be for InvokeModel
	}
	claudeActions = map[string]Route{
		"rawPredict":       {API: wire.Messages},
		"streamRawPredict": {API: wire.Messages, Stream: true},
	}
	geminiActions = map[string]Route{
		"generateContent":       {API: wire.GenerateContent},
		"streamGenerateContent": {API: wire.GenerateContent, Stream: true},
		"countTokens":           {API: wire.GeminiCount},
		"embedContent":          {API: wire.EmbedContent},
		"batchEmbedContents":    {API: wire.BatchEmbedContents},
		"predict":               {API: wire.Predict},
	}
)

// embeddingFields are the fields of which an InvokeModel request for embeddings has at least one.
var embeddingFields = []string{"inputText", "inputImage", "texts", "images", "inputs"}

// readInvoke selects the API of an InvokeModel request by its body.
func (r *Route) readInvoke(body object) {
	if r.Platform == Bedrock && r.API == wire.Messages && !r.Stream && body.get("anthropic_version") == nil &&
		slices.ContainsFunc(embeddingFields, func(name string) bool { return body.get(name) != nil }) {
		r.API = wire.BedrockEmbeddings
	}
}

// vertexCounter is the model in the path of Vertex AI's token count. The real one is in the body.
const vertexCounter = "count-tokens"

// ParseRoute reads the escaped path of a POST request. It ignores the project and the location.
func ParseRoute(path string) (Route, bool) {
	var r Route
	var ok bool
	if m := bedrockPath.FindStringSubmatch(path); m != nil {
		r, ok = bedrockActions[m[2]]
		r.Platform, r.Model = Bedrock, m[1]
	} else if m := googlePath.FindStringSubmatch(path); m != nil && m[2] == "anthropic" {
		r, ok = claudeActions[m[4]]
		r.Platform, r.Model = Vertex, m[3]
	} else if m != nil {
		r, ok = geminiActions[m[4]]
		r.Platform, r.Model, r.stable = Gemini, m[3], m[1] == "v1"
	}
	var err error
	if r.Model, err = url.PathUnescape(r.Model); !ok || err != nil || !routeModel.MatchString(r.Model) {
		return Route{}, false
	}
	if r.Platform == Vertex && r.Model == vertexCounter {
		r = Route{Platform: Vertex, API: wire.CountTokens}
	}
	return r, true
}

// Describe explains a platform's path that is not a route. It returns the API whose error format the
// client reads, and the platform's routes.
func Describe(path string) (api wire.API, routes string, ok bool) {
	list := func(actions map[string]Route) string {
		return "{" + strings.Join(slices.Sorted(maps.Keys(actions)), ",") + "}"
	}
	switch local := strings.TrimPrefix(path, "/v1"); {
	case strings.HasPrefix(local, "/model/"), strings.HasPrefix(local, "/inference-profiles/"):
		return wire.Converse, "/model/ID/" + list(bedrockActions), true
	case strings.Contains(path, "/publishers/anthropic/"):
		return wire.Messages, "/v1/projects/P/locations/L/publishers/anthropic/models/ID:" + list(claudeActions), true
	case strings.HasPrefix(local, "beta"), googlePath.MatchString(path):
		return wire.GenerateContent, "/v1beta/models/ID:" + list(geminiActions), true
	}
	return 0, "", false
}
