package gateway

import (
	"io"
	"net/http"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestBrokenStreamKeepsItsRequestIDAndInput(t *testing.T) {
	const messages = `{"model": "m", "stream": true, "max_tokens": 50, "messages": [{"role": "user", "content": "hi"}]}`
	for _, c := range []struct {
		name, api, path, body, event, id string
		input                            uint64
	}{
		{"Messages", "messages", "/v1/messages", messages,
			`{"type": "message_start", "message": {"id": "msg_1", "usage": {"input_tokens": 7, "output_tokens": 1}}}`, "msg_1", 7},
		{"Chat", "chat", "/v1/chat/completions", messages, `{"id": "chat_1", "choices": [{"index": 0, "delta": {"content": "a"}}]}`, "chat_1", 0},
		{"Gemini", "generate_content", "/v1beta/models/m:streamGenerateContent?alt=sse", `{"contents": [{"parts": [{"text": "hi"}]}]}`,
			`{"responseId": "g_1", "candidates": [{"content": {"parts": [{"text": "a"}]}}], "usageMetadata": {"promptTokenCount": 7, "totalTokenCount": 7}}`, "g_1", 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t, "deployments: [{name: d, model: m, apis: ["+c.api+"], ENDPOINT}]", []string{"m"}, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = io.WriteString(w, "data: "+c.event+"\n\n")
			})
			if w := h.call(c.path, c.body); len(h.settled) != 1 {
				t.Fatalf("got %d settlements and %s", len(h.settled), w.Body)
			}
			if s := h.settled[0]; !s.Unresolved || s.RequestID != c.id || s.Reported[kind.TokensInput] != c.input {
				t.Errorf("got %+v, want an unresolved call with ID %s and input %d", s, c.id, c.input)
			}
		})
	}
}
