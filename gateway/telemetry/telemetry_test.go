package telemetry

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/test/lane"
)

func settledCall() *Call {
	start := time.Unix(1_800_000_000, 0)
	return &Call{
		API: wire.Chat, Alias: "smart", Deployment: "main", Provider: "openai", Model: "gpt-x", Agent: "bot",
		ID: 7, Stream: true, Status: 200, Outcome: "settled", Cost: 1_500_000_000, Currency: "USD", Unknown: []string{"mood"},
		Start: start, FirstByte: start.Add(time.Second / 2), End: start.Add(2 * time.Second), Reserve: time.Second / 4,
		Result: wire.Result{ID: "c1", FinishReasons: []string{"stop"}, Complete: true, Call: &genai.Call{
			Provider: "openai", Model: "gpt-x-1", ServiceTier: "priority", CachedAudio: 1, CachedImage: 2, WebSearches: 3,
			Tokens: genai.Tokens{
				Input: 10, CacheRead: 20, CacheWrite: 30, CacheWriteHour: 40, CacheWrite12Hours: 50, AudioInput: 60, ImageInput: 70,
				VideoInput: 80, Output: 90, Reasoning: 100, AudioOutput: 110, ImageOutput: 120, VideoOutput: 130,
			},
		}},
	}
}

func observe(t *testing.T, endpoint string, calls ...*Call) *Telemetry {
	t.Helper()
	tel, err := New(t.Context(), endpoint)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range calls {
		tel.Observe(c)
	}
	if err := tel.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return tel
}

func scrape(tel *Telemetry) string {
	w := httptest.NewRecorder()
	tel.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestMetrics(t *testing.T) {
	tel := observe(t, "", settledCall(), settledCall(), &Call{API: wire.Messages, Alias: "secret", Model: "secret", Outcome: "model_not_found"})
	tel.Gauge("waiting", "Waiting calls.", func() float64 { return 4 })
	got := scrape(tel)
	for _, want := range []string{
		`calls_total{api="chat",deployment="main",model="gpt-x",outcome="settled"} 2`,
		`calls_total{api="messages",deployment="",model="",outcome="model_not_found"} 1`,
		`tokens_total{deployment="main",model="gpt-x",type="input"} 20`,
		`tokens_total{deployment="main",model="gpt-x",type="cache_read"} 34`,
		`cost_total{currency="USD",deployment="main",model="gpt-x"} 3`,
		`call_seconds_sum{api="chat",deployment="main"} 4`,
		`first_byte_seconds_sum{api="chat",deployment="main"} 1`,
		`reserve_seconds_sum 0.5`,
		`unknown_fields_total{api="chat",field="mood"} 2`,
		`waiting 4`,
	} {
		if !strings.Contains(got, "\ncreto_inference_"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if strings.Contains(got, "secret") || strings.Contains(got, `"bot"`) {
		t.Errorf("a label has a caller's model name or an agent:\n%s", got)
	}
}

func TestResolvedCallsHoldNothing(t *testing.T) {
	tel := observe(t, "")
	tel.SetUnresolved(3, map[string]uint64{"USD": 1, "EUR": 1})
	tel.SetUnresolved(1, map[string]uint64{"USD": 2_500_000_000})
	for _, want := range []string{"unresolved_calls 1", `unresolved_held{currency="EUR"} 0`, `unresolved_held{currency="USD"} 2.5`} {
		if !strings.Contains(scrape(tel), "\ncreto_inference_"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestModelLabelIsBounded(t *testing.T) {
	var calls []*Call
	for i := range maxModels + 50 {
		calls = append(calls, &Call{Deployment: "main", Model: fmt.Sprint("m", i), Outcome: "unbilled"})
	}
	got := scrape(observe(t, "", calls...))
	if n := strings.Count(got, "creto_inference_calls_total{"); n != maxModels+1 || !strings.Contains(got, `model="other",outcome="unbilled"} 50`) {
		t.Errorf("got %d series, want %d and one for 50 other calls", n, maxModels)
	}
}

func TestFieldLabelIsBounded(t *testing.T) {
	c := &Call{Deployment: "main", Unknown: []string{"a secret sentence", "\xff", strings.Repeat("x", 65)}}
	for i := range maxFields + 7 {
		c.Unknown = append(c.Unknown, fmt.Sprint("f", i))
	}
	got := scrape(observe(t, "", c))
	if n := strings.Count(got, "creto_inference_unknown_fields_total{"); n != maxFields+1 || !strings.Contains(got, `field="other"} 10`) {
		t.Errorf("got %d series, want %d and one for 10 other fields", n, maxFields)
	}
}

func TestMetricsAreDocumented(t *testing.T) {
	lane.Reads(t, "docs/reference/metrics.md")
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	tel := observe(t, "", settledCall())
	tel.Reloaded(true)
	tel.SetUnresolved(1, map[string]uint64{"USD": 1})
	families, err := tel.metrics.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		var labels []string
		for _, label := range f.Metric[0].Label {
			labels = append(labels, "`"+label.GetName()+"`")
		}
		row := fmt.Sprintf("| `%s` | %s | %s |", f.GetName(), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "))
		if strings.HasPrefix(f.GetName(), metricPrefix) && !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/metrics.md lacks the row %s", row)
		}
	}
}

// export returns the spans that a loopback collector receives for the calls.
func export(t *testing.T, calls ...*Call) []*tracepb.Span {
	t.Helper()
	var mu sync.Mutex
	var spans []*tracepb.Span
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var request collector.ExportTraceServiceRequest
		if err := proto.Unmarshal(body, &request); err != nil || r.URL.Path != "/v1/traces" || strings.Contains(string(body), "secret") {
			t.Errorf("the collector got %q at %s: %v", body, r.URL.Path, err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, resource := range request.ResourceSpans {
			for _, scope := range resource.ScopeSpans {
				spans = append(spans, scope.Spans...)
			}
		}
	}))
	defer server.Close()
	observe(t, server.URL, calls...)
	mu.Lock()
	defer mu.Unlock()
	if len(spans) != len(calls) {
		t.Fatalf("got %d spans, want %d", len(spans), len(calls))
	}
	return spans
}

func attributesOf(span *tracepb.Span) map[string]any {
	out := map[string]any{}
	for _, a := range span.Attributes {
		m := a.Value.ProtoReflect()
		out[a.Key] = m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Interface()
	}
	return out
}

func TestSpanJoinsCallersTraceAndKeepsCounts(t *testing.T) {
	const traceID, parentID = "0123456789abcdef0123456789abcdef", "fedcba9876543210"
	c := settledCall()
	c.Header = http.Header{"Traceparent": {"00-" + traceID + "-" + parentID + "-01"}, "Authorization": {"Bearer secret"}}
	span := export(t, c)[0]
	if hex.EncodeToString(span.TraceId) != traceID || hex.EncodeToString(span.ParentSpanId) != parentID ||
		span.Name != "chat gpt-x" || span.Kind != tracepb.Span_SPAN_KIND_CLIENT || span.Status.GetCode() != tracepb.Status_STATUS_CODE_UNSET ||
		span.StartTimeUnixNano != uint64(c.Start.UnixNano()) || span.EndTimeUnixNano != uint64(c.End.UnixNano()) {
		t.Errorf("got %v", span)
	}
	attributes := attributesOf(span)
	for name, want := range map[string]any{
		"gen_ai.operation.name": "chat", "gen_ai.request.model": "gpt-x", "gen_ai.response.id": "c1", "gen_ai.agent.id": "bot",
		"gen_ai.usage.input_tokens": int64(360), "gen_ai.usage.output_tokens": int64(550), "gen_ai.response.time_to_first_chunk": 0.5,
		"creto.inference.call_id": int64(7), "creto.inference.cost": "1.5",
	} {
		if got := attributes[name]; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	got, err := genai.FromAttributes(attributes)
	if diff := cmp.Diff(c.Result.Call, got); err != nil || diff != "" {
		t.Errorf("FromAttributes: %v (-want +got):\n%s", err, diff)
	}
}

func TestSpanFollowsTheAPI(t *testing.T) {
	for _, want := range []struct {
		api                       wire.API
		operation, provider, tier string
	}{
		{wire.Responses, "chat", "openai", "openai.response.service_tier"},
		{wire.Embeddings, "embeddings", "openai", "openai.response.service_tier"},
		{wire.Messages, "chat", "anthropic", "gen_ai.response.service_tier"},
		{wire.CountTokens, "count_tokens", "anthropic", "gen_ai.response.service_tier"},
		{wire.Converse, "chat", "aws.bedrock", "gen_ai.response.service_tier"},
		{wire.ConverseCount, "count_tokens", "aws.bedrock", "gen_ai.response.service_tier"},
		{wire.GenerateContent, "generate_content", "gcp.gemini", "gen_ai.response.service_tier"},
		{wire.GeminiCount, "count_tokens", "gcp.gemini", "gen_ai.response.service_tier"},
	} {
		c := settledCall()
		c.API, c.Provider = want.api, ""
		got := attributesOf(export(t, c)[0])
		if got["gen_ai.operation.name"] != want.operation || got["gen_ai.provider.name"] != want.provider || got[want.tier] != "priority" {
			t.Errorf("%s: got %v", want.api, got)
		}
		if call, err := genai.FromAttributes(got); err != nil || call.ServiceTier != "priority" {
			t.Errorf("%s: FromAttributes: got %+v, %v", want.api, call, err)
		}
	}
}

func TestSpanErrorType(t *testing.T) {
	spans := export(t,
		&Call{Outcome: "budget_exceeded", Status: 400},
		&Call{Deployment: "main", Outcome: "unresolved", Status: 200},
		&Call{Deployment: "main", Outcome: "unbilled", Status: 429},
		&Call{Deployment: "main", Outcome: "unbilled"},
		&Call{Deployment: "main", Outcome: "unbilled", Status: 200, API: wire.CountTokens})
	for i, want := range []any{"budget_exceeded", "unresolved", "429", "connection_failed", nil} {
		failed := spans[i].Status.GetCode() == tracepb.Status_STATUS_CODE_ERROR
		if got := attributesOf(spans[i])["error.type"]; got != want || failed != (want != nil) {
			t.Errorf("span %d: got error type %v and status %v, want %v", i, got, spans[i].Status, want)
		}
	}
}

func TestInvalidEndpointIsRefused(t *testing.T) {
	for _, endpoint := range []string{"127.0.0.1:1", "grpc://127.0.0.1:1", "http://", "http://user:secret@127.0.0.1:1", "http://127.0.0.1:1?key=secret"} {
		if _, err := New(t.Context(), endpoint); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without credentials", endpoint, err)
		}
	}
}
