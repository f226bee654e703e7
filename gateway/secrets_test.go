package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// BenchmarkShortCall has the calls in which the search for errors has the largest share.
func BenchmarkShortCall(b *testing.B) {
	const (
		usage = `"usage":{"prompt_tokens":10,"completion_tokens":100}`
		chunk = `data: {"id":"c1","object":"chat.completion.chunk","model":"m","choices":[{"index":0,"delta":{"content":"word "}}]}` + "\n\n"
	)
	for name, c := range map[string]struct{ request, contentType, response string }{
		"whole":  {shortChat, "application/json", `{"choices":[{"message":{"content":"Hi"},"finish_reason":"stop"}],` + usage + `}`},
		"stream": {`{"stream": true, ` + shortChat[1:], "text/event-stream", strings.Repeat(chunk, 100) + "data: {" + usage + "}\n\ndata: [DONE]\n\n"},
	} {
		b.Run(name, func(b *testing.B) {
			h := newHarness(b, "deployments: [{name: d, ENDPOINT}]", []string{"m"}, respondWithStatus(http.StatusOK, c.response, "Content-Type", c.contentType))
			b.ReportAllocs()
			for b.Loop() {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/chat/completions", strings.NewReader(c.request))
				r.Header.Set("Authorization", "Bearer "+agentKey)
				if h.ServeHTTP(w, r); w.Code != http.StatusOK {
					b.Fatalf("got %d %s", w.Code, w.Body)
				}
			}
		})
	}
}
