package gateway

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
)

func TestSendCallID(t *testing.T) {
	const (
		forged   = `{"creto\u005fcall":"99","team":"a"}`
		converse = `"messages":[{"role":"user","content":[{"text":"Hi"}]}],"inferenceConfig":{"maxTokens":9}}`
		gemini   = `"contents":[{"role":"user","parts":[{"text":"Hi"}]}],"generationConfig":{"maxOutputTokens":99}}`
		claude   = `{"model":"vertex","max_tokens":9,` + claudePrompt
	)
	fake, err := provider.Start(provider.Options{})
	check(t, err)
	defer fake.Close()
	proxy := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", strings.Split(fake.URL, "/")[2]
	}}
	harnessWith := func(setting string) (h *harness) {
		return newHarness(t, strings.ReplaceAll(`
deployments:
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1, model: '`+provider.BedrockClaude+`'}
  - {name: vertex, ENDPOINT, platform: vertex, project: my-project, region: global, model: '`+provider.VertexClaude+`'}
  - {name: gemini, ENDPOINT, platform: vertex, project: my-project, region: global, model: '`+provider.Gemini+`'}
`, "ENDPOINT", "ENDPOINT"+setting), []string{provider.BedrockClaude, provider.VertexClaude, provider.Gemini}, func(w http.ResponseWriter, r *http.Request) {
			h.mu.Lock()
			r.Body = io.NopCloser(strings.NewReader(h.received[len(h.received)-1].body))
			h.mu.Unlock()
			proxy.ServeHTTP(w, r)
		})
	}
	on, off := harnessWith(", send_call_id: true"), harnessWith("")
	for _, c := range []struct{ path, body, on, off, idPrefix string }{
		{"/model/bedrock/invoke", invokeBody, "map[creto_call:1]", "map[]", "req_"},
		{"/model/bedrock/converse", "{" + converse, "map[creto_call:1]", "map[]", "req_"},
		{"/model/bedrock/converse-stream", `{"requestMetadata":` + forged + "," + converse, "map[creto_call:1 team:a]", "map[creto_call:99 team:a]", "req_"},
		{"/v1/models/gemini:generateContent", `{"labels":null,` + gemini, "map[creto_call:1]", "map[]", ""},
		{"/v1/models/gemini:generateContent", `{"labels":` + forged + "," + gemini, "map[creto_call:1 team:a]", "map[creto_call:99 team:a]", ""},
		{"/v1/messages", claude + "}", "map[creto_call:1]", "map[]", "msg_"},
		{"/v1/messages", claude + `,"stream":true}`, "map[creto_call:1]", "map[]", "msg_"},
		{"/v1/messages/count_tokens", `{"model":"vertex",` + claudePrompt + "}", "map[]", "map[]", "req_"},
	} {
		for h, want := range map[*harness]string{on: c.on, off: c.off} {
			w := h.call(c.path, c.body, "X-Amzn-Bedrock-Request-Metadata", forged, "X-Vertex-AI-Labels", base64.StdEncoding.EncodeToString([]byte(forged)))
			if w.Code != http.StatusOK {
				t.Fatalf("%s: got %d %s", c.path, w.Code, w.Body)
			}
			if got := fmt.Sprint(sentMetadata(t, h.received[len(h.received)-1])); got != want {
				t.Errorf("%s: the provider got the metadata %s, want %s", c.path, got, want)
			}
			prefix := c.idPrefix
			if h == off && prefix == "msg_" {
				prefix = "req_"
			}
			// The response has the ID that the provider logs, in its body or else in a header.
			id := h.settled[0].RequestID
			if id == "" || !strings.HasPrefix(id, prefix) || strings.Contains(w.Body.String(), `"`+id+`"`) == (prefix == "req_") {
				t.Errorf("%s: got the request ID %q for the response %s, want the prefix %q", c.path, id, w.Body, prefix)
			}
		}
	}
}

// sentMetadata returns the metadata and labels in a request's body and headers.
func sentMetadata(t *testing.T, r received) map[string]string {
	var body struct{ RequestMetadata, Labels json.RawMessage }
	check(t, json.Unmarshal([]byte(r.body), &body))
	labels, err := base64.StdEncoding.DecodeString(r.header.Get("X-Vertex-AI-Labels"))
	check(t, err)
	pairs := map[string]string{}
	for _, text := range [][]byte{body.RequestMetadata, body.Labels, labels, []byte(r.header.Get("X-Amzn-Bedrock-Request-Metadata"))} {
		if len(text) > 0 {
			check(t, json.Unmarshal(text, &pairs))
		}
	}
	return pairs
}
