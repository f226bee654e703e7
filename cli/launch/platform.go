package launch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Platforms whose routes the gateway serves besides those of OpenAI and Anthropic.
const (
	azure   = "azure"
	bedrock = "bedrock"
	gemini  = "gemini"
	vertex  = "vertex"
)

// Platforms returns the values of [Gateway.Platform].
func Platforms() []string { return []string{azure, bedrock, gemini, vertex} }

// usePlatform points the libraries of the gateway's platform at the gateway. This is not the default,
// because a program can call a cloud with credentials of its own.
func (c *Command) usePlatform(g Gateway) error {
	root := strings.TrimSuffix(g.URL, "/v1")
	switch g.Platform {
	case "":
	case azure:
		// Azure's Node.js client refuses an endpoint if it also finds OpenAI's URL.
		delete(c.Env, "OPENAI_BASE_URL")
		delete(c.Env, "OPENAI_API_KEY")
		c.Env["AZURE_OPENAI_ENDPOINT"], c.Env["AZURE_OPENAI_API_KEY"] = root, g.Token
	case bedrock:
		maps.Copy(c.Env, map[string]string{
			"AWS_BEARER_TOKEN_BEDROCK": g.Token, "ANTHROPIC_BEDROCK_BASE_URL": root, "AWS_ENDPOINT_URL_BEDROCK_RUNTIME": root,
			// The SDKs also send the token to Bedrock's control plane.
			"AWS_ENDPOINT_URL_BEDROCK": root,
		})
	case gemini:
		c.useGoogle(root, "GEMINI_API_KEY", g.Token)
		c.Env["GOOGLE_GENAI_USE_VERTEXAI"] = "false"
	case vertex:
		c.useGoogle(root, "GOOGLE_API_KEY", g.Token)
		maps.Copy(c.Env, map[string]string{
			"GOOGLE_GENAI_USE_VERTEXAI": "true", "ANTHROPIC_VERTEX_BASE_URL": g.URL,
			// Clients need these two, and the gateway ignores the project. The region global allows any.
			"ANTHROPIC_VERTEX_PROJECT_ID": cmp.Or(c.Env["ANTHROPIC_VERTEX_PROJECT_ID"], "creto"),
			"CLOUD_ML_REGION":             cmp.Or(c.Env["CLOUD_ML_REGION"], "global"),
		})
	default:
		return fmt.Errorf("unknown platform %q; use one of %s", g.Platform, strings.Join(Platforms(), ", "))
	}
	return nil
}

// useGoogle configures the Google Gen AI libraries, with the token in the variable keyName.
func (c *Command) useGoogle(root, keyName, token string) {
	// With a project or location, the libraries prefer the user's Google credentials to a key.
	others := []string{"GOOGLE_API_KEY", "GOOGLE_GENAI_USE_GCA", "GOOGLE_GENAI_USE_ENTERPRISE", "GOOGLE_CLOUD_PROJECT", "GOOGLE_CLOUD_LOCATION"}
	maps.DeleteFunc(c.Env, func(name, _ string) bool { return slices.Contains(others, name) })
	c.Env[keyName], c.Env["GOOGLE_GEMINI_BASE_URL"], c.Env["GOOGLE_VERTEX_BASE_URL"] = token, root, root
}
