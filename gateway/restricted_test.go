package gateway

import (
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
)

func TestAllowanceDoesNotAdmitRestrictedFields(t *testing.T) {
	type route struct {
		settings, model string
		api             wire.API
		prompt          string
	}
	gemini := route{"platform: gemini", "gemini-3-pro", wire.GenerateContent, `"contents":[{"parts":[{"text":"Hi"}]}]`}
	converse := route{"platform: bedrock, region: us-east-1", bedrockID, wire.Converse, `"messages":[]`}
	chat := route{"provider: openai", "gpt-6", wire.Chat, `"model":"d","messages":[{"role":"user","content":"Hi"}]`}
	for _, c := range []struct {
		route
		name, fields string
		restricted   bool
	}{
		{gemini, "fileData", `"systemInstruction":{"parts":[{"file_data":{"file_uri":"gs://b/o"}}]}`, true},
		{gemini, "cachedContent", `"cachedContent":"cachedContents/1"`, true},
		{gemini, "outputConfig", `"outputConfig":{}`, true},
		{gemini, "generationConfig.routingConfig", `"generationConfig":{"routingConfig":{}}`, true},
		{gemini, "generationConfig.modelConfig", `"generationConfig":{"modelConfig":{}}`, true},
		{gemini, "tools.fileSearch", `"tools":[{"file_search":{}}]`, true},
		{gemini, "tools.retrieval", `"tools":[{"retrieval":{}}]`, true},
		{gemini, "tools.codeExecution", `"tools":[{"codeExecution":{}}]`, false},
		{converse, "s3Location", `"system":[{"image":{"format":"png","source":{"s3Location":{"uri":"s3://b/k"}}}}]`, true},
		{converse, "projectIdentifier", `"projectIdentifier":"other"`, true},
		{converse, "guardrailConfig", `"guardrailConfig":{"guardrailIdentifier":"g"}`, false},
		{chat, "outputConfig", `"outputConfig":{"a":1}`, false},
	} {
		for _, allowed := range []string{"", c.name} {
			h := newHarness(t, "deployments: [{name: d, ENDPOINT, "+c.settings+", model: '"+c.model+
				"', context_window: 1000, allowance: '0.5', allow_fields: ["+allowed+"]}]", []string{c.model}, http.NotFound)
			d, err := newDeployment(h.config.Deployments[0])
			check(t, err)
			body := []byte("{" + c.prompt + "," + c.fields + "}")
			req, err := wire.ParseRoute(c.api, wire.Route{Model: "d"}, body)
			if c.api == wire.Chat {
				req, err = wire.Parse(c.api, body)
			}
			check(t, err)
			to := target{deployment: d, model: c.model}
			_, e := h.books.current.Load().quote(to, req, to.limitsFor(nil))
			if !c.restricted || allowed != "" {
				if e != nil {
					t.Errorf("%s with allow_fields [%s]: %v", c.name, allowed, e)
				}
			} else if e == nil || e.Code != "unbounded_request" || !strings.Contains(e.Message, c.name) ||
				!strings.Contains(e.Message, "allow_fields") || strings.Contains(e.Message, "allowance") {
				t.Errorf("%s: got %v", c.name, e)
			}
		}
	}
}
