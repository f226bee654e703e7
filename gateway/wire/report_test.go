package wire

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/meter/genai"
)

func TestCountsOutsideTheUsage(t *testing.T) {
	const (
		hourCache = `"cache_control":{"type":"ephemeral","ttl":"1h"}`
		refused   = `{"type":"message_delta","delta":{"stop_reason":"refusal","stop_details":{"category":"cyber"}},"usage":{"output_tokens":0}}`
		handover  = `{"type":"content_block_start","content_block":{"type":"fallback","trigger":{"category":"cyber"}}}`
		attempts  = `{"input_tokens":30,"output_tokens":4,"iterations":[{"type":"message","model":"v1","input_tokens":1,"cache_read_input_tokens":9,"output_tokens":2},` +
			`{"type":"fallback_message","model":"v2","input_tokens":30,"output_tokens":4}]}`
	)
	start, delta := messageStart(`{"input_tokens":10,"output_tokens":1}`), messageDelta(`{"output_tokens":5}`)
	stop := func(name, counts string) string { return `{"type":"message_stop","` + name + `":{` + counts + `}}` }
	cached := events(start, delta, stop(bedrockMetrics, `"inputTokenCount":10,"outputTokenCount":5,"cacheWriteInputTokenCount":80`))
	fellBack := events(messageStart(`{"input_tokens":1,"cache_read_input_tokens":9,"output_tokens":1}`), textDelta, handover, messageDelta(attempts), messageStop)
	const hourWrite = `"input_tokens":10,"cache_creation_input_tokens":80,"cache_creation":{"ephemeral_1h_input_tokens":80},"output_tokens":2`
	compacted := events(messageStart(`{`+hourWrite+`}`), messageDelta(`{"input_tokens":3,"cache_creation_input_tokens":0,"output_tokens":5,`+
		`"iterations":[{"type":"compaction",`+hourWrite+`},{"type":"message","input_tokens":3,"output_tokens":5}]}`), messageStop)
	chunk := func(members string) string { return `{"choices":[{"finish_reason":"stop"}],` + members + `}` }
	const counts = `{"prompt_tokens":9,"completion_tokens":5}`
	const fewer = `{"prompt_tokens":9,"completion_tokens":4}`
	for name, c := range map[string]struct {
		api             API
		fields, stream  string
		want            genai.Tokens
		others, problem string
	}{
		"cache in the metrics":       {api: Messages, stream: cached, want: genai.Tokens{Input: 10, CacheWrite: 80, Output: 5}},
		"without its lifetime":       {api: Messages, fields: hourCache, stream: cached, problem: problemMissing},
		"other metrics":              {api: Messages, stream: events(start, delta, stop(bedrockMetrics, `"outputTokenCount":6`)), problem: problemInconsistent},
		"cache in message_stop":      {api: Messages, stream: events(start, delta, stop("usage", `"input_tokens":10,"cache_read_input_tokens":7`)), want: genai.Tokens{Input: 10, CacheRead: 7, Output: 5}},
		"compaction wrote the cache": {api: Messages, stream: compacted, want: genai.Tokens{Input: 13, CacheWriteHour: 80, Output: 7}},
		"unbilled refusal":           {api: Messages, stream: events(start, refused, messageStop)},
		"fallback within the stream": {api: Messages, stream: fellBack, want: genai.Tokens{Input: 30, Output: 4}, others: "v1"},
		"fallback at another speed":  {api: Messages, fields: `"speed":"fast"`, stream: fellBack, problem: problemMissing},
		"shrinking output":           {api: Chat, stream: events(chunk(`"usage":`+counts), chunk(`"usage":`+fewer), done), problem: problemInconsistent},
		"two usage objects":          {api: Chat, stream: events(chunk(`"usage":`+counts+`,"x_groq":{"usage":`+fewer+`}`), done), problem: problemInconsistent},
		"several models in Chat":     {api: Chat, stream: events(chunk(`"usage":`+counts+`,"usage_breakdown":{"models":[{"usage":`+counts+`}]}`), done), problem: problemUnknownCount},
		"a tool's tokens":            {api: Responses, stream: events(responseEnd("completed", responsesUsage+`,"tool_usage":{"image_gen":{"output_tokens":3}}`)), problem: problemUnknownCount},
	} {
		_, res := relay(t, mustParse(t, c.api, with(c.api, c.fields)), c.stream)
		var others string
		for _, other := range res.Others {
			others += other.Model
		}
		if res.Problem != c.problem || others != c.others || c.problem == "" && res.Call.Tokens != c.want {
			t.Errorf("%s: got %+v with call %+v, want %+v", name, res, res.Call, c)
		}
	}
}

func TestCountsInBedrockHeaders(t *testing.T) {
	read := func(name, count string) Result {
		from := Source{Header: http.Header{}}
		from.Header.Set("x-amzn-bedrock-input-token-count", "10")
		from.Header.Set(name, count)
		_, res := plain(t, Messages).ReadResponse(from, []byte(`{"usage":{"input_tokens":10,"output_tokens":5}}`), ada)
		return res
	}
	want := genai.Tokens{Input: 10, CacheRead: 70, Output: 5}
	if res := read("x-amzn-bedrock-cache-read-input-token-count", "70"); res.Call == nil || res.Call.Tokens != want {
		t.Errorf("got %+v with call %+v, want %+v", res, res.Call, want)
	}
	for name, want := range map[string]string{"x-amzn-bedrock-output-token-count": problemInconsistent, "x-amzn-bedrock-novel-token-count": problemUnknownCount} {
		if res := read(name, "6"); res.Problem != want {
			t.Errorf("%s: got %+v, want %s", name, res, want)
		}
	}
}

func TestHeaderTierAppliesToEveryModel(t *testing.T) {
	const body = `{"usage":{"input_tokens":9,"output_tokens":1,"iterations":[{"type":"message","input_tokens":9,"output_tokens":1},
		{"type":"advisor_message","model":"other","input_tokens":20,"output_tokens":2}]}}`
	for served, want := range map[string]string{"": "priority", "default": "", "flex": "flex"} {
		from := Source{Header: http.Header{"X-Amzn-Bedrock-Service-Tier": {served}}}
		_, res := plain(t, Messages).WithHeaderTier("priority").ReadResponse(from, []byte(body), ada)
		if len(res.Others) != 1 || res.Call.ServiceTier != want || res.Others[0].ServiceTier != want {
			t.Errorf("served at %q: got %+v with call %+v, want the tier %q for both models", served, res, res.Call, want)
		}
	}
}

func TestGoogleSearchResultsAreNotInput(t *testing.T) {
	const last = `{"candidates":[{"finishReason":"STOP","groundingMetadata":{"webSearchQueries":["q"]}}],` +
		`"usageMetadata":{"promptTokenCount":50,"toolUsePromptTokenCount":900,"candidatesTokenCount":5,"totalTokenCount":955}}`
	r := parseGemini(t, GenerateContent, geminiWith(`"tools":[{"googleSearch":{}},{"codeExecution":{}}]`))
	if _, res := relay(t, r, events(last)); res.Call == nil || res.Call.Tokens.Input != 50 || res.Unbilled != 900 {
		t.Errorf("got %+v with call %+v, want 50 input tokens and 900 unbilled", res, res.Call)
	}
	if _, res := relay(t, r, events(`{"candidates":[{"content":{"parts":[{"executableCode":{"code":"1"}}]}}]}`, last)); res.Problem != problemUnknownCount {
		t.Errorf("with code execution: got %+v, want an unknown count", res)
	}
}

func TestEachSearchAddsAPassOfOutput(t *testing.T) {
	r := mustParse(t, Messages, `{"model":"m","max_tokens":32000,"messages":[],"tools":[{"type":"web_search_20250305","max_uses":8}]}`)
	for limit, want := range map[uint64]uint64{0: 32_000 + 8*MinOutput, MinOutput: 9 * MinOutput} {
		if b := r.Bounds(Limits{ContextWindow: 200_000, SearchTokens: 20_000, MaxOutput: limit}); b.Output != want {
			t.Errorf("limit lowered to %d: got %d output tokens, want %d", limit, b.Output, want)
		}
	}
}
