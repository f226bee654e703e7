package platform

import (
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	// bedrockModel matches a foundation model or an inference profile, as in us.amazon.nova-pro-v1:0.
	bedrockModel = regexp.MustCompile(`^(?:[a-z][a-z-]*\.)?(([a-z][a-z0-9]*)\.[a-z][a-z0-9.:-]*)$`)
	bedrockARN   = regexp.MustCompile(`^arn:aws[a-z-]*:bedrock:([a-z0-9-]+):[0-9]*:([a-z-]+)/([A-Za-z0-9][A-Za-z0-9.:-]*)$`)
	claudeModel  = regexp.MustCompile(`^claude-[a-z0-9.-]+(@[a-z0-9]+)?$`)
	googleModel  = regexp.MustCompile(`^(gemini|gemma)-[a-z0-9.-]+(@[a-z0-9]+)?$`)
	// The same operations also run models that generate text or images, at other prices.
	googleEmbedder  = regexp.MustCompile(`^(gemini|text|text-multilingual)-embedding-[a-z0-9.-]+(@[a-z0-9]+)?$`)
	bedrockEmbedder = regexp.MustCompile(`^(amazon\.titan-|cohere\.)embed-`)

	bedrockRevision = regexp.MustCompile(`-v[0-9]+(:[0-9]+)?$`)
	snapshotDate    = regexp.MustCompile(`-(20[0-9]{6})$`)
)

// sourceRegions matches the regions from which the inference profiles of a geography can be called.
var sourceRegions = map[string]regexp.Regexp{
	"us":     regexp.MustCompile(`^(us-(east|west)|ca)-`),
	"us-gov": regexp.MustCompile(`^us-gov-`),
	"ca":     regexp.MustCompile(`^ca-`),
	"eu":     regexp.MustCompile(`^(eu|il)-`),
	"apac":   regexp.MustCompile(`^(ap|me)-`),
	"au":     regexp.MustCompile(`^ap-southeast-`),
	"jp":     regexp.MustCompile(`^ap-northeast-`),
	"in":     regexp.MustCompile(`^ap-south-`),
}

// IsBedrockID reports whether a name is Bedrock's ID of a foundation model or of its inference profile.
func IsBedrockID(name string) bool {
	model, _ := splitBedrockID(name)
	return model != ""
}

// splitBedrockID returns the foundation model and its vendor, or "" if the ID does not name them.
func splitBedrockID(id string) (model, vendor string) {
	if m := bedrockARN.FindStringSubmatch(id); m != nil && (m[2] == "foundation-model" || m[2] == "inference-profile") {
		id = m[3]
	}
	if m := bedrockModel.FindStringSubmatch(id); m != nil {
		return m[1], m[2]
	}
	return "", ""
}

// foundationModel returns the model of an inference profile. Bedrock counts tokens only for models.
func foundationModel(id string) string {
	if model, _ := splitBedrockID(id); model != "" {
		return model
	}
	return id
}

// AnthropicNames returns Anthropic's names for the Bedrock or Vertex AI ID of a Claude model: that of
// the snapshot, and then that without a date. It returns nil for any other name.
func AnthropicNames(id string) []string {
	var name string
	if model, vendor := splitBedrockID(id); vendor == "anthropic" {
		name = bedrockRevision.ReplaceAllString(strings.TrimPrefix(model, "anthropic."), "")
	} else if base, version, ok := strings.Cut(id, "@"); ok && claudeModel.MatchString(id) {
		if name = bedrockRevision.ReplaceAllString(base, ""); snapshotDate.MatchString("-" + version) {
			name += "-" + version
		}
	} else {
		return nil
	}
	if undated := snapshotDate.ReplaceAllString(name, ""); undated != name {
		return []string{name, undated}
	}
	return []string{name}
}

// VertexName returns Vertex AI's ID for Anthropic's name of a model.
func VertexName(name string) string { return snapshotDate.ReplaceAllString(name, "@$1") }

// Accepts reports whether a caller's model name is an ID of the platform for an API that the
// endpoint wraps. An ARN must be in the endpoint's region, and a profile in its geography.
func (e Endpoint) Accepts(api wire.API, id string) bool {
	switch {
	case api.CloudEmbeddings() && api.Family() == wire.GenerateContent:
		return googleEmbedder.MatchString(id) && !e.Excludes(api, id)
	case api.Family() == wire.GenerateContent:
		return googleModel.MatchString(id)
	case e.Platform == Vertex:
		return claudeModel.MatchString(id) && !snapshotDate.MatchString(id)
	}
	if m := bedrockARN.FindStringSubmatch(id); m != nil {
		return m[1] == e.Region && !e.Excludes(api, id)
	}
	geography, _, _ := strings.Cut(id, ".")
	if regions := sourceRegions[geography]; regions != nil && !regions.MatchString(e.Region) {
		return false
	}
	return bedrockModel.MatchString(id) && !e.Excludes(api, id)
}

// Excludes reports whether a model is known not to have an API on the platform. An operator can
// configure any other ID.
func (e Endpoint) Excludes(api wire.API, id string) bool {
	switch {
	case !e.Wraps(api):
		return false
	case api == wire.BedrockEmbeddings:
		model, _ := splitBedrockID(id)
		return model != "" && !bedrockEmbedder.MatchString(model)
	case api.CloudEmbeddings():
		return api == wire.Predict && e.Platform != Vertex || !strings.Contains(id, "embedding")
	case api.Family() == wire.GenerateContent:
		return claudeModel.MatchString(id)
	case e.Platform == Vertex:
		return googleModel.MatchString(id)
	}
	_, vendor := splitBedrockID(id)
	return api.Anthropic() && vendor != "" && vendor != "anthropic"
}
