package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/outage"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/meter/kind"
)

const shortChat = `{"model": "m", "max_tokens": 500, "messages": [{"role": "user", "content": "Hi"}]}`

func respondWithStatus(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func TestAzureBillsProcessedRequests(t *testing.T) {
	const (
		filter  = `{"error": {"code": "content_filter", "param": "prompt", "type": null, "message": "Filtered."}}`
		tooLong = `{"error": {"code": "context_length_exceeded", "type": "invalid_request_error", "message": "Your messages resulted in 900 tokens."}}`
		invalid = `{"error": {"code": null, "param": "tools", "type": "invalid_request_error", "message": "Invalid schema."}}`
	)
	for _, c := range []struct{ settings, body, want string }{
		{"platform: azure, unbilled_errors: false", filter, "input"},
		{"platform: azure", filter, "input"},
		{"platform: azure", `{"error": {"code": "content_filter", "message": "Filtered."}}`, "all"},
		{"platform: azure", tooLong, "900"},
		{"platform: azure", `{"error": {"code": "new_check", "message": "No."}}`, "all"},
		{"platform: azure", invalid, "nothing"},
		{"platform: azure", `{"error": {"code": "OperationNotSupported", "message": "No."}}`, "nothing"},
		{"platform: azure, unbilled_statuses: [400]", filter, "nothing"},
		{"platform: azure, unbilled_statuses: [429], unbilled_errors: false", invalid, "all"},
		{"provider: openai", filter, "nothing"},
	} {
		h := newHarness(t, "deployments: [{name: d, ENDPOINT, "+c.settings+"}]", []string{"m"}, respondWithStatus(400, c.body, "Apim-Request-Id", "apim-1"))
		if w := h.call("/v1/chat/completions", shortChat); w.Code != 400 || len(h.settled) != 1 {
			t.Fatalf("%v: got %d %s, want the provider's error", c, w.Code, w.Body)
		}
		s, got := h.settled[0], fmt.Sprint(h.settled[0].HoldCost)
		switch {
		case !s.Unresolved:
			got = "nothing"
		case s.HoldCost == 0:
			got = "all"
		case s.HoldCost == h.reserved[0].Bounds[kind.TokensInput]:
			got = "input"
		}
		if got != c.want || s.RequestID != "apim-1" {
			t.Errorf("%s, %s: got %s held for request %q, want %s for apim-1", c.settings, c.body, got, s.RequestID, c.want)
		}
	}
}

func TestNetworkCause(t *testing.T) {
	closed := httptest.NewServer(nil)
	closed.Close()
	h := newHarness(t, "deployments: [{name: d, url: '"+closed.URL+"/v1?key=url-secret'}]", []string{"m"}, nil)
	if w := h.call("/v1/chat/completions", shortChat); w.Code != 502 || !strings.Contains(w.Body.String(), ": connection refused.") {
		t.Errorf("got %d %s, want 502 with the cause", w.Code, w.Body)
	}
	for want, err := range map[string]error{
		"DNS lookup failed":                   &net.OpError{Op: "dial", Err: &net.DNSError{IsTimeout: true}},
		"DNS lookup failed through the proxy": &outproxy.Error{Route: "through the proxy", Err: new(net.DNSError)},
		"TLS certificate verification failed": &tls.CertificateVerificationError{Err: io.EOF},
		"TLS handshake failed":                tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
		"timeout":                             context.DeadlineExceeded,
	} {
		if got := networkCause(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

func TestLogHasReasonOfRefusal(t *testing.T) {
	const reason = "Not authorized to perform aws-marketplace:Subscribe"
	body := `{"Message": "` + reason + ` with ` + providerKey + `, der-secret or pro****cret"}`
	h := newHarness(t, "deployments: [{name: d, ENDPOINT}]", []string{"m"}, respondWithStatus(403, body, "X-Amzn-RequestId", "aws-1", "X-Amzn-ErrorType", "AccessDeniedException:internal"))
	var log bytes.Buffer
	h.log = slog.New(slog.NewTextHandler(&log, nil))
	w := h.call("/v1/chat/completions", shortChat)
	if want := "request_id=aws-1 type=AccessDeniedException permission=aws-marketplace:Subscribe\n"; !strings.Contains(log.String(), want) {
		t.Errorf("got the log %s, want %s", &log, want)
	}
	if strings.Contains(w.Body.String(), reason) {
		t.Errorf("the caller got the provider's reason: %s", w.Body)
	}
}

func TestErrorsCarryNoKeyAndLogsNoPrompt(t *testing.T) {
	const (
		prompt  = "Maria Keller, DE89 3704 0044 0532 0130 00"
		failure = `{"error": {"message": "key ` + providerKey + ` cannot send Maria Keller, DE89370400440532013000", "type": "server_error", "code": "Keller"}}`
		chunk   = `data: {"choices": [{"index": 0, "delta": {"content": "Hi"}}]}` + "\n\n"
	)
	for name, c := range map[string]struct {
		status            int
		contentType, body string
	}{
		"status 429":            {429, "application/json", failure},
		"status 500":            {500, "application/json", failure},
		"status 200":            {200, "application/json", failure},
		"first event":           {200, "text/event-stream", "data: " + failure + "\n\n"},
		"named event":           {200, "text/event-stream", chunk + "event: error\ndata: {\"detail\": \"key " + providerKey + " cannot send\"}\n\n"},
		"plain text":            {200, "text/plain", "key " + providerKey + " cannot send"},
		"event after an answer": {200, "text/event-stream", chunk + "data: " + failure + "\n\n"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, "deployments: [{name: d, ENDPOINT}]", []string{"m"}, respondWithStatus(c.status, c.body, "Content-Type", c.contentType))
			var log bytes.Buffer
			h.log = slog.New(slog.NewTextHandler(&log, nil))
			request := fmt.Sprintf(`{"model": "m", "max_tokens": 500, "stream": %t, "messages": [{"role": "user", "content": %q}]}`, c.contentType == "text/event-stream", prompt)
			if got := h.call("/v1/chat/completions", request).Body.String(); !strings.Contains(got, "key [redacted] cannot send") {
				t.Errorf("got the answer %s, want the provider's error without the key", got)
			}
			for _, private := range []string{providerKey, "Maria", "Keller", "DE8937"} {
				if strings.Contains(log.String(), private) {
					t.Errorf("got %s in the log: %s", private, &log)
				}
			}
		})
	}
}

func TestAnswerIsNoError(t *testing.T) {
	for text, want := range map[string]bool{
		`{"error":null,"text":"use the \"error\" of ollama"}`:               false,
		`{"content":[{"type":"tool_use","input":{"error":"IOException"}}]}`: false,
		"event: delta\ndata: {\"delta\":{\"text\":\"error\"}}\n\n":          false,
		"data: [DONE]\n\n":                     false,
		`{"type":"error"}`:                     true,
		`{"choices":[{"error":{"code":502}}]}`: true,
		`data: {"type":"response.failed","response":{"error":{"code":"a"}}}`: true,
		`<html>{"key":"k"}</html>`: true,
	} {
		if got := isError([]byte(text)); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}

func TestConverseErrorHasNoKeyAndValidChecksums(t *testing.T) {
	resp := &http.Response{Request: httptest.NewRequest(http.MethodPost, "/?key="+providerKey, nil)}
	for messageType, want := range map[string]string{eventstream.Exception: redact.Mark, eventstream.Error: redact.Mark, eventstream.Event: providerKey} {
		var frame bytes.Buffer
		if err := eventstream.Write(&frame, eventstream.Message{Type: messageType, Name: "throttlingException", Payload: []byte(providerKey)}); err != nil {
			t.Fatal(err)
		}
		m, err := eventstream.NewReader(bytes.NewReader(frameWithoutSecrets(resp, frame.Bytes())), wire.MaxEventSize).Next()
		if err != nil || string(m.Payload) != want {
			t.Errorf("%s: got %s, %v, want %s", messageType, m.Payload, err, want)
		}
	}
}

func FuzzProviderError(f *testing.F) {
	for _, seed := range []string{`[{"error": {"status": "UNAVAILABLE", "code": 503}}]`, `{"error": {"type": "Keller", "code": {}}}`, `data: {"error"`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		_ = isError(body) // it must not panic
		for _, attr := range refusalAttrs(nil, []byte("Keller"), body) {
			if text := attr.(string); text == "Keller" || strings.ContainsAny(text, " \n") {
				t.Errorf("got %q, want a name that is not in the request", text)
			}
		}
	})
}

func TestProbeRequests(t *testing.T) {
	var mu sync.Mutex
	status := 0
	h := newHarness(t, `deployments:
  - {name: plain, ENDPOINT}
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1}
  - {name: gemini, ENDPOINT, platform: gemini}
  - {name: vertex, ENDPOINT, platform: vertex, project: ours, region: global}
  - {name: cohere, ENDPOINT, platform: bedrock, region: us-east-1, model: m, upstream_model: "cohere.embed-v4:0"}`, nil, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		respondWithStatus(status, `{"error": {"message": "No."`+map[bool]string{true: "}}"}[status != 200])(w, r)
	})
	for _, c := range []struct {
		deployment int
		api        wire.API
		want       string
	}{
		{0, wire.Chat, `"max_tokens":16`},
		{0, wire.Responses, `"max_output_tokens":16`},
		{0, wire.Messages, `"max_tokens":16`},
		{0, wire.Embeddings, `"model":"m"`},
		{1, wire.Messages, `"anthropic_version"`},
		{1, wire.Converse, `"maxTokens":16`},
		{2, wire.GenerateContent, `"maxOutputTokens":16`},
		{1, wire.BedrockEmbeddings, `"inputText"`},
		{2, wire.EmbedContent, `"parts"`},
		{2, wire.BatchEmbedContents, `"model":"models/m"`},
		{3, wire.Predict, `"instances"`},
		{4, wire.BedrockEmbeddings, `"texts"`},
	} {
		for code, wantCause := range map[int]string{400: "", 429: "", 500: "", 502: "status 502", 200: "the response broke off"} {
			mu.Lock()
			status = code
			mu.Unlock()
			service := outage.Service{Model: "m", API: c.api, Stream: c.api != wire.Embeddings && !c.api.CloudEmbeddings()}
			_, cause := h.sendProbe(target{deployment: h.router.Load().all[c.deployment], model: "m"}, service, "")
			h.mu.Lock()
			if len(h.received) != 1 || !strings.Contains(h.received[0].body, c.want) || cause != wantCause {
				t.Errorf("%s, status %d: got %v and the cause %q, want %s and %q", c.api, code, h.received, cause, c.want, wantCause)
			}
			h.received = nil
			h.mu.Unlock()
		}
	}
}
