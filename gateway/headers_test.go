package gateway

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
)

func TestForwardedHeaders(t *testing.T) {
	for name, want := range map[string][3]bool{ // to Anthropic, to OpenAI, back
		"Session-Id": {true, true}, "Thread-Id": {true, true},
		"Anthropic-Beta": {true}, "X-Claude-Code-Session-Id": {true}, "X-Claude-Code-Agent-Id": {true},
		"Openai-Beta": {false, true}, "X-Openai-Subagent": {false, true}, "X-Codex-Turn-State": {false, true, true},
		"Openai-Model": {2: true}, "X-Ratelimit-Remaining-Tokens": {2: true},
		"Authorization": {}, "X-Api-Key": {}, "Cookie": {}, "Set-Cookie": {}, "Accept-Encoding": {}, "X-Forwarded-For": {},
		"Openai-Organization": {}, "Openai-Project": {}, "Anthropic-Organization-Id": {}, "Anthropic-Workspace-Id": {}, "Anthropic-Api-Key": {},
		"X-Openai-Actor-Authorization": {}, "X-Codex-Routing-Hint": {}, "X-Openai-Internal-Codex-Residency": {},
	} {
		h, back := http.Header{name: {"v"}}, http.Header{}
		copyResponseHeader(back, h)
		got := [3]bool{len(requestHeader(wire.Messages, h)) > 0, len(requestHeader(wire.Responses, h)) > 0, len(back) > 0}
		if got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestForwardedQuery(t *testing.T) {
	d := &deployment{base: &url.URL{Scheme: "http", Host: "a", Path: "/v1", RawQuery: "api-version=1"}}
	got := d.endpoint(wire.Messages, url.Values{"beta": {"a&model=b"}, "api-version": {"2"}, "model": {"large"}, "key": {"secret"}})
	if want := "http://a/v1/messages?api-version=1&beta=a%26model%3Db"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
