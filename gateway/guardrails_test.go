package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
)

const testCard = "4111111111111111"

// startGuardrail starts a service that blocks testCard and fails on "crash". It reports the texts of
// each request.
func startGuardrail(t *testing.T) (url string, asked chan []string) {
	asked = make(chan []string, 1000)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Texts []string }
		_ = json.NewDecoder(r.Body).Decode(&body)
		asked <- body.Texts
		switch text := strings.Join(body.Texts, " "); {
		case strings.Contains(text, testCard):
			fmt.Fprintf(w, `{"action":"BLOCKED","blocked_reason":"found %s"}`, testCard)
		case strings.Contains(text, "crash"):
			http.Error(w, text, http.StatusInternalServerError)
		default:
			_, _ = io.WriteString(w, `{"action":"NONE"}`)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, asked
}

func userMessage(model, text string) string {
	return fmt.Sprintf(`{"model":%q,"max_tokens":9,"messages":[{"role":"user","content":%q}]}`, model, text)
}

// wantDims checks one dimension of each settlement of the last call.
func (h *harness) wantDims(name string, want ...string) {
	h.t.Helper()
	var got []string
	for _, s := range h.settled {
		got = append(got, s.Dims[name])
	}
	if !slices.Equal(got, want) || len(h.reserved) != len(want) {
		h.t.Errorf("got %d reservations and the verdicts %q, want %q", len(h.reserved), got, want)
	}
}

func TestGuardrailBlocksEveryRoute(t *testing.T) {
	url, _ := startGuardrail(t)
	h := newHarness(t, strings.ReplaceAll(`
deployments:
  - {name: a, ENDPOINT, GUARDRAIL, model: m, apis: [chat, responses, embeddings, messages, converse, generate_content]}
  - {name: unguarded, ENDPOINT, model: m, apis: [chat, responses, embeddings, messages, converse, generate_content]}
`, "GUARDRAIL", "guardrail: {name: dlp, url: '"+url+"'}"), []string{"m"}, serveClaude(false))
	var log bytes.Buffer
	h.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	const (
		input    = `{"model":"m","input":"CARD"}`
		converse = `{"messages":[{"role":"user","content":[{"text":"CARD"}]}]}`
		gemini   = `{"contents":[{"parts":[{"text":"CARD"}]}]}`
		invoke   = `{"anthropic_version":"bedrock-2023-05-31","max_tokens":9,"messages":[{"role":"user","content":"` + testCard + `"}]}`
	)
	message := userMessage("m", testCard)
	for _, c := range [][2]string{
		{"/chat/completions", message}, {"/openai/deployments/m/chat/completions", message}, {"/messages", message}, {"/messages/count_tokens", message},
		{"/responses", input}, {"/responses/compact", input}, {"/responses/input_tokens", input}, {"/embeddings", input},
		{"/model/m/invoke", invoke}, {"/model/m/invoke-with-response-stream", invoke}, {"/model/m/invoke", `{"inputText":"CARD"}`},
		{"/model/m/converse", converse}, {"/model/m/converse-stream", converse}, {"/model/m/count-tokens", `{"input":{"converse":` + converse + `}}`},
		{"/model/m/count-tokens", `{"input":{"invokeModel":{"body":"` + base64.StdEncoding.EncodeToString([]byte(invoke)) + `"}}}`},
		{"/publishers/anthropic/models/m:rawPredict", message}, {"/v1beta/models/m:generateContent", gemini}, {"/v1beta/models/m:countTokens", gemini},
		{"/v1beta/models/m:streamGenerateContent?alt=sse", gemini},
	} {
		w := h.call(c[0], strings.ReplaceAll(c[1], "CARD", testCard))
		if body := w.Body.String(); w.Code != 400 || w.Header().Get("X-Should-Retry") != "false" || !strings.Contains(body, "guardrail_blocked") || !strings.Contains(body, "found "+testCard) {
			t.Fatalf("%s: got %d %s, want a block with its reason", c[0], w.Code, body)
		}
		h.wantDims("guardrail", "dlp:blocked")
		if s := h.settled[0]; len(h.received) > 0 || s.Cost > 0 || s.Unresolved || strings.Contains(fmt.Sprint(s), testCard) {
			t.Errorf("%s: got %v at the provider and the settlement %+v, want nothing sent, charged or quoted", c[0], h.received, s)
		}
	}
	if w := h.call("/messages", message, "User-Agent", "claude-cli/2"); w.Code != http.StatusPaymentRequired {
		t.Errorf("got %d for Claude Code, which retries a 400", w.Code)
	}
	if w := h.call("/embeddings", `{"model":"m","input":[1,2]}`); !strings.Contains(w.Body.String(), "send text") {
		t.Errorf("got %s for tokens, want advice to send text", w.Body)
	}
	h.wantDims("guardrail", "dlp:blocked_unreadable")
	if w := h.call("/messages", userMessage("m", "crash")); w.Code != 503 || !strings.Contains(w.Body.String(), "status 500") || len(h.received) > 0 {
		t.Errorf("got %d %s and %v at the provider, want a failure that sends nothing", w.Code, w.Body, h.received)
	}
	h.wantDims("guardrail", "dlp:blocked_failure")
	if text := log.String(); !strings.Contains(text, "status 500") || strings.Contains(text, testCard) || strings.Contains(text, "crash") {
		t.Errorf("got the log %q, want the failure without any text", text)
	}
	metrics := httptest.NewRecorder()
	h.telemetry.Handler().ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, want := range []string{`guardrail_checks_total{deployment="a",guardrail="dlp",verdict="blocked"} 20`, `guardrail_seconds_count{deployment="a",guardrail="dlp"} 21`} {
		if !strings.Contains(metrics.Body.String(), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestEachDeploymentAppliesItsGuardrail(t *testing.T) {
	url, asked := startGuardrail(t)
	h := newHarness(t, strings.ReplaceAll(`
deployments:
  - {name: plain, ENDPOINT, model: m, platform: vertex, project: p, region: global}
  - {name: denied, ENDPOINT, model: m, region: far, guardrail: {name: far, url: 'SERVICE'}}
  - {name: first, ENDPOINT, model: m, platform: vertex, project: p, region: global, guardrail: {name: one, url: 'SERVICE', on_failure: allow}}
  - {name: second, ENDPOINT, model: m, guardrail: {name: two, url: 'SERVICE', on_failure: allow}}
`, "SERVICE", url), []string{"m"}, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/messages" {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		serveClaude(false)(w, r)
	})
	h.deniedRegion = "far"
	for _, c := range []struct {
		text     string
		verdicts []string
		asked    int
	}{
		{"Hi", []string{"", "one:passed", "two:passed"}, 2},
		{"Hi", []string{"", "one:passed", "two:passed"}, 0},
		{"crash", []string{"", "one:allowed_failure", "two:allowed_failure"}, 2},
		{testCard, []string{"", "one:blocked"}, 1},
	} {
		for _, d := range h.router.Load().all {
			d.reportSuccess() // keep the order
		}
		h.call("/messages", userMessage("m", c.text))
		if h.wantDims("guardrail", c.verdicts...); len(asked) != c.asked {
			t.Errorf("%s: got %d checks, want %d, and none for a deployment that policy denies", c.text, len(asked), c.asked)
		}
		for len(asked) > 0 {
			if texts := <-asked; c.text != "Hi" && !slices.Equal(texts, []string{c.text}) {
				t.Errorf("got the texts %q, want only the new one", texts)
			}
		}
	}
}

func TestOwnTokenCountIsChecked(t *testing.T) {
	url, asked := startGuardrail(t)
	h := newHarness(t, "deployments: [{name: a, ENDPOINT, model: m, guardrail: {url: '"+url+"'}}]", []string{"m"}, serveClaude(false))
	for text, want := range map[string]int{"Hi": 1, testCard: 0} {
		request, err := wire.Parse(wire.Messages, []byte(userMessage("m", text)))
		check(t, err)
		x := &exchange{api: wire.Messages, request: request, caller: new(caller), r: httptest.NewRequest(http.MethodPost, "/", nil)}
		h.received = nil
		for range 2 {
			h.countPrompt(t.Context(), x, h.router.Load().members(wire.Messages, "m", false)[0].target, wire.Limits{})
		}
		if <-asked; len(h.received) != 2*want || want > 0 && len(asked) > 0 {
			t.Errorf("%s: got %d counts at the provider and %d more checks, want %d and 0", text, len(h.received), len(asked), 2*want)
		}
		for len(asked) > 0 { // the search for a blocked part
			<-asked
		}
	}
}

func TestGuardrailSettings(t *testing.T) {
	for setting, want := range map[string]string{
		"":                                                         "set url or bedrock_id",
		"{url: dlp.example.com}":                                   "must start with http",
		"{url: 'http://a:b@dlp'}":                                  "must not contain credentials",
		"{url: 'http://dlp', on_failure: open}":                    "not block or allow",
		"{url: 'http://dlp', timeout: 2m}":                         "not between",
		"{url: 'http://dlp', name: a b}":                           "without spaces",
		"{url: 'http://dlp', mode: post_call}":                     "mode",
		"{url: 'http://dlp', block_unchecked: [tools]}":            "use any of file, image, remote",
		"{bedrock_id: abc}":                                        "bedrock_version",
		"{bedrock_id: abc, bedrock_version: 1}":                    "needs platform: bedrock",
		"{bedrock_id: abc, bedrock_version: 1, on_failure: allow}": "need url",
	} {
		if _, err := loadConfig(t, "deployments:\n- name: a\n  url: http://p\n  guardrail: "+setting); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
	c, err := loadConfig(t, "deployments: [{name: a, url: 'http://p', guardrail: {url: 'http://dlp', key_file: dlp.key, params: {a: {b: [1]}}}}]")
	check(t, err)
	if _, err := newRouter(c); err == nil || !strings.Contains(err.Error(), "guardrail key") {
		t.Errorf("got %v, want an error about the missing key", err)
	}
	check(t, os.WriteFile(filepath.Join(filepath.Dir(c.DataDir), "dlp.key"), []byte("secret\n"), 0o600))
	before, err := newRouter(c)
	check(t, err)
	for name, wantKept := range map[string]bool{"": true, "other": false} {
		next, settings := *c, *c.Deployments[0].Guardrail
		settings.Name, next.Deployments = name, slices.Clone(c.Deployments)
		next.Deployments[0].Guardrail = &settings
		after, err := newRouter(&next)
		check(t, err)
		if after.keepUnchanged(before); after.all[0].guardrail == nil || (after.all[0].guardrail == before.all[0].guardrail) != wantKept {
			t.Errorf("name %q: after a reload, want the passed texts kept: %t", name, wantKept)
		}
	}
}

const (
	guardedBedrock = `
deployments:
  - {name: b, ENDPOINT, platform: bedrock, region: us-east-1, model: '` + bedrockID + `', apis: [chat, messages, converse], count_tokens: true,
     allow_fields: [guardrailConfig], forward_unknown: true, guardrail: {bedrock_id: abc, bedrock_version: 2}}
`
	invokeFields   = `"anthropic_version":"bedrock-2023-05-31","max_tokens":9,` + claudePrompt
	converseFields = `"messages":[{"role":"user","content":[{"text":"Hi"}]}]`
)

func TestBedrockAppliesTheGuardrail(t *testing.T) {
	const (
		none       = `"amazon-bedrock-guardrailAction":"NONE"`
		intervened = `"amazon-bedrock-guardrailAction":"INTERVENED"`
		usage      = `"usage":{"inputTokens":7,"outputTokens":5}`
	)
	var answer string
	h := newHarness(t, guardedBedrock, claudeModels, func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set("Content-Type", "application/json"); strings.HasSuffix(r.URL.Path, "stream") {
			w.Header().Set("Content-Type", eventstream.ContentType)
		}
		_, _ = io.WriteString(w, answer)
	})
	events := asFrames(claudeEvents[:3]...)
	for _, c := range []struct {
		action, answer, verdict string
		cost                    uint64
	}{
		{"invoke", "{" + none + "," + claudeAnswer[1:], "passed_partial", 12},
		{"invoke", claudeAnswer, "unknown", 12},
		{"invoke", "{" + intervened + "," + claudeAnswer[1:], "intervened", 12},
		{"invoke", `{"type":"message","content":[{"type":"text","text":"No."}],` + intervened + `}`, "intervened", 0},
		{"invoke-with-response-stream", events + asFrames(`{"type":"message_stop",`+none+`}`), "passed_partial", 12},
		{"invoke-with-response-stream", events + asFrames(`{"type":"message_stop",`+none+`}`, "{"+intervened+"}"), "intervened", 12},
		{"invoke-with-response-stream", asFrames(`{"type":"message_start","message":{}}`,
			`{"type":"message_stop",`+intervened+`,"amazon-bedrock-invocationMetrics":{"inputTokenCount":0,"invocationLatency":80}}`), "intervened", 0},
		{"converse", `{"stopReason":"end_turn",` + usage + `}`, "passed", 12},
		{"converse", `{"stopReason":"guardrail_intervened","usage":{"inputTokens":0,"outputTokens":0}}`, "intervened", 0},
		{"converse-stream", asFrame(eventstream.Event, "messageStop", `{"stopReason":"end_turn"}`) + asFrame(eventstream.Event, "metadata", "{"+usage+"}"), "passed", 12},
	} {
		fields, converse := invokeFields, strings.HasPrefix(c.action, "converse")
		if answer = c.answer; converse {
			fields = converseFields
		}
		if w := h.call("/model/b/"+c.action, "{"+fields+"}"); w.Code != 200 {
			t.Fatalf("%s: got %d %s", c.action, w.Code, w.Body)
		}
		got := h.received[0]
		inHeader := got.header.Get("X-Amzn-Bedrock-GuardrailIdentifier") + got.header.Get("X-Amzn-Bedrock-GuardrailVersion")
		if inBody := strings.Contains(got.body, `"guardrailConfig":{"guardrailIdentifier":"abc","guardrailVersion":"2"}`); inBody != converse || (inHeader == "abc2") == converse {
			t.Errorf("%s: got %v, want the operator's guardrail", c.action, got)
		}
		h.wantDims("bedrock_guardrail", "abc:2:"+c.verdict)
		if s := h.settled[0]; s.Cost != c.cost || s.Unresolved {
			t.Errorf("%s %q: got %+v, want the cost %d", c.action, c.answer, s, c.cost)
		}
	}
}

func TestCallersCannotAvoidTheBedrockGuardrail(t *testing.T) {
	h := newHarness(t, guardedBedrock, claudeModels, serveClaude(false))
	for _, c := range []struct{ path, body, want string }{
		{"/model/b/converse", `{"guardrailConfig":{},` + converseFields + `}`, "Remove guardrailConfig"},
		{"/model/b/converse-stream", `{"system":[{"guard\u0043ontent":{"text":{"text":"a"}}}],` + converseFields + `}`, "Remove guardContent"},
		{"/model/b/converse", `{"additionalModelRequestFields":{"amazon-bedrock-guardrailConfig":{}},` + converseFields + `}`, "Remove amazon"},
		{"/model/b/invoke", `{"amazon-bedrock-guardrailConfig":{"tagSuffix":"x"},` + invokeFields + `}`, "Remove amazon"},
		{"/messages", userMessage("b", "<amazon-bedrock-guardrails-guardContent_x>a"), "input tag"},
		{"/messages/count_tokens", userMessage("b", "a"), "cannot apply"},
		{"/model/b/count-tokens", `{"input":{"converse":{` + converseFields + `}}}`, "cannot apply"},
		{"/chat/completions", userMessage("b", "a"), "cannot apply"},
	} {
		if w := h.call(c.path, c.body); w.Code != 400 || !strings.Contains(w.Body.String(), c.want) || len(h.received)+len(h.reserved) > 0 {
			t.Errorf("%s %s: got %d %s, want %q before any reservation", c.path, c.body, w.Code, w.Body, c.want)
		}
	}
}
