package wire

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/meter/genai"
)

const (
	embedText  = `{"content":{"parts":[{"text":"Hello"}]}}`
	embedImage = `{"content":{"parts":[{"inlineData":{"mimeType":"image/png","data":"AA=="}}]}}`
)

var embeddingLimits = Limits{ContextWindow: 8000, TemplateOverhead: 100}

var embeddingRequests = []struct {
	api  API
	body string
	want uint64 // 0 for an error
}{
	{BedrockEmbeddings, `{"inputText":"Hello","dimensions":256}`, 121},
	{BedrockEmbeddings, `{"texts":["a","bc"],"images":[],"input_type":"search_query"}`, 235},
	{EmbedContent, embedText, 125},
	{BatchEmbedContents, `{"requests":[` + embedText + "," + embedText + "]}", 2 * 125},
	{Predict, `{"instances":[{"content":"Hello"}],"parameters":{"autoTruncate":true}}`, 121},

	{BedrockEmbeddings, `{"inputText":["a"]}`, 0},
	{BedrockEmbeddings, `{"texts":[]}`, 0},
	{BedrockEmbeddings, `{"inputText":"a","inputImage":"AA=="}`, 0},
	{EmbedContent, `{}`, 0},
	{EmbedContent, embedImage, 0},
	{BatchEmbedContents, `{"requests":` + embedText + "}", 0},
	{Predict, `{"instances":[{"prompt":"A cat"}]}`, 0},
}

func TestCloudEmbeddingBounds(t *testing.T) {
	for _, c := range embeddingRequests {
		r, err := ParseRoute(c.api, Route{Model: "m"}, []byte(c.body))
		if (err != nil) != (c.want == 0) {
			t.Errorf("%s: got the error %v", c.body, err)
		} else if err == nil {
			if b := r.Bounds(embeddingLimits); b.Input != c.want || b.Output != 0 || len(b.Unbounded) > 0 {
				t.Errorf("%s: got %+v, want %d input tokens", c.body, b, c.want)
			}
		}
	}
}

func TestReadEmbeddings(t *testing.T) {
	const vector, stats = `{"embedding":{"values":[1]},`, `{"embeddings":{"statistics":{"token_count":2.0}}}`
	for _, c := range []struct {
		header, body string
		want         genai.Tokens
		problem      string
	}{
		{"3", vector + `"inputTextTokenCount":3}`, genai.Tokens{Input: 3}, ""},
		{"", `{"predictions":[` + stats + "," + stats + "]}", genai.Tokens{Input: 4}, ""},
		{"", `{"predictions":[` + stats + ",{}]}", genai.Tokens{Input: 25}, ""},
		{"0", vector + `"usageMetadata":{}}`, genai.Tokens{Input: 25}, ""},

		{"4", vector + `"inputTextTokenCount":3}`, genai.Tokens{}, problemInconsistent},
		{"-1", `{"embedding":[1]}`, genai.Tokens{}, problemInconsistent},
		{"", vector + `"usageMetadata":{"promptTokenCount":3,"promptTokensDetails":[{"modality":"TEXT","tokenCount":1}]}}`, genai.Tokens{}, problemInconsistent},
		{"", vector + `"usageMetadata":{"promptTokenCount":3,"newTokenCount":1}}`, genai.Tokens{}, problemUnknownCount},
		{"", vector + `"usageMetadata":{"promptTokenDetails":[{"modality":"IMAGE","tokenCount":9}]}}`, genai.Tokens{}, problemUnknownCount},
		{"", `{"inputTextTokenCount":3,"results":[{"tokenCount":900}]}`, genai.Tokens{}, problemMalformed},
	} {
		from := Source{Header: http.Header{"X-Amzn-Bedrock-Input-Token-Count": {c.header}}}
		_, res := parseRouted(t, EmbedContent, embedText).ReadResponse(from, []byte(c.body), ada)
		if res.Problem != c.problem || (res.Call == nil) != (c.problem != "") || res.Call != nil && res.Call.Tokens != c.want || res.Assumed != (c.want.Input == 25) {
			t.Errorf("%s: got %+v %+v, want %+v %q", c.body, res, res.Call, c.want, c.problem)
		}
	}
}

// FuzzCloudEmbeddings checks that an assumed count is neither zero nor above the reservation.
func FuzzCloudEmbeddings(f *testing.F) {
	for _, c := range embeddingRequests {
		f.Add(c.body, `{"embeddings":[{"values":[1]}]}`)
	}
	f.Fuzz(func(t *testing.T, request, response string) {
		for _, api := range []API{BedrockEmbeddings, EmbedContent, BatchEmbedContents, Predict} {
			r, err := ParseRoute(api, Route{Model: "m"}, []byte(request))
			if err != nil {
				continue
			}
			bound := r.Bounds(embeddingLimits).Input
			if _, res := r.ReadResponse(Source{}, []byte(response), ada); res.Assumed && (res.Call.Tokens.Input == 0 || res.Call.Tokens.Input > bound) {
				t.Errorf("%s: assumed %d tokens, want 1 to %d", api, res.Call.Tokens.Input, bound)
			}
		}
	})
}
