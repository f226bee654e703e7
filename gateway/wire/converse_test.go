package wire

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	converseUsageJSON = `{"inputTokens":40,"outputTokens":20,"totalTokens":150,"cacheReadInputTokens":60,"cacheReadInputTokenCount":60,
		"cacheWriteInputTokens":30,"cacheWriteInputTokenCount":30,"cacheDetails":[{"ttl":"1h","inputTokens":10},{"ttl":"5m","inputTokens":20}],"serverToolUsage":{}}`
	converseS3Image = `{"image":{"format":"png","source":{"s3Location":{"uri":"s3://b/k"}}}}`
)

func parseConverse(t testing.TB, body string) *Request {
	t.Helper()
	r, err := ParseRoute(Converse, Route{Model: "m", Stream: true}, []byte(body))
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return r
}

func converseWith(fields string) string { return `{"messages":[],` + fields + `}` }
func converseExtra(fields string) string {
	return converseWith(`"additionalModelRequestFields":{` + fields + `}`)
}
func converseSaying(blocks string) string {
	return `{"messages":[{"role":"user","content":[` + blocks + `]}]}`
}

func TestConversePromptBounds(t *testing.T) {
	text := strings.Repeat("x", 1000)
	for block, least := range map[string]uint64{
		`{"text":"@"}`: 1000,
		`{"toolUse":{"toolUseId":"a","name":"f","input":{"q":"@"}}}`:                          1000,
		`{"toolResult":{"toolUseId":"a","content":[{"text":"@"},{"json":{"a":"@"}}]}}`:        2000,
		`{"toolResult":{"content":[{"image":{"format":"png","source":{"bytes":"@"}}}]}}`:      3000,
		`{"text":"@","image":{"format":"png","source":{"bytes":"@"}}}`:                        4000,
		`{"guardContent":{"text":{"text":"@"}}}`:                                              1000,
		`{"guardContent":{"image":{"format":"png","source":{"bytes":"@"}}}}`:                  3000,
		`{"document":{"name":"d","source":{"text":"@"}}}`:                                     1000,
		`{"document":{"source":{"content":[{"text":"@"}]},"citations":{"enabled":true}}}`:     8500,
		`{"searchResult":{"source":"s","title":"t","content":[{"text":"@"}]}}`:                1000,
		`{"citationsContent":{"content":[{"text":"@"}]}}`:                                     1000,
		`{"reasoningContent":{"reasoningText":{"text":"@"}}}`:                                 1000,
		`{"reasoningContent":{"reasoningText":{"text":"","signature":"unknown"}}}`:            100_000,
		`{"reasoningContent":{"redactedContent":"AAAA"}}`:                                     100_000,
		`{"document":{"format":"docx","source":{"bytes":"AAAA"}}}`:                            100_000,
		`{"document":{"source":{"content":[{"image":{"source":{"bytes":"AAAA"}}}]}}}`:         100_000,
		`{"video":{"format":"mp4","source":{"bytes":"AAAA"}}}`:                                100_000,
		`{"audio":{"format":"mp3","source":{"bytes":"AAAA"}}}`:                                100_000,
		`{"toolAddition":{"tool":{"type":"tool_reference","name":"defined somewhere else"}}}`: 100_000,
	} {
		b := parseConverse(t, converseSaying(strings.ReplaceAll(block, "@", text))).Bounds(testLimits)
		if b.Input < least || b.Input > least+600 || b.Output != 500 || b.Unbounded != nil {
			t.Errorf("%s: got %+v, want a little over %d input tokens", block, b, least)
		}
	}
	for _, field := range []string{
		`"system":[{"text":"@"}]`, `"toolConfig":{"tools":[{"toolSpec":{"name":"f","description":"@"}}]}`,
		`"outputConfig":{"textFormat":{"structure":{"jsonSchema":{"schema":"@"}}}}`,
		`"additionalModelRequestFields":{"tools":[{"name":"f","description":"@"}]}`,
	} {
		if b := parseConverse(t, converseWith(strings.ReplaceAll(field, "@", text))).Bounds(testLimits); b.Input < 1100 || b.Input > 1600 {
			t.Errorf("%s: got %d input tokens", field, b.Input)
		}
	}
}

// None of these is forwarded on an estimate.
var converseUnbounded = map[string]string{
	converseSaying(converseS3Image):                                        "s3Location",
	converseSaying(`{"toolResult":{"content":[` + converseS3Image + `]}}`): "s3Location",
	converseSaying(`{"hologram":` + converseS3Image + `}`):                 "s3Location",
	converseWith(`"guardrailConfig":{"guardrailIdentifier":"g"}`):          "guardrailConfig",
	converseWith(`"promptVariables":{"a":{"text":"b"}}`):                   "promptVariables",
	converseWith(`"projectIdentifier":"other"`):                            "projectIdentifier",
	converseWith(`"modelId":"other"`):                                      "modelId",
	converseWith(`"performanceConfig":{"latency":"optimized"}`):            "performanceConfig.latency",
	converseWith(`"inferenceConfig":{"max_new_tokens":9}`):                 "inferenceConfig.max_new_tokens",
	converseWith(`"toolConfig":{"tools":[{"systemTool":{"name":"web"}}]}`): "tools.web",

	converseExtra(`"max_tokens":99999`):                                   modelFields + ".max_tokens",
	converseExtra(`"max_gen_len":99999`):                                  modelFields + ".max_gen_len",
	converseExtra(`"textGenerationConfig":{"maxTokenCount":99999}`):       modelFields + ".textGenerationConfig",
	converseExtra(`"inferenceConfig":{"topK":1,"maxTokens":99999}`):       modelFields + ".inferenceConfig.maxTokens",
	converseExtra(`"n":5`):                                                modelFields + ".n",
	converseExtra(`"system":"x"`):                                         modelFields + ".system",
	converseExtra(`"speed":"fast"`):                                       modelFields + ".speed",
	converseExtra(`"Anthropic_Beta":["context-1m"]`):                      modelFields + ".Anthropic_Beta",
	converseExtra(`"tools":[{"type":"web_fetch_20250910","name":"web"}]`): "tools.web_fetch_20250910",

	converseExtra(`"reasoningConfig":{"type":"enabled","maxReasoningEffort":"high"}`): modelFields + ".reasoningConfig.maxReasoningEffort",
}

func TestConverseUnbounded(t *testing.T) {
	for body, want := range converseUnbounded {
		r, l := parseConverse(t, body), testLimits
		l.ForwardUnknown = true
		if got := r.Bounds(l).Unbounded; !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
		if l.AllowFields = []string{want}; r.Bounds(l).Unbounded != nil {
			t.Errorf("%s: allow_fields has no effect", body)
		}
	}
	r := parseConverse(t, converseWith(`"requestMetadata":{"a":"b"},"performanceConfig":{"latency":"standard"},"promptVariables":{},
		"inferenceConfig":{"temperature":0,"topP":1,"stopSequences":[]},"additionalModelResponseFieldPaths":["/stop_sequence"],
		"additionalModelRequestFields":{"top_k":5,"inferenceConfig":{"topK":5},"anthropic_beta":["context-1m-2025-08-07"],"stop":["s3Location"],
		"thinking":{"type":"adaptive"},"reasoningConfig":{"type":"enabled","maxReasoningEffort":"low"},"tools":[{"type":"bash_20250124","name":"bash"}],"flavor":1}`))
	if b := r.Bounds(testLimits); !slices.Equal(b.Unbounded, []string{modelFields + ".flavor"}) || b.Input < builtinToolSize {
		t.Errorf("got %+v", b)
	}
	if b := r.Bounds(Limits{DefaultOutput: 1, ForwardUnknown: true}); b.Unbounded != nil || len(b.Unknown) != 1 {
		t.Errorf("with forward_unknown: got %+v", b)
	}
	if got := r.Betas(); !slices.Equal(got, []string{"context-1m-2025-08-07"}) {
		t.Errorf("got betas %q", got)
	}
}

func TestConversePrices(t *testing.T) {
	const hour = `{"cachePoint":{"type":"default","ttl":"1h"}}`
	for body, want := range map[string]bool{
		converseSaying(`{"cachePoint":{"type":"default"}}`): false, converseSaying(hour): true,
		converseWith(`"system":[` + hour + `]`): true, converseWith(`"toolConfig":{"tools":[` + hour + `]}`): true,
	} {
		b := parseConverse(t, body).Bounds(testLimits)
		if !slices.Contains(b.InputMeters, kind.TokensCacheWrite) || slices.Contains(b.InputMeters, kind.TokensCacheWriteHour) != want || !slices.Equal(b.ServiceTiers, []string{""}) {
			t.Errorf("%s: got %+v", body, b)
		}
	}
	if b := parseConverse(t, converseWith(`"serviceTier":{"type":"flex"}`)).Bounds(testLimits); !slices.Equal(b.ServiceTiers, []string{"flex", ""}) {
		t.Errorf("got tiers %q", b.ServiceTiers)
	}
}

func TestConverseInvalidRequests(t *testing.T) {
	for _, c := range []struct {
		api               API
		model, body, want string
	}{
		{Converse, "m", `{}`, "messages is required"},
		{Converse, "arn:aws:bedrock:us-east-1:123456789012:prompt/P:1", `{}`, "managed prompt"},
		{Converse, "m", converseWith(`"InferenceConfig":{}`), `written as "inferenceConfig"`},
		{Converse, "m", converseWith(`"inferenceConfig":{"maxtokens":9}`), `written as "maxTokens"`},
		{Converse, "m", converseWith(`"inferenceConfig":{"maxTokens":0}`), "inferenceConfig.maxTokens must be a whole number"},
		{Converse, "m", converseWith(`"inferenceConfig":7`), "expected an object"},
		{Converse, "m", converseWith(`"system":"secret"`), "expected an array"},
		{Converse, "m", converseSaying(`{"text":["secret"]}`), "expected a string"},
		{Converse, "m", converseSaying(strings.Repeat(`{"toolResult":{"content":[`, 9) + strings.Repeat("]}}", 9)), "more than 8 levels"},
		{ConverseCount, "m", `{"input":{}}`, "either converse or invokeModel"},
		{ConverseCount, "m", `{"input":{"converse":{"messages":[]},"invokeModel":{}}}`, "either converse or invokeModel"},
		{ConverseCount, "m", `{"input":{"converse":` + converseSaying(converseS3Image) + `}}`, "has an s3Location"},
		{ConverseCount, "m", `{"input":{"converse":{"messages":[]}}}`, ""},
	} {
		_, err := ParseRoute(c.api, Route{Model: c.model}, []byte(c.body))
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: got %v, want %q", c.body, err, c.want)
		}
	}
}

func TestConverseEncode(t *testing.T) {
	const thinking = `"additionalModelRequestFields":{"thinking":{"budget_tokens":8000}},`
	const nova = `"additionalModelRequestFields":{"reasoningConfig":{"type":"enabled","maxReasoningEffort":"high"}}`
	l := testLimits
	l.MaxOutput = 5000
	for fields, want := range map[string]string{
		`"system":[]`:                                      `"system":[],"inferenceConfig":{"maxTokens":500}`,
		`"inferenceConfig":null`:                           `"inferenceConfig":{"maxTokens":500}`,
		`"inferenceConfig":{}`:                             `"inferenceConfig":{"maxTokens":500}`,
		`"inferenceConfig":{"topP":1}`:                     `"inferenceConfig":{"topP":1,"maxTokens":500}`,
		`"inferenceConfig":{"maxTokens":7}`:                `"inferenceConfig":{"maxTokens":7}`,
		`"inferenceConfig":{"maxTokens":64000}`:            `"inferenceConfig":{"maxTokens":5000}`,
		thinking + `"inferenceConfig":{"maxTokens":64000}`: thinking + `"inferenceConfig":{"maxTokens":9024}`,
		nova: nova,
	} {
		if got, err := parseConverse(t, converseWith(fields)).Encode("upstream", l, ada); err != nil || string(got) != converseWith(want) {
			t.Errorf("%s: got %s, %v", fields, got, err)
		}
	}
	body := converseWith(`"system":[],"inferenceConfig":{"maxTokens":7}`)
	api, got, ok := parseConverse(t, body).CountRequest([]byte(body))
	if want := `{"input":{"converse":{"messages":[],"system":[]}}}`; !ok || api != ConverseCount || string(got) != want || ReadCount([]byte(`{"inputTokens":9}`)) != 9 {
		t.Errorf("got count request %s", got)
	}
}

func TestConverseReusesCountsWhenTheCachePointMoves(t *testing.T) {
	const (
		point = `,{"cachePoint":{"type":"default"}}`
		first = `{"role":"user","content":[{"document":{"format":"pdf","source":{"bytes":"AAAA"}}}`
	)
	h := parseConverse(t, `{"messages":[`+first+point+`]}]}`).History([]byte("k"))
	counts := h.Counts(Result{Call: &genai.Call{Tokens: genai.Tokens{Input: 7000, Output: 1000}}, Carried: Carried{Reasoning: []string{"sig"}}})
	r := parseConverse(t, `{"messages":[`+first+`]},{"role":"assistant","content":[{"reasoningContent":{"reasoningText":{"text":"","signature":"sig"}}}]},
		{"role":"user","content":[{"text":"more"}`+point+`]}]}`)
	l := testLimits
	l.History = r.History([]byte("k"))
	l.History.SetCounts([]Key{counts[0].Key, counts[1].Key}, []uint64{counts[0].Tokens, counts[1].Tokens})
	if got := r.Bounds(l).Input; got < 8000 || got > 8300 {
		t.Errorf("got %d input tokens, want a little over 8000", got)
	}
}

func TestConverseToolResults(t *testing.T) {
	got := parseConverse(t, `{"messages":[{"role":"user","content":[{"toolResult":{"toolUseId":"old"}}]},{"role":"assistant","content":[]},
		{"role":"user","content":[{"toolResult":{"toolUseId":"a","content":[{"text":"1"}]}},{"text":"x"}]},
		{"role":"user","content":[{"toolResult":{"toolUseId":"b","status":"error","content":[{"text":"2"}]}}]}]}`).ToolResults()
	if diff := cmp.Diff([]ToolResult{{CallID: "a", Start: "1"}, {CallID: "b", Start: "2", IsError: true}}, got); diff != "" {
		t.Error(diff)
	}
}

// converseFrames encodes events that are each written as a name, a space and a payload.
func converseFrames(events ...string) []byte {
	var stream bytes.Buffer
	for _, event := range events {
		name, payload, _ := strings.Cut(event, " ")
		m := eventstream.Message{Type: eventstream.Event, Name: name[:min(len(name), 64)], Payload: []byte(payload)}
		if strings.HasSuffix(name, "Exception") {
			m.Type = eventstream.Exception
		}
		_ = eventstream.Write(&stream, m) // the type is valid
	}
	return stream.Bytes()
}

const (
	converseStart    = `messageStart {"role":"assistant"}`
	converseText     = `contentBlockDelta {"contentBlockIndex":0,"delta":{"text":"a"}}`
	converseStop     = `messageStop {"stopReason":"tool_use"}`
	converseTrailer  = `"usage":` + converseUsageJSON + `,"serviceTier":{"type":"priority"},"trace":{"promptRouter":{"invokedModelId":"arn:aws:bedrock:us-east-1:1:inference-profile/us.amazon.nova-pro-v1:0"}}`
	converseMetadata = `metadata {` + converseTrailer + `}`
)

var converseEvents = []string{
	converseStart,
	`contentBlockDelta {"delta":{"reasoningContent":{"signature":"si"}}}`, `contentBlockDelta {"delta":{"reasoningContent":{"signature":"g"}}}`, `contentBlockStop {}`,
	`contentBlockDelta {"delta":{"reasoningContent":{"redactedContent":"YWJjZA=="}}}`, `contentBlockDelta {"delta":{"reasoningContent":{"redactedContent":"ZWY="}}}`, `contentBlockStop {}`,
	`contentBlockStart {"start":{"toolUse":{"toolUseId":"t1","name":"f"}}}`, `contentBlockDelta {"delta":{"toolUse":{"input":"{}"}}}`, `contentBlockStop {}`,
	converseStop, converseMetadata,
}

func TestConverseResponses(t *testing.T) {
	r := parseConverse(t, converseSaying(""))
	want := Result{
		Call: &genai.Call{
			Model: "us.amazon.nova-pro-v1:0", ServiceTier: "priority",
			Tokens: genai.Tokens{Input: 40, CacheRead: 60, CacheWrite: 20, CacheWriteHour: 10, Output: 20},
		},
		FinishReasons: []string{"tool_use"}, Complete: true, ToolCalls: []string{"t1"}, Carried: Carried{Reasoning: []string{"sig", "YWJjZGVm"}},
	}
	_, got := r.ReadResponse(Source{}, []byte(`{"output":{"message":{"content":[{"reasoningContent":{"reasoningText":{"text":"","signature":"sig"}}},
		{"reasoningContent":{"redactedContent":"YWJjZGVm"}},{"toolUse":{"toolUseId":"t1"}}]}},"stopReason":"tool_use",`+converseTrailer+`}`), ada)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	var out bytes.Buffer
	stream, flushes := converseFrames(converseEvents...), 0
	got, err := r.RelayStream(Source{}, &out, func() { flushes++ }, iotest.OneByteReader(bytes.NewReader(stream)), ada)
	if diff := cmp.Diff(want, got); diff != "" || err != nil || !bytes.Equal(out.Bytes(), stream) || flushes != len(converseEvents) {
		t.Errorf("%v after %d flushes: %s", err, flushes, diff)
	}
}

func TestConverseStreamEndings(t *testing.T) {
	const zero = `metadata {"usage":{"inputTokens":0,"outputTokens":0,"totalTokens":0}}`
	for name, c := range map[string]struct {
		events             []string
		problem            string
		complete, rejected bool
	}{
		"usage before the stop": {[]string{converseText, converseMetadata, converseStop}, "", true, false},
		"blocked prompt":        {[]string{converseText, `messageStop {"stopReason":"guardrail_intervened"}`, zero}, "", true, false},
		"zero usage":            {[]string{converseText, converseStop, zero}, problemInconsistent, true, false},
		"no usage":              {[]string{converseText, converseStop}, problemMissing, true, false},
		"no output count":       {[]string{converseStop, `metadata {"usage":{"inputTokens":5}}`}, problemMissing, true, false},
		"output after usage":    {[]string{converseStop, converseMetadata, converseText}, problemMissing, true, false},
		"unknown count":         {[]string{converseStop, `metadata {"usage":{"inputTokens":5,"outputTokens":1,"hologramTokens":1}}`}, problemUnknownCount, true, false},
		"cut":                   {[]string{converseStart, converseText}, problemTruncated, false, false},
		"throttled":             {[]string{converseStart, `throttlingException {"message":"slow down"}`}, problemFailed, true, true},
		"error after output":    {[]string{converseText, `internalServerException {"message":"x"}`}, problemFailed, true, false},
		"model timeout":         {[]string{`modelStreamErrorException {"message":"x","originalStatusCode":504}`}, problemFailed, true, false},
		"server tool": {
			[]string{`contentBlockStart {"start":{"toolUse":{"toolUseId":"s","type":"server_tool_use"}}}`, converseStop, converseMetadata}, problemUnmetered, true, false,
		},
	} {
		res, err := parseConverse(t, converseSaying("")).RelayStream(Source{}, io.Discard, func() {}, bytes.NewReader(converseFrames(c.events...)), ada)
		if err != nil || res.Problem != c.problem || (res.Call == nil) == (c.problem == "") || res.Complete != c.complete || res.Rejected != c.rejected {
			t.Errorf("%s: got %+v, %v", name, res, err)
		}
	}
}

func TestConverseErrorFollowsWholeFrames(t *testing.T) {
	r, stream := parseConverse(t, converseSaying("")), converseFrames(converseText, converseStop, converseMetadata)
	var out bytes.Buffer
	res, err := r.RelayStream(Source{}, &out, func() {}, bytes.NewReader(stream[:len(stream)-1]), ada)
	if res.Complete || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %+v, %v", res, err)
	}
	err = r.WriteErrorEvent(&out, &Error{Code: "upstream_error", Message: "Cut."})
	want := converseFrames(converseText, converseStop, `modelStreamErrorException {"details":{"code":"upstream_error"},"message":"upstream_error: Cut."}`)
	if err != nil || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("got %q, %v", out.Bytes(), err)
	}
}

func TestAWSErrors(t *testing.T) {
	for _, c := range []struct {
		e           Error
		status      int
		name, delay string
	}{
		{Error{Status: 400, Code: "unbounded_request"}, 400, "ValidationException", ""},
		{Error{Status: 400, Code: "budget_exceeded"}, 400, "ServiceQuotaExceededException", ""},
		{Error{Status: 401}, 401, "AccessDeniedException", ""},
		{Error{Status: 404}, 404, "ResourceNotFoundException", ""},
		{Error{Status: 429}, 400, "ServiceQuotaExceededException", ""},
		{Error{Status: 503}, 424, "ModelErrorException", ""},
		{Error{Status: 429, Retry: true, RetryAfter: 2 * time.Second}, 429, "ThrottlingException", "2000"},
		{Error{Status: 408, Retry: true}, 503, "ServiceUnavailableException", ""},
		{Error{Status: 502, Retry: true}, 502, "InternalServerException", ""},
	} {
		w := httptest.NewRecorder()
		c.e.Message = "Why."
		c.e.Write(w, Converse)
		if h := w.Header(); w.Code != c.status || h.Get("x-amzn-ErrorType") != c.name || h.Get("x-amz-retry-after") != c.delay ||
			value(w.Body.Bytes()).get("message").text() != c.e.Error() {
			t.Errorf("%+v: got %d %v %s", c.e, w.Code, h, w.Body)
		}
	}
	for name, want := range map[string]bool{"InternalServerException:http://example.com/gateway/": true, "ModelTimeoutException": false, "": false} {
		if got := OwnAWSError(500, http.Header{awsErrorTypeHeader: {name}}, []byte(`{"message":"x"}`)); got != want {
			t.Errorf("OwnAWSError(%q) = %v", name, got)
		}
	}
}

func FuzzConverseRequest(f *testing.F) {
	for body := range converseUnbounded {
		f.Add(body)
	}
	f.Add(converseWith(`"inferenceConfig":{"maxTokens":9000}`))
	f.Add(`{"input":{"converse":{"messages":[]}}}`)
	f.Fuzz(func(t *testing.T, body string) {
		_, _ = ParseRoute(ConverseCount, Route{Model: "m"}, []byte(body)) // must not panic
		r, err := ParseRoute(Converse, Route{Model: "m"}, []byte(body))
		if err != nil {
			return
		}
		l := testLimits
		l.History, l.MaxOutput = r.History([]byte("k")), 5000
		r.ToolResults()
		out, err := r.Encode("upstream", l, ada)
		var sent struct {
			Config struct {
				MaxTokens uint64 `json:"maxTokens"`
			} `json:"inferenceConfig"`
		}
		if err := errors.Join(err, json.Unmarshal(out, &sent)); err != nil {
			t.Fatalf("got %s: %v", out, err)
		}
		if b := r.Bounds(l); b.Prompt > l.ContextWindow || b.Unbounded == nil && (sent.Config.MaxTokens == 0 || sent.Config.MaxTokens > b.Output) {
			t.Errorf("got %s with bounds %+v", out, b)
		}
	})
}

// FuzzConverseResponse splits its text into frames at NUL bytes, since random bytes fail the checksums.
func FuzzConverseResponse(f *testing.F) {
	f.Add(strings.Join(converseEvents, "\x00"))
	f.Add(`{"stopReason":"end_turn",` + converseTrailer + `}`)
	f.Add(`modelStreamErrorException {"message":"x","originalStatusCode":504}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, stream := parseConverse(t, converseSaying("")), converseFrames(strings.Split(text, "\x00")...)
		_, whole := r.ReadResponse(Source{}, []byte(text), ada)
		var out bytes.Buffer
		streamed, err := r.RelayStream(Source{}, &out, func() {}, bytes.NewReader(stream), ada)
		if err != nil || !bytes.Equal(out.Bytes(), stream) {
			t.Errorf("the stream changed: %v", err)
		}
		for _, res := range []Result{whole, streamed} {
			if (res.Call == nil) == (res.Problem == "") || res.Call != nil && !res.Complete {
				t.Errorf("got %+v", res)
			}
		}
	})
}
