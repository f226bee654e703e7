package gateway

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func documentMessage(mediaType, content string) string {
	return fmt.Sprintf(`{"model":"m","max_tokens":9,"messages":[{"role":"user","content":"Hi"},{"role":"user","content":[
		{"type":"document","source":{"type":"base64","media_type":%q,"data":%q}}]}]}`, mediaType, base64.StdEncoding.EncodeToString([]byte(content)))
}

func TestGuardrailReadsFilesOrSaysSo(t *testing.T) {
	url, _ := startGuardrail(t)
	pdf := documentMessage("application/pdf", "%PDF-1.7"+strings.Repeat("\x00\xff", 50))
	png := documentMessage("image/png", "\x89PNG\r\n\x1a\n"+strings.Repeat("\x00", 60))
	linked := `{"model":"m","max_tokens":9,"messages":[{"role":"user","content":[{"type":"image","source":{"type":"url","url":"https://example.com/a.png"}}]}]}`
	for _, c := range []struct{ setting, body, verdict, unchecked, message string }{
		{"", documentMessage("application/vnd.ms-excel", "M\xfcller,"+testCard), "blocked", "", "The cause is in messages[1]."},
		{"", pdf, "blocked_unreadable", "file", `messages[1] has content of the kind \"file\"`},
		{"", png, "blocked_unreadable", "image", `messages[1] has content of the kind \"image\"`},
		{"", linked, "blocked_unreadable", "remote", `content of the kind \"remote\"`},
		{"[]", pdf, "passed_partial", "file", ""},
		{"[file, remote]", png, "passed_partial", "image", ""},
		{"[image]", pdf, "passed_partial", "file", ""},
		{"[image, file]", pdf, "blocked_unreadable", "file", `messages[1] has content of the kind \"file\"`},
		{"[file]", documentMessage("application/vnd.ms-excel", "M\xfcller,1"), "passed", "", ""},
	} {
		h := newHarness(t, "deployments: [{name: a, ENDPOINT, model: m, guardrail: {name: dlp, url: '"+url+
			"', on_failure: allow, block_unchecked: "+cmp.Or(c.setting, "null")+"}}]", []string{"m"}, serveClaude(false))
		for range 2 { // the second time, the service has passed the texts
			w := h.call("/messages/count_tokens", c.body)
			if sent := len(h.received) > 0; sent != (c.message == "") || !strings.Contains(w.Body.String(), c.message) {
				t.Errorf("%+v: got %d %s, sent: %t", c, w.Code, w.Body, sent)
			}
			h.wantDims("guardrail", "dlp:"+c.verdict)
			h.wantDims("guardrail_unchecked", c.unchecked)
		}
	}
}

func TestGuardrailForbidsATool(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Tools    []struct{ Function struct{ Name string } }
			Messages []map[string]any `json:"structured_messages"`
		}
		_ = json.NewDecoder(r.Body).Decode(&request)
		answer := map[string]any{"action": "NONE", "structured_messages": request.Messages} // unchanged, in another order
		for _, tool := range request.Tools {
			if tool.Function.Name == "drop_table" {
				answer["action"] = "BLOCKED"
			}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer service.Close()
	h := newHarness(t, "deployments: [{name: a, ENDPOINT, model: m, guardrail: {name: dlp, url: '"+service.URL+"'}}]", []string{"m"}, serveClaude(false))
	const request = `{"model":"m","max_tokens":9,"messages":[{"role":"user","content":"<Hi>"}],"tools":[{"name":"read"},{"name":%q}]}`
	if w := h.call("/messages", fmt.Sprintf(request, "drop_table")); !strings.Contains(w.Body.String(), "The cause is in tools[1].") || len(h.received) > 0 {
		t.Errorf("got %d %s, want a block that names the tool", w.Code, w.Body)
	}
	h.call("/messages", fmt.Sprintf(request, "write"))
	h.wantDims("guardrail", "dlp:passed")
}

func TestBedrockRecordsWhatItDoesNotCheck(t *testing.T) {
	answer := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"stopReason":"end_turn","usage":{"inputTokens":7,"outputTokens":5}}`)
	}
	const request = `{"system":[{"text":"S"}],` + converseFields + `}`
	h := newHarness(t, strings.Replace(guardedBedrock, "bedrock_id", "block_unchecked: [tools], bedrock_id", 1), claudeModels, answer)
	h.call("/model/b/converse", request)
	h.wantDims("bedrock_guardrail", "abc:2:passed_partial")
	h.wantDims("bedrock_guardrail_unchecked", "system")

	h = newHarness(t, guardedBedrock, claudeModels, answer)
	if w := h.call("/model/b/converse", request); !strings.Contains(w.Body.String(), "The cause is in system.") || len(h.received) > 0 {
		t.Errorf("got %d %s, want a refusal that names the system prompt", w.Code, w.Body)
	}
}

func TestCheckWithoutMemoryIsNotSent(t *testing.T) {
	url, _ := startGuardrail(t)
	h := newHarness(t, "deployments: [{name: a, ENDPOINT, model: m, guardrail: {url: '"+url+"', on_failure: allow}}]", []string{"m"}, serveClaude(false))
	h.call("/messages", userMessage("m", "Hi"))
	if used := h.checkMemory.Used(); used != 0 || len(h.received) != 1 {
		t.Fatalf("got %d bytes in use and %d requests after a call, want 0 and 1", used, len(h.received))
	}
	defer h.checkMemory.Hold("other", bodyMemorySize(h.config.MaxRequestBytes)).Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // ends the wait
	x := &exchange{body: []byte("{}"), caller: new(caller), r: httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)}
	if _, f := h.admitCheck(x, target{deployment: h.router.Load().all[0]}); f == nil || !f.final || f.Status != http.StatusTooManyRequests {
		t.Errorf("got %+v, want status 429 without a fallback", f)
	}
}
