package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

const (
	chatPrompt = `"messages":[{"role":"user","content":"Hi"}]`
	profileARN = "arn:aws:bedrock:us-east-1:111122223333:application-inference-profile/team"
	titanID    = "amazon.titan-embed-text-v2:0"
)

func answerWith(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
}

func TestAzureRoutes(t *testing.T) {
	h := newHarness(t, `
deployments:
  - {name: azure, ENDPOINT, platform: azure, model: gpt-4.1, upstream_model: prod}
  - {name: other, ENDPOINT, model: llama}
`, []string{"gpt-4.1", "llama"}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	const dated, chat = "?api-version=2024-10-21", `{"model":"llama",` + chatPrompt + "}"
	for _, c := range []struct{ path, body, keyHeader, wantURI, wantModel string }{
		{"/openai/deployments/prod/chat/completions" + dated, chat, "Api-Key", "/openai/v1/chat/completions", "prod"},
		{"/openai/deployments/other/chat/completions" + dated, "{" + chatPrompt + "}", "", "/v1/chat/completions", "llama"},
		{"/v1/deployments/prod/embeddings" + dated, `{"input":"Hi"}`, "Api-Key", "/openai/v1/embeddings", "prod"},
		{"/openai/responses" + dated, `{"model":"prod","input":"Hi"}`, "", "/openai/v1/responses", "prod"},
		{"/openai/v1/responses?api-version=preview", `{"model":"azure","input":"Hi"}`, "Api-Key", "/openai/v1/responses?api-version=preview", "prod"},
		{"/v1/chat/completions" + dated, chat, "Api-Key", "/v1/chat/completions", "llama"},
		{"/v1/chat/completions" + dated, chat, "", "/v1/chat/completions" + dated, "llama"},
	} {
		var header []string
		if c.keyHeader != "" {
			header = []string{"Authorization", "", c.keyHeader, agentKey}
		}
		w := h.call(c.path, c.body, header...)
		if len(h.received) != 1 || h.received[0].uri != c.wantURI || !strings.Contains(h.received[0].body, `"model":"`+c.wantModel+`"`) {
			t.Errorf("%s: got %d %s, and the provider got %v; want %s for %s", c.path, w.Code, w.Body, h.received, c.wantURI, c.wantModel)
		}
	}
}

func TestUpstreamModelFindsItsDeployment(t *testing.T) {
	h := newHarness(t, `
deployments:
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1}
  - {name: openai, ENDPOINT}
  - {name: profile, ENDPOINT, platform: bedrock, region: us-east-1, model: 'us.`+bedrockID+`', upstream_model: '`+profileARN+`'}
  - {name: a, ENDPOINT, platform: azure, model: gpt-4o, upstream_model: prod}
  - {name: b, ENDPOINT, platform: azure, model: gpt-4o, upstream_model: gpt-4.1}
  - {name: c, ENDPOINT, platform: azure, model: gpt-4o, upstream_model: a}
`, []string{"us." + bedrockID, "gpt-4o", "gpt-4.1"}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	for path, want := range map[string]string{
		"/model/" + profileARN + "/converse":           "profile",
		"/openai/deployments/prod/chat/completions":    "a",
		"/openai/deployments/gpt-4.1/chat/completions": "openai", // it has a price there
		"/openai/deployments/a/chat/completions":       "a",
	} {
		body := "{" + chatPrompt + "}"
		if want == "profile" {
			body = `{"messages":[{"role":"user","content":[{"text":"Hi"}]}]}`
		}
		if w := h.call(path, body); w.Header().Get("Creto-Deployment") != want {
			t.Errorf("%s: got %v %s, want deployment %s", path, w.Header(), w.Body, want)
		}
	}
}

func TestCloudEmbeddings(t *testing.T) {
	var answer, counted string
	h := newHarness(t, `
deployments:
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1, forward_unknown: false}
  - {name: text, ENDPOINT, platform: bedrock, region: us-east-1, model: amazon.titan-text-lite-v1, upstream_model: '`+profileARN+`'}
  - {name: developer, ENDPOINT, platform: gemini, model: gemini-embedding-001}
  - {name: vertex, ENDPOINT, platform: vertex, project: ours, region: global}
`, []string{titanID, "cohere.embed-v4:0", "amazon.titan-text-express-v1", "gemini-embedding-001", "text-embedding-005", "imagen-4"},
		func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amzn-Bedrock-Input-Token-Count", counted)
			_, _ = io.WriteString(w, answer)
		})
	const content = `"content":{"parts":[{"text":"Hello"}]}`
	for _, c := range []struct {
		path, body, answer, counted string
		wantURI, wantBody           string
		cost                        uint64
		assumed                     bool
	}{
		{path: "/model/" + titanID + "/invoke", body: `{"inputText":"Hello"}`, answer: `{"embedding":[1],"inputTextTokenCount":3}`,
			wantURI: "/model/amazon.titan-embed-text-v2%3A0/invoke", wantBody: `{"inputText":"Hello"}`, cost: 3},
		{path: "/model/cohere.embed-v4:0/invoke", body: `{"texts":["a","b"]}`, answer: `{"embeddings":{"float":[[1],[1]]}}`, counted: "4",
			wantURI: "/model/cohere.embed-v4%3A0/invoke", wantBody: `{"texts":["a","b"]}`, cost: 4},
		{path: "/v1beta/models/developer:batchEmbedContents", body: `{"requests":[{"model":"models/developer",` + content + `}]}`, answer: `{"embeddings":[{"values":[1]}]}`,
			wantURI: "/v1beta/models/gemini-embedding-001:batchEmbedContents", wantBody: `{"requests":[{` + content + `,"model":"models/gemini-embedding-001"}]}`, cost: 25, assumed: true},
		{path: "/v1beta/models/developer:embedContent", body: `{"model":"models/other",` + content + `}`, answer: `{"embedding":{"values":[1]},"usageMetadata":{"promptTokenCount":2}}`,
			wantURI: "/v1beta/models/gemini-embedding-001:embedContent", wantBody: "{" + content + "}", cost: 2},
		{path: "/v1/publishers/google/models/text-embedding-005:predict", body: `{"instances":[{"content":"a"}]}`, answer: `{"predictions":[{"embeddings":{"statistics":{"token_count":1}}}]}`,
			wantURI: "/v1/projects/ours/locations/global/publishers/google/models/text-embedding-005:predict", wantBody: `{"instances":[{"content":"a"}]}`, cost: 1},
	} {
		answer, counted = c.answer, c.counted
		if w := h.call(c.path, c.body); w.Body.String() != c.answer {
			t.Errorf("%s: got %d %s", c.path, w.Code, w.Body)
		} else if got, s := h.received[0], h.settled[0]; got.uri != c.wantURI || got.body != c.wantBody || s.Cost != c.cost || s.Cost > h.reserved[0].MaxCost ||
			s.Unresolved || strings.Contains(s.Reason, "no usage") != c.assumed {
			t.Errorf("%s: the provider got %v, and the ledger %+v", c.path, got, s)
		}
	}
	for _, c := range []struct{ path, body, want string }{
		{"/model/amazon.titan-text-express-v1/invoke", `{"inputText":"Write a novel."}`, "Use Converse"},
		{"/model/text/invoke", `{"inputText":"Write a novel."}`, "Use Converse"},
		{"/model/" + titanID + "/invoke", `{"inputImage":"AA=="}`, "only text embeddings"},
		{"/model/" + titanID + "/invoke", `{"inputText":"a","other":1}`, "other has no upper bound"},
		{"/v1/models/imagen-4:predict", `{"instances":[{"content":"a"}]}`, "No deployment serves"},
		{"/v1/models/developer:predict", `{"instances":[{"content":"a"}]}`, "No deployment serves"},
		{"/v1/models/developer:embedContent", `{"content":{"parts":[{"fileData":{"fileUri":"gs://a"}}]}}`, "only text embeddings"},
	} {
		if w := h.call(c.path, c.body); !strings.Contains(w.Body.String(), c.want) || len(h.received)+len(h.reserved) > 0 {
			t.Errorf("%s %s: got %d %s, want %q", c.path, c.body, w.Code, w.Body, c.want)
		}
	}
}

func TestMantleCountsWhatCountTokensRefuses(t *testing.T) {
	const model, unsupported = "us.anthropic.claude-opus-4-8", "The provided model doesn't support counting tokens."
	var refusal string
	var mantleStatus int
	h := newHarness(t, `
deployments:
  - {name: direct, ENDPOINT, platform: bedrock, region: us-east-1, model: `+model+`}
  - {name: profile, ENDPOINT, platform: bedrock, region: us-east-1, model: `+model+`, upstream_model: '`+profileARN+`'}
`, []string{model}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/anthropic/v1/messages/count_tokens" {
			w.WriteHeader(mantleStatus)
			fmt.Fprint(w, `{"input_tokens":7}`)
			return
		}
		w.Header().Set("X-Amzn-Errortype", "ValidationException")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"message":%q}`, refusal)
	})
	for _, c := range []struct {
		deployment, refusal    string
		mantleStatus, requests int
		want                   string
	}{
		{"direct", unsupported, http.StatusOK, 2, `{"input_tokens":7}`},
		{"profile", unsupported, http.StatusOK, 2, `{"input_tokens":7}`},
		{"direct", unsupported, http.StatusForbidden, 2, "counting tokens. Bedrock's Mantle endpoint answered with status 403"},
		{"direct", "Malformed input.", http.StatusOK, 1, "Malformed input."},
	} {
		refusal, mantleStatus = c.refusal, c.mantleStatus
		w := h.call("/v1/messages/count_tokens", `{"model":"`+c.deployment+`",`+chatPrompt+"}")
		if !strings.Contains(w.Body.String(), c.want) || len(h.received) != c.requests {
			t.Fatalf("%+v: got %d %s after %v", c, w.Code, w.Body, h.received)
		}
		if last := h.received[c.requests-1]; c.requests == 2 && (!sameJSON(last.body, `{"model":"anthropic.claude-opus-4-8",`+chatPrompt+"}") ||
			last.header.Get("Authorization") != "Bearer "+providerKey || last.header.Get("Anthropic-Version") == "") {
			t.Errorf("%+v: Mantle got %v", c, last)
		}
	}
}

func TestZeroMaxTokensWarmsClaudesCache(t *testing.T) {
	h := newHarness(t, strings.Replace(claudeDeployments, "aliases:", "  - {name: llama, ENDPOINT, model: llama}\naliases:", 1), append(claudeModels, "llama"),
		answerWith(`{"id":"msg_1","type":"message","content":[],"stop_reason":"max_tokens","usage":{"input_tokens":7,"output_tokens":0}}`))
	for _, name := range []string{"anthropic", "bedrock", "vertex"} {
		w := h.call("/v1/messages", `{"model":"`+name+`","max_tokens":0,`+chatPrompt+"}")
		if w.Code != http.StatusOK {
			t.Fatalf("%s: got %d %s", name, w.Code, w.Body)
		}
		if r := h.reserved[0]; !strings.Contains(h.received[0].body, `"max_tokens":0,`) || w.Header().Get("Creto-Output-Limit") != "" ||
			r.Estimated || r.Bounds[kind.TokensOutput] != 0 || r.MaxCost != r.Bounds[kind.TokensInput] || h.settled[0].Cost != 7 {
			t.Errorf("%s: sent %s, reserved %+v and settled %+v", name, h.received[0].body, r, h.settled[0])
		}
	}
	if w := h.call("/v1/messages", `{"model":"llama","max_tokens":0,`+chatPrompt+"}"); w.Code != http.StatusBadRequest || len(h.received) > 0 {
		t.Errorf("got %d %s, want a refusal for a server that can read 0 as no limit", w.Code, w.Body)
	}
}
