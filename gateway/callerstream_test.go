package gateway

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/nhi"
)

const silentDeployments = `
deployments:
  - {name: first, ENDPOINT, model: m, count_tokens: false}
  - {name: plain, ENDPOINT, model: m}
  - {name: google, ENDPOINT, platform: gemini, model: m, count_tokens: false}
  - {name: aws, ENDPOINT, platform: bedrock, region: us-east-1, model: m, count_tokens: false}
aliases:
  - {name: both, deployments: [{name: first}, {name: plain}]}
`

// A streamCase is a request, the two halves of the provider's stream, and the caller's keep-alive.
type streamCase struct {
	path, body, userAgent  string
	head, tail             string
	contentType, keepAlive string
}

func chatStreamCase(model string) streamCase {
	return streamCase{
		path: "/v1/chat/completions", body: `{"model":"` + model + `","stream":true,"max_tokens":9,` + chatPrompt + "}",
		head:        dataEvent(`{"choices":[{"index":0,"delta":{"content":"Hello"},"finish_reason":"stop"}]}`),
		tail:        dataEvent(`{"choices":[],"usage":{"prompt_tokens":7,"completion_tokens":5}}`) + dataEvent("[DONE]"),
		contentType: "text/event-stream", keepAlive: ": keep-alive\n\n",
	}
}

func dataEvent(data string) string { return "data: " + data + "\n\n" }

func streamCases(t *testing.T) map[string]streamCase {
	frame := func(name, payload string) string {
		var b strings.Builder
		check(t, eventstream.Write(&b, eventstream.Message{Type: eventstream.Event, Name: name, Payload: []byte(payload)}))
		return b.String()
	}
	goSDK := chatStreamCase("first")
	goSDK.userAgent, goSDK.keepAlive = "OpenAI/Go 1.12.0", ": keep-alive\n"
	messages := streamCase{
		path: "/v1/messages", body: goSDK.body,
		head:        dataEvent(`{"type":"message_start","message":{"usage":{"input_tokens":7,"output_tokens":1}}}`),
		tail:        dataEvent(`{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":5}}`) + dataEvent(`{"type":"message_stop"}`),
		contentType: "text/event-stream", keepAlive: "event: ping\n" + dataEvent(`{"type": "ping"}`),
	}
	return map[string]streamCase{
		"chat": chatStreamCase("first"), "chat in Go": goSDK, "messages": messages,
		"responses": {
			path: "/v1/responses", body: `{"model":"first","stream":true,"max_output_tokens":16,"input":"Hi"}`,
			head:        dataEvent(`{"type":"response.output_text.delta","delta":"Hello"}`),
			tail:        dataEvent(`{"type":"response.completed","response":{"status":"completed","usage":{"input_tokens":7,"output_tokens":5}}}`),
			contentType: "text/event-stream", keepAlive: ": keep-alive\n\n",
		},
		"gemini": {
			path:        "/v1beta/models/google:streamGenerateContent?alt=sse",
			body:        `{"contents":[{"parts":[{"text":"Hi"}]}],"generationConfig":{"maxOutputTokens":9}}`,
			head:        dataEvent(`{"candidates":[{"content":{"parts":[{"text":"Hello"}]}}]}`),
			tail:        dataEvent(`{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":7,"candidatesTokenCount":5,"totalTokenCount":12}}`),
			contentType: "text/event-stream", keepAlive: "\r\n\r\n",
		},
		"converse": {
			path:        "/model/aws/converse-stream",
			body:        `{"messages":[{"role":"user","content":[{"text":"Hi"}]}],"inferenceConfig":{"maxTokens":9}}`,
			head:        frame("messageStart", `{"role":"assistant"}`),
			tail:        frame("messageStop", `{"stopReason":"end_turn"}`) + frame("metadata", `{"usage":{"inputTokens":7,"outputTokens":5,"totalTokens":12}}`),
			contentType: eventstream.ContentType, keepAlive: frame("keepAlive", "{}"),
		},
		"invoke": {
			path: "/model/first/invoke-with-response-stream",
			body: `{"anthropic_version":"bedrock-2023-05-31","max_tokens":9,` + chatPrompt + "}",
			head: messages.head, tail: messages.tail,
			contentType: eventstream.ContentType, keepAlive: frame("keepAlive", "{}"),
		},
	}
}

// A silentHarness serves a gateway over HTTP. Its provider is silent until the test sends it a step.
type silentHarness struct {
	*harness
	url string
	// calls has a channel for each request at the provider. Closing that ends the response.
	calls chan chan providerStep
}

type providerStep func(http.ResponseWriter)

func sendText(text string) providerStep {
	return func(w http.ResponseWriter) {
		fmt.Fprint(w, text)
		_ = http.NewResponseController(w).Flush()
	}
}

func sendStatus(status int) providerStep {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprint(w, `{"error":{"type":"api_error","message":"Busy, `+providerKey+`."}}`)
	}
}

func newSilentHarness(t *testing.T) *silentHarness {
	interval := keepAliveInterval
	keepAliveInterval = 2 * time.Millisecond
	t.Cleanup(func() { keepAliveInterval = interval })
	h := &silentHarness{calls: make(chan chan providerStep, 2)}
	h.harness = newHarness(t, silentDeployments, []string{"m"}, func(w http.ResponseWriter, _ *http.Request) {
		steps := make(chan providerStep)
		h.calls <- steps
		for {
			select {
			case step, ok := <-steps:
				if !ok {
					return
				}
				step(w)
			case <-t.Context().Done():
				return
			}
		}
	})
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	h.url = server.URL
	return h
}

// answer ends the provider's next response with one step.
func (h *silentHarness) answer(step providerStep) {
	provider := <-h.calls
	provider <- step
	close(provider)
}

func (h *silentHarness) post(c streamCase) (*http.Response, error) {
	r, err := http.NewRequestWithContext(h.t.Context(), http.MethodPost, h.url+c.path, strings.NewReader(c.body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+agentKey)
	r.Header.Set("User-Agent", c.userAgent)
	return (&http.Client{Timeout: time.Minute}).Do(r)
}

// An openStream is a response and what the caller has read of it.
type openStream struct {
	*http.Response
	t    testing.TB
	text string
}

// open returns after two keep-alives, while the provider has sent nothing.
func (h *silentHarness) open(c streamCase) *openStream {
	h.t.Helper()
	resp, err := h.post(c)
	check(h.t, err)
	h.t.Cleanup(func() { _ = resp.Body.Close() })
	s := &openStream{Response: resp, t: h.t}
	s.readUntil(func() bool { return len(s.text) >= 2*len(c.keepAlive) })
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != c.contentType || !strings.HasPrefix(s.text, c.keepAlive+c.keepAlive) {
		h.t.Fatalf("got %d %v %q, want 200 and keep-alives in %s", resp.StatusCode, resp.Header, s.text, c.contentType)
	}
	return s
}

func (s *openStream) readUntil(done func() bool) {
	s.t.Helper()
	buf := make([]byte, 4096)
	for !done() {
		n, err := s.Body.Read(buf)
		s.text += string(buf[:n])
		if err != nil {
			s.t.Fatalf("%v after %q", err, s.text)
		}
	}
}

func (s *openStream) readAll() {
	rest, err := io.ReadAll(s.Body)
	check(s.t, err)
	s.text += string(rest)
}

// checkSettlement checks that a call has the provider's usage and the digest of all that the caller got.
func (h *silentHarness) checkSettlement(call string, s *openStream) {
	h.t.Helper()
	h.awaitSettlements()
	salt, err := hex.DecodeString(s.Header.Get("Creto-Salt"))
	check(h.t, err)
	want := nhi.Digest(sha256.Sum256(append(salt, s.text...)))
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, got := range h.settled {
		if strconv.FormatUint(got.Call, 10) != call {
			continue
		}
		if got.Response != want || got.Cost != 12 || got.Unresolved {
			h.t.Errorf("got %+v, want a cost of 12 and the digest of %q", got, s.text)
		}
		return
	}
	h.t.Errorf("call %q has no settlement", call)
}

func TestKeepAlivesFillSilences(t *testing.T) {
	for name, c := range streamCases(t) {
		t.Run(name, func(t *testing.T) {
			h := newSilentHarness(t)
			s := h.open(c)
			provider := <-h.calls
			provider <- sendText(c.head)
			s.readUntil(func() bool {
				return strings.ReplaceAll(s.text, c.keepAlive, "") != "" && strings.HasSuffix(s.text, c.keepAlive)
			})
			provider <- sendText(c.tail)
			close(provider)
			s.readAll()
			if strings.HasSuffix(s.text, c.keepAlive) {
				t.Errorf("a keep-alive follows the last event: %q", s.text)
			}
			h.checkSettlement(s.Header.Get("Creto-Call-Id"), s)
		})
	}
}

func TestEarlyKeepAlivesKeepTheProvidersErrorCode(t *testing.T) {
	h := newSilentHarness(t)
	s := h.open(chatStreamCase("plain"))
	h.answer(func(w http.ResponseWriter) {
		http.Error(w, `{"error":{"code":"context_length_exceeded","message":"Too long"}}`, http.StatusBadRequest)
	})
	s.readAll()
	if !strings.Contains(s.text, `"code":"context_length_exceeded"`) {
		t.Errorf("got %q, want an error event with the provider's code", s.text)
	}
	h.awaitSettlements()
}

func TestFallbackAfterKeepAlive(t *testing.T) {
	h, c := newSilentHarness(t), chatStreamCase("both")
	s := h.open(c)
	h.answer(sendStatus(529))
	h.answer(sendText(c.head + c.tail))
	s.readAll()
	if got, want := strings.ReplaceAll(s.text, c.keepAlive, ""), c.head+dataEvent("[DONE]"); got != want {
		t.Errorf("got the events %q, want %q", got, want)
	}
	if s.Header.Get("Creto-Deployment") != "first" || s.Trailer.Get("Creto-Deployment") != "plain" {
		t.Errorf("got the header %v and the trailer %v, want one attempt in each", s.Header, s.Trailer)
	}
	h.checkSettlement(s.Trailer.Get("Creto-Call-Id"), s)
}

func TestErrorAfterKeepAlive(t *testing.T) {
	for name, c := range streamCases(t) {
		for want, step := range map[string]providerStep{
			"status 503: Busy":             sendStatus(http.StatusServiceUnavailable),
			"status 400: Busy":             sendStatus(http.StatusBadRequest),
			"must check its URL":           sendStatus(http.StatusUnauthorized),
			"did not answer with a stream": sendStatus(http.StatusOK),
			"broke off":                    func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		} {
			t.Run(name+"/"+want, func(t *testing.T) {
				h := newSilentHarness(t)
				s := h.open(c)
				h.answer(step)
				s.readAll()
				event := strings.ReplaceAll(s.text, c.keepAlive, "")
				marker := `"error":{`
				if c.contentType == eventstream.ContentType {
					marker = ":exception-type"
				}
				if !strings.Contains(event, want) || strings.Count(event, marker) != 1 || strings.Contains(event, providerKey) {
					t.Errorf("got %q, want one error event with %q and without the key", event, want)
				}
				h.awaitSettlements()
			})
		}
	}
}

func TestCodexGetsFailedResponseAfterKeepAlive(t *testing.T) {
	h, c := newSilentHarness(t), streamCases(t)["responses"]
	c.userAgent = "codex_exec/0.177.3"
	s := h.open(c)
	h.answer(sendStatus(http.StatusInternalServerError))
	s.readAll()
	if _, last, _ := strings.Cut(s.text, "event: response.failed\n"); !strings.Contains(last, "status 500: Busy") {
		t.Errorf("got %q, want the reason in a response.failed event", s.text)
	}
	h.awaitSettlements()
}
