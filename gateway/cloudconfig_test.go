package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func TestPlatformDefaults(t *testing.T) {
	const vertex = "platform: vertex, project: p, credentials: google, region: "
	for settings, want := range map[string]string{
		"url: 'http://a'": "http://a/v1   [chat responses embeddings messages]",
		"platform: bedrock, region: us-east-1, credentials: aws": "https://bedrock-runtime.us-east-1.amazonaws.com bedrock  [messages converse]",
		vertex + "us-east5":                             "https://us-east5-aiplatform.googleapis.com/v1 vertex_ai  [messages generate_content]",
		vertex + "global":                               "https://aiplatform.googleapis.com/v1 vertex_ai  [messages generate_content]",
		vertex + "eu":                                   "https://aiplatform.eu.rep.googleapis.com/v1 vertex_ai  [messages generate_content]",
		"platform: gemini, key_env: K":                  "https://generativelanguage.googleapis.com/v1beta gemini X-Goog-Api-Key [generate_content]",
		"platform: azure, url: 'https://a', key_env: K": "https://a/openai/v1 azure Api-Key [chat responses embeddings]",
		"platform: azure, url: 'https://a/anthropic/', key_env: K": "https://a/anthropic/v1 azure_ai X-Api-Key [messages]",
	} {
		c, err := loadConfig(t, "deployments: [{name: a, "+settings+"}]")
		if err == nil {
			err = c.complete() // Start and Reload complete it again
		}
		if err != nil {
			t.Errorf("%s: %v", settings, err)
			continue
		}
		if d := c.Deployments[0]; fmt.Sprintf("%s %s %s %v", d.URL, d.Provider, d.KeyHeader, d.APIs) != want {
			t.Errorf("%s: got %+v, want %s", settings, d, want)
		}
	}
}

func TestCloudConfigErrors(t *testing.T) {
	const bedrock = "platform: bedrock, region: us-east-1, credentials: aws, "
	for settings, want := range map[string]string{
		"platform: aws":                            "is not bedrock, vertex",
		"platform: bedrock, region: a.b/c":         "needs region",
		"platform: vertex, region: global":         "needs project",
		"platform: azure, credentials: azure":      "needs url",
		"platform: gemini, send_call_id: true":     "needs platform: bedrock or vertex",
		"platform: gemini":                         "needs credentials, key_file or key_env",
		"url: 'https://a', credentials: sk-secret": "must be aws, google or azure",
		"url: 'https://a', credentials: aws":       "needs region or aws.region",
		bedrock + "url: 'http://a'":                "clear text",
		bedrock + "key_env: K":                     "remove them",
		bedrock + "aws: {role_arn: models}":        "not a role's ARN",
		bedrock + "aws: {external_id: x}":          "need aws.role_arn",
		bedrock + "azure: {client_id: x}":          "need credentials: azure",
	} {
		_, err := loadConfig(t, "deployments: [{name: a, "+settings+"}]")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
