package genai

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

// event writes a call's usage event on one line, without the meters' common prefixes.
func event(c *Call) string {
	var out []string
	for _, q := range c.Quantities() {
		out = append(out, fmt.Sprintf("%s=%d", strings.TrimPrefix(strings.TrimPrefix(q.Meter, "llm_"), "tokens_"), q.N))
	}
	for _, d := range c.Dims() {
		out = append(out, d.Name+":"+d.Value)
	}
	return strings.Join(out, " ")
}

var responses = []struct{ name, text, want string }{
	{
		"Anthropic: compaction comes on top, and the longest prompt selects the price",
		`{"usage":{"input_tokens":23000,"output_tokens":1000,"output_tokens_details":{"thinking_tokens":400},
		  "server_tool_use":{"web_search_requests":2,"web_fetch_requests":1},"service_tier":"standard","inference_geo":"global",
		  "iterations":[{"type":"compaction","input_tokens":180000,"output_tokens":3500},{"type":"message","input_tokens":23000,"output_tokens":1000}]}}`,
		"input=203000 output=4100 reasoning=400 web_searches=2 prompt_above:150000",
	},
	{
		"Anthropic: batch result",
		`{"custom_id":"1","result":{"type":"succeeded","message":{"model":"m","usage":{"input_tokens":5,"output_tokens":1}}}}`,
		"input=5 output=1 model:m service_tier:batch",
	},
	{
		"OpenAI: batch result",
		`{"custom_id":"1","response":{"body":{"service_tier":"default","usage":{"prompt_tokens":5,"completion_tokens":1}}}}`,
		"input=5 output=1 service_tier:batch",
	},
	{
		"OpenAI: response.completed with lifetimes and searches",
		`{"type":"response.completed","response":{"model":"m","service_tier":"flex",
		  "output":[{"type":"web_search_call","action":{"type":"search"}},{"type":"web_search_call","action":{"type":"open_page"}},{"type":"message"}],
		  "usage":{"input_tokens":100,"output_tokens":1,"total_tokens":101,
		   "input_tokens_details":{"cache_write_tokens":70,"cache_write_tokens_details":{"ttl_12h_tokens":50,"ttl_30m_tokens":20}}}}}`,
		"cache_write=20 cache_write_12h=50 input=30 output=1 web_searches=1 model:m service_tier:flex",
	},
	{
		"OpenAI: the search tool",
		`{"tools":[{"type":"function"},{"type":"web_search_preview_2025_03_11"}],"output":[{"type":"web_search_call"}],"usage":{"input_tokens":5,"output_tokens":1}}`,
		"input=5 output=1 web_searches=1 search_tool:web_search_preview",
	},
	{
		"OpenAI: Realtime",
		`{"type":"response.done","response":{"usage":{"input_tokens":200,"output_tokens":50,"total_tokens":250,
		  "input_token_details":{"text_tokens":100,"audio_tokens":90,"image_tokens":10,"cached_tokens":64,"cached_tokens_details":{"text_tokens":44,"audio_tokens":20}},
		  "output_token_details":{"text_tokens":10,"audio_tokens":40}}}}`,
		"audio_input=70 audio_output=40 cache_read=44 cache_read_audio=20 image_input=10 input=56 output=10",
	},
	{
		"OpenAI: Images",
		`{"data":[{"b64_json":"AA"}],"usage":{"input_tokens":9,"output_tokens":272,"total_tokens":281,"input_tokens_details":{"text_tokens":9,"image_tokens":0}}}`,
		"image_output=272 input=9",
	},
	{
		"gateway: cache counts under two names",
		`{"usage":{"prompt_tokens":100,"total_tokens":100,"prompt_tokens_details":{"cached_tokens":50,"cache_creation_tokens":40},
		  "cache_read_input_tokens":50,"cache_creation_input_tokens":40}}`,
		"cache_read=50 cache_write=40 input=10",
	},
	{
		"gateway: the total says that the cache comes on top",
		`{"usage":{"prompt_tokens":10,"completion_tokens":1,"total_tokens":61,"cache_read_input_tokens":50}}`,
		"cache_read=50 input=10 output=1",
	},
	{
		"timings, costs and unknown zeros are not counts",
		`{"usage":{"prompt_tokens":1,"prompt_time":0.1,"completion_tokens_per_sec":80,"cost_details":{"upstream_inference_prompt_cost":2},"new_tokens":0}}`,
		"input=1",
	},
	{
		"Bedrock: lifetimes and tier",
		`{"serviceTier":{"type":"priority"},"usage":{"inputTokens":5,"outputTokens":1,"totalTokens":106,"cacheWriteInputTokens":100,
		  "cacheDetails":[{"ttl":"1h","inputTokens":70},{"ttl":"5m","inputTokens":30}]}}`,
		"cache_write=30 cache_write_hour=70 input=5 output=1 service_tier:priority",
	},
	{
		"Gemini: image output and grounding",
		`{"candidates":[{"groundingMetadata":{"webSearchQueries":["a","b"]}}],"usageMetadata":{"promptTokenCount":8,"candidatesTokenCount":1300,"totalTokenCount":1308,
		  "trafficType":"ON_DEMAND_FLEX","candidatesTokensDetails":[{"modality":"IMAGE","tokenCount":1290}]}}`,
		"grounded_prompts=1 image_output=1290 input=8 output=10 web_searches=2 service_tier:flex",
	},
	{
		"Gemini: a cache without modalities",
		`{"usageMetadata":{"promptTokenCount":1000,"cachedContentTokenCount":800,"promptTokensDetails":[{"modality":"VIDEO","tokenCount":900}]}}`,
		"cache_read=800 video_input=200",
	},
	{
		"Gemini: Live, as the Python SDK writes it",
		`{"usage_metadata":{"prompt_token_count":8,"response_token_count":30,"total_token_count":38,"traffic_type":null,
		  "response_tokens_details":[{"modality":"AUDIO","token_count":30}]}}`,
		"audio_output=30 input=8",
	},
	{
		"Gemini: Interactions",
		`{"interaction":{"model":"m","usage":{"total_input_tokens":10,"total_cached_tokens":4,"total_output_tokens":3,"total_thought_tokens":2,
		  "total_tool_use_tokens":1,"total_tokens":16,"input_tokens_by_modality":[{"modality":"text","tokens":8},{"modality":"image","tokens":2}]}}}`,
		"cache_read=4 image_input=2 input=5 output=3 reasoning=2 model:m",
	},
	{
		"span: cache writes and audio",
		`{"gen_ai.usage.input_tokens":1000,"gen_ai.usage.cache_write.input_tokens":800,"gen_ai.usage.audio.input_tokens":100,
		  "gen_ai.usage.text.input_tokens":900,"gen_ai.request.max_tokens":50,"openai.response.service_tier":"priority"}`,
		"audio_input=100 cache_write=800 input=100 service_tier:priority",
	},
	{"span: another name for cache reads", `{"gen_ai.usage.input_tokens":1000,"gen_ai.usage.cache_read_tokens":900}`, "cache_read=900 input=100"},
	{"span: older names", `{"gen_ai.usage.prompt_tokens":70,"gen_ai.usage.completion_tokens":30,"llm.usage.total_tokens":100}`, "input=70 output=30"},
	{"span: a count under another prefix", `{"gen_ai.usage.input_tokens":9,"llm.token_count.prompt_details.cache_read":4}`, "cache_read=4 input=5"},
	{"a prompt at a threshold is not above it", `{"usage":{"input_tokens":32000}}`, "input=32000 prompt_above:16000"},
}

func TestResponses(t *testing.T) {
	for _, r := range responses {
		c, err := ParseResponse([]byte(r.text))
		if err != nil {
			t.Errorf("%s: %v", r.name, err)
		} else if got := event(c); got != r.want {
			t.Errorf("%s:\ngot  %s\nwant %s", r.name, got, r.want)
		}
	}
}

func TestUnknownCountsAreRefusedByName(t *testing.T) {
	for text, want := range map[string]string{
		`{"usage":{"prompt_tokens":9,"citation_tokens":5}}`:                                            "citation_tokens",
		`{"usage":{"prompt_tokens":9,"total_tokens":14,"citation_tokens":"5"}}`:                        "citation_tokens",
		`{"usage":{"prompt_tokens":9,"prompt_tokens_details":{"smell_tokens":5}}}`:                     "prompt_tokens_details.smell_tokens",
		`{"usage":{"input_tokens":9,"cache_creation":{"ephemeral_1d_input_tokens":5}}}`:                "cache_creation.ephemeral_1d_input_tokens",
		`{"usage":{"inputTokens":9,"cacheDetails":[{"ttl":"1d","inputTokens":5}]}}`:                    "cacheDetails[0].inputTokens",
		`{"usage":{"input_tokens":9,"iterations":[{"type":"advisor_message","input_tokens":5}]}}`:      "iterations[0] of type advisor_message",
		`{"usage":{"promptTokenCount":9,"promptTokensDetails":[{"modality":"SMELL","tokenCount":5}]}}`: "promptTokensDetails[0].tokenCount",
		`{"usage":{"promptTokenCount":9,"cache_read_input_tokens":5}}`:                                 "cache_read_input_tokens",
		`{"gen_ai.usage.input_tokens":9,"gen_ai.usage.cache_hits":5}`:                                  "gen_ai.usage.cache_hits",
		`{"usage":{"prompt_tokens":9,"realtime_tokens":5}}`:                                            "realtime_tokens",
		`{"gen_ai.usage.smell_tokens":5}`:                                                              "gen_ai.usage.smell_tokens",
	} {
		_, err := ParseResponse([]byte(text))
		if got, ok := errors.AsType[*UnknownCountError](err); !ok || got.Field != want {
			t.Errorf("%s: got %v, want an unknown count %s", text, err, want)
		}
	}
}

func TestContradictionsAreRefused(t *testing.T) {
	for _, text := range []string{
		`{"usage":{"prompt_tokens":9,"cache_read_input_tokens":5,"prompt_tokens_details":{"cached_tokens":4}}}`,
		`{"usage":{"input_tokens":9,"iterations":[{"type":"message","input_tokens":10}]}}`,
		`{"usage":{"prompt_tokens":9,"prompt_tokens_details":{"image_tokens":10}}}`,
		`{"gen_ai.usage.input_tokens":9,"gen_ai.usage.prompt_tokens":8}`,
	} {
		_, err := ParseResponse([]byte(text))
		if _, ok := errors.AsType[*InconsistentError](err); !ok {
			t.Errorf("%s: got %v, want an inconsistency", text, err)
		}
	}
}

// An accepted response can be recorded, and its token meters add up to the call's tokens.
func FuzzParseResponse(f *testing.F) {
	for _, r := range responses {
		f.Add([]byte(r.text))
	}
	for _, r := range readings {
		f.Add([]byte(r.text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := ParseResponse(text)
		if err != nil || c.Tokens.Sum() == 0 {
			return
		}
		if _, err := (kind.UsageBody{Quantities: c.Quantities(), Dims: c.Dims()}).Encode(); err != nil {
			t.Errorf("record %+v: %v", c, err)
		}
		var sum uint64
		for _, q := range c.Quantities() {
			if strings.HasPrefix(q.Meter, "llm_tokens_") {
				sum += q.N
			}
		}
		if sum != c.Tokens.Sum() {
			t.Errorf("got %d tokens in meters, want %d", sum, c.Tokens.Sum())
		}
	})
}
