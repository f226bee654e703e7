package wire

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
)

var testLimits = Limits{ContextWindow: 100_000, DefaultOutput: 500, TemplateOverhead: 100, ImageTokens: 3000}

// agent seals IDs by appending its name.
type agent string

func (a agent) Seal(id string) string { return id + "~" + string(a) }
func (a agent) Open(sealed string) (string, bool) {
	return strings.CutSuffix(sealed, "~"+string(a))
}

const ada = agent("ada")

func mustParse(t testing.TB, api API, body string) *Request {
	t.Helper()
	r, err := Parse(api, []byte(body))
	if err != nil {
		t.Fatalf("Parse(%s): %v", body, err)
	}
	return r
}

// with returns a request that has no messages and the given fields.
func with(api API, fields string) string {
	body := `{"model":"m","messages":[]`
	switch api {
	case Responses, Compact:
		body = `{"model":"m"`
	case Embeddings:
		body = `{"model":"m","input":"x"`
	}
	if fields != "" {
		body += "," + fields
	}
	return body + "}"
}

// saying returns a request with one user message.
func saying(api API, content string) string {
	field := "messages"
	if api == Responses {
		field = "input"
	}
	return `{"model":"m","` + field + `":[{"role":"user","content":` + content + `}]}`
}

func numbered(format string, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(list, ",")
}

var invalidRequests = []struct {
	api        API
	body, want string
}{
	{Chat, ``, "exactly one JSON object"},
	{Chat, `[]`, "must be a JSON object"},
	{Chat, with(Chat, "") + `{}`, "exactly one JSON object"},
	{Chat, `{"model":"m","secret":secret}`, "not valid JSON at byte 22"},
	{Chat, with(Chat, `"max_tokens":1,"max_tokens":9`), "duplicate key"},
	{Chat, with(Chat, `"max_tokens":1,"max_\u0074okens":9`), "duplicate key"},
	{Chat, with(Chat, `"metadata":{"a":[{"secret":1,"secret":2}]}`), "duplicate key"},
	{Chat, saying(Chat, "\"secret\xff\""), "not valid UTF-8"},
	{Chat, saying(Chat, `"secret\ud800"`), "not valid JSON"},
	{Chat, with(Chat, `"Max_Tokens":9`), "max_tokens must be written in lower case"},
	{Chat, with(Chat, `"max_to\u212aen\u017f":9`), "max_tokens must be written in lower case"},
	{Chat, with(Chat, `"stream_options":{"Include_Usage":false}`), `"include_usage" that must be written in lower case`},
	{Messages, saying(Messages, `[{"type":"text","text":"secret","Type":"image"}]`), `"type" that must be`},
	{Chat, with(Chat, `"metadata":`+strings.Repeat("[", 128)+strings.Repeat("]", 128)), "more than 128 levels"},
	{Messages, saying(Messages, strings.Repeat(`[{"type":"tool_result","content":`, 9)+`""`+strings.Repeat("}]", 9)), "more than 8 levels"},
	{Chat, with(Chat, `"max_tokens":0`), "max_tokens must be a whole number from 1 to 2147483647"},
	{Chat, with(Chat, `"max_tokens":-1`), "whole number"},
	{Chat, with(Chat, `"max_completion_tokens":1.5`), "whole number"},
	{Chat, with(Chat, `"max_tokens":"secret"`), "whole number"},
	{Responses, with(Responses, `"max_output_tokens":1e3`), "whole number"},
	{Messages, with(Messages, `"max_tokens":4294967297`), "whole number"},
	{Chat, with(Chat, `"n":18446744073709551617`), "n must be a whole number from 1 to 128"},
	{Chat, with(Chat, `"n":129`), "n must be"},
	{Chat, with(Chat, `"stream":"true"`), "expected true or false"},
	{Chat, with(Chat, `"stream_options":true`), "expected an object"},
	{Chat, with(Chat, `"tools":{}`), "expected an array"},
	{Chat, with(Chat, numbered(`"secret%d":1`, 65)), "more than 64 unknown"},
	{Chat, `{"messages":[]}`, "model is required"},
	{Chat, `{"model":7,"messages":[]}`, "model must be a string"},
	{Messages, `{"model":"m"}`, "messages is required"},
	{Chat, `{"model":"m","messages":"secret"}`, "expected an array"},
	{Chat, `{"model":"m","messages":["secret"]}`, "expected an object"},
	{Responses, with(Responses, `"previous_response_id":7`), "expected an ID"},
	{Responses, with(Responses, `"input":[{}]`), "expected an ID"},
	{Embeddings, `{"model":"m"}`, "input is required"},
	{Embeddings, `{"model":"m","input":[]}`, "input must be"},
	{Embeddings, `{"model":"m","input":[1,"secret"]}`, "input must be"},
	{Embeddings, `{"model":"m","input":[{"image":"secret"}]}`, "input must be"},
}

func TestInvalidRequestIsRefused(t *testing.T) {
	for _, c := range invalidRequests {
		_, err := Parse(c.api, []byte(c.body))
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Status != 400 || e.Code != "invalid_request" || e.Retry || !strings.Contains(e.Message, c.want) {
			t.Errorf("%.100s: got %v, want invalid_request with %q", c.body, err, c.want)
		} else if strings.Contains(e.Message+e.Param, "secret") {
			t.Errorf("%.100s: the error quotes the request: %v", c.body, err)
		}
	}
}

func TestTextCountsAsBytes(t *testing.T) {
	for text, want := range map[string]uint64{
		strings.Repeat("7", 1000):      1000,
		`a\n\"b\\`:                     5,
		"é":                            2,
		`\u00e9`:                       2,
		`\ud83d\ude00`:                 4,
		"ﬁ":                            3,  // shorter after NFKC
		"\ufdfa":                       33, // longer after NFKC
		strings.Repeat("a\ufdfa", 100): 3400,
	} {
		for _, api := range []API{Chat, Responses, Messages} {
			base := mustParse(t, api, saying(api, `""`)).Bounds(testLimits)
			if base.Input < testLimits.TemplateOverhead+messageOverhead || base.Input > 150 {
				t.Fatalf("%s: got %d tokens for an empty message", api, base.Input)
			}
			b := mustParse(t, api, saying(api, `"`+text+`"`)).Bounds(testLimits)
			if got := b.Input - base.Input; got != want || b.Prompt != b.Input {
				t.Errorf("%s %.20q: got %d tokens and prompt %d, want %d", api, text, got, b.Prompt, want)
			}
		}
	}
}

func TestEverythingInThePromptCounts(t *testing.T) {
	for _, c := range []struct {
		api  API
		body string
	}{
		{Chat, with(Chat, `"tools":[{"type":"function","function":{"name":"f","parameters":{"properties":{"%s":{}}}}}]`)},
		{Chat, with(Chat, `"functions":[{"description":"%s"}]`)},
		{Chat, with(Chat, `"response_format":{"type":"json_schema","json_schema":{"name":"%s"}}`)},
		{Chat, with(Chat, `"documents":["%s"]`)},
		{Chat, `{"model":"m","messages":[{"role":"assistant","tool_calls":[{"function":{"arguments":"%s"}}]}]}`},
		{Chat, `{"model":"m","messages":[{"role":"%s"}]}`},
		{Chat, `{"model":"m","messages":[{"role":"assistant","reasoning_content":"%s"}]}`},
		{Chat, saying(Chat, `[{"type":"text","text":"%s"}]`)},
		{Responses, with(Responses, `"input":"%s"`)},
		{Responses, with(Responses, `"instructions":"%s"`)},
		{Responses, with(Responses, `"text":{"format":{"schema":{"title":"%s"}}}`)},
		{Responses, with(Responses, `"input":[{"type":"function_call_output","output":"%s"}]`)},
		{Responses, with(Responses, `"input":[{"type":"additional_tools","tools":[{"type":"function","name":"%s"}]}]`)},
		{Responses, with(Responses, `"tools":[{"type":"namespace","tools":[{"type":"function","name":"%s"}]}]`)},
		{Responses, with(Responses, `"input":[{"type":"shell_call_output","output":[{"stdout":"%s"}]}]`)},
		{Messages, saying(Messages, `[{"type":"document","source":{"type":"text","data":"%s"}}]`)},
		{Messages, with(Messages, `"system":[{"type":"text","text":"%s"}]`)},
		{Messages, with(Messages, `"tools":[{"name":"f","description":"%s"}]`)},
		{Messages, with(Messages, `"output_config":{"format":{"schema":{"title":"%s"}}}`)},
		{Messages, saying(Messages, `[{"type":"tool_use","input":{"type":"image","a":"%s"}}]`)},
		{Messages, saying(Messages, `[{"type":"tool_result","content":[{"type":"text","text":"%s"}]}]`)},
	} {
		input := func(text string) uint64 {
			return mustParse(t, c.api, fmt.Sprintf(c.body, text)).Bounds(testLimits).Input
		}
		if got := input("x"+strings.Repeat("\ufdfa", 10)) - input("x"); got != 330 {
			t.Errorf("%s: got %d more tokens, want 330", c.body, got)
		}
	}
}

func TestUnknownSizeReservesContextWindow(t *testing.T) {
	for _, c := range []struct {
		api  API
		body string
	}{
		{Chat, saying(Chat, `"`+strings.Repeat("x", 200_000)+`"`)},
		{Chat, saying(Chat, `[{"type":"file","file":{"file_data":"AA"}}]`)},
		{Chat, saying(Chat, `[{"type":"input_audio","input_audio":{"data":"AA"}}]`)},
		{Chat, saying(Chat, `[{"type":"text","image_url":{"url":"u"}}]`)},
		{Responses, with(Responses, `"previous_response_id":"r"`)},
		{Responses, with(Responses, `"input":[{"id":"msg_1"}]`)},
		{Responses, with(Responses, `"input":[{"type":"reasoning","encrypted_content":"AA"}]`)},
		{Responses, with(Responses, `"input":[{"type":"compaction","encrypted_content":"AA"}]`)},
		{Responses, saying(Responses, `[{"type":"input_file","file_url":"u"}]`)},
		{Messages, with(Messages, `"thread":{"type":"continue","previous_message_id":"m"}`)},
		{Messages, saying(Messages, `[{"type":"thinking","thinking":"","signature":"AA"}]`)},
		{Messages, saying(Messages, `[{"type":"redacted_thinking","data":"AA"}]`)},
		{Messages, saying(Messages, `[{"type":"document","source":{"type":"url","url":"u"}}]`)},
	} {
		b := mustParse(t, c.api, c.body).Bounds(testLimits)
		if b.Input != testLimits.ContextWindow || b.Prompt != b.Input || b.Unbounded != nil {
			t.Errorf("%.150s: got %+v, want the context window", c.body, b)
		}
	}
}

func TestImagesReserveTheirMaximum(t *testing.T) {
	data := strings.Repeat("A", 50_000)
	for api, image := range map[API]string{
		Chat:      `{"type":"image_url","image_url":{"url":"` + data + `"}}`,
		Responses: `{"type":"input_image","image_url":"` + data + `"}`,
		Messages:  `{"type":"tool_result","content":[{"type":"image","source":{"type":"base64","data":"` + data + `"}}]}`,
	} {
		r := mustParse(t, api, saying(api, "["+image+","+image+"]"))
		if got := r.Bounds(testLimits).Input; got < 6100 || got > 6200 {
			t.Errorf("%s: got %d tokens, want two images of 3000 and the overhead", api, got)
		}
		if got := r.Bounds(Limits{ContextWindow: 9000}).Input; got != 9000 {
			t.Errorf("%s: got %d tokens without a maximum per image, want the context window", api, got)
		}
		if got := r.Bounds(Limits{ContextWindow: 1 << 62, ImageTokens: 1 << 63}).Input; got != 1<<62 {
			t.Errorf("%s: got %d tokens, want no wraparound", api, got)
		}
		if got := r.Bounds(Limits{DefaultOutput: 1}).Unbounded; !slices.Equal(got, []string{"context_window"}) {
			t.Errorf("%s: got unbounded %q without a context window", api, got)
		}
	}
}

func TestEmbeddingBounds(t *testing.T) {
	for input, want := range map[string][2]uint64{
		`"abc"`:                     {5, 5},
		`["abc","0123456789abcde"]`: {15, 10},
		`[100000, 200000, 300000]`:  {5, 5},
		`[[1,2,3,4],[5]]`:           {9, 6},
	} {
		got := mustParse(t, Embeddings, `{"model":"m","input":`+input+`}`).Bounds(Limits{ContextWindow: 10, TemplateOverhead: 2, DefaultOutput: 9})
		if got.Input != want[0] || got.Prompt != want[1] || got.Output != 0 || got.OutputMeters != nil || got.Unbounded != nil {
			t.Errorf("%s: got %+v, want input and prompt %v", input, got, want)
		}
	}
}

func TestOutputBounds(t *testing.T) {
	for fields, want := range map[string]uint64{
		``:                    500,
		`"max_tokens":null`:   500,
		`"n":3`:               1500,
		`"max_tokens":900000`: 900_000,
		`"max_tokens":7,"max_completion_tokens":9`:               9,
		`"max_tokens":9,"max_completion_tokens":7,"n":2`:         18,
		`"max_tokens":10,"n":2,"prediction":{"content":"abcde"}`: 30,
	} {
		if got := mustParse(t, Chat, with(Chat, fields)).Bounds(testLimits).Output; got != want {
			t.Errorf("%s: got %d, want %d", fields, got, want)
		}
	}
	if got := mustParse(t, Messages, with(Messages, "")).Bounds(Limits{}).Unbounded; !slices.Equal(got, []string{"max_tokens"}) {
		t.Errorf("got unbounded %q without any limit, want max_tokens", got)
	}
	if got := mustParse(t, CountTokens, with(CountTokens, `"other":1`)).Bounds(testLimits); !cmp.Equal(got, Bounds{}) {
		t.Errorf("got %+v for token counting, want zero", got)
	}
}

func TestReachablePrices(t *testing.T) {
	for _, c := range []struct {
		api                 API
		body, meters, tiers string
	}{
		{Embeddings, with(Embeddings, ""), "input", ""},
		{Chat, with(Chat, ""), "input cache_read cache_write output reasoning", ",priority"},
		{Chat, with(Chat, `"service_tier":"default","modalities":["text","audio"]`), "input cache_read cache_write output reasoning audio_output", ""},
		{Chat, with(Chat, `"service_tier":"flex"`), "input cache_read cache_write output reasoning", "flex,"},
		{Chat, saying(Chat, `[{"type":"input_audio"}]`), "input cache_read cache_write audio_input cache_read_audio output reasoning", ",priority"},
		{Chat, saying(Chat, `[{"type":"image_url","prompt_cache_breakpoint":{"ttl":"12h"}}]`),
			"input cache_read cache_write cache_write_12h image_input cache_read_image output reasoning", ",priority"},
		{Responses, with(Responses, `"service_tier":"fast","prompt_cache_options":{"ttl":"12h"}`),
			"input cache_read cache_write cache_write_12h output reasoning", "priority,fast,"},
		{Messages, with(Messages, `"service_tier":"standard_only"`), "input cache_read output reasoning", ""},
		{Messages, with(Messages, `"service_tier":"auto","cache_control":{"type":"ephemeral"}`), "input cache_read cache_write output reasoning", ",priority"},
		{Messages, with(Messages, `"tools":[{"name":"f","cache_control":{"ttl":"1h"}}]`), "input cache_read cache_write cache_write_hour output reasoning", ",priority"},
	} {
		b := mustParse(t, c.api, c.body).Bounds(testLimits)
		meters := strings.ReplaceAll(strings.Join(slices.Concat(b.InputMeters, b.OutputMeters), " "), "llm_tokens_", "")
		if tiers := strings.Join(b.ServiceTiers, ","); meters != c.meters || tiers != c.tiers || b.InputMeters[0] != kind.TokensInput {
			t.Errorf("%s: got meters %q and tiers %q, want %q and %q", c.body, meters, tiers, c.meters, c.tiers)
		}
	}
	for fields, want := range map[string]string{
		``: `"" "" ["" "us"]`,
		`"speed":"standard","inference_geo":"global"`: `"" "" [""]`,
		`"speed":"fast","inference_geo":"US"`:         `"fast" "us" ["us"]`,
	} {
		b := mustParse(t, Messages, with(Messages, fields)).Bounds(testLimits)
		if got := fmt.Sprintf("%q %q %q", b.Speed, b.InferenceGeo, b.InferenceGeos); got != want {
			t.Errorf("%s: got speed and regions %s, want %s", fields, got, want)
		}
	}
}

func TestUnboundedRequests(t *testing.T) {
	for _, c := range []struct {
		api        API
		body, want string
	}{
		{Chat, with(Chat, `"top_k":1,"n_predict":-1,"best_of":null`), "n_predict top_k"},
		{Chat, with(Chat, `"a secret prompt":1`), "(unnamed)"},
		{Chat, with(Chat, `"web_search_options":{},"modalities":["image"]`), "modalities.image web_search_options"},
		{Chat, saying(Chat, `[{"type":"video_url"},{"image_url":"u"}]`), "content.(unnamed) content.video_url"},
		{Chat, saying(Chat, `[{"type":"file","file":{"file_id":"f"}}]`), "file_id"},
		{Chat, `{"model":"m","messages":[{"role":"assistant","audio":{"id":"a"}}]}`, "messages.audio"},
		{Embeddings, with(Embeddings, `"stream":true`), "stream"},
		{Responses, with(Responses, `"background":true,"prompt":{"id":"p"},"reasoning":{"mode":"pro"}`), "background prompt reasoning.mode"},
		{Responses, with(Responses, `"context_management":[{"type":"compaction"}],"input":[{"type":"compaction_trigger"}]`),
			"context_management.compaction"},
		{Responses, with(Responses, `"tools":[{"type":"web_search"},{"type":"shell"},{"type":"tool_search"}]`), "tools.shell tools.tool_search tools.web_search"},
		{Responses, with(Responses, `"tools":[{"type":"namespace","tools":[{"type":"mcp"}]}]`), "tools.mcp"},
		{Responses, with(Responses, `"input":[{"type":"additional_tools","tools":[{"type":"file_search"}]}]`), "tools.file_search"},
		{Responses, with(Responses, `"input":[{"type":"configuration_update","tools":{"add":[]},"reasoning":{"mode":"pro"}}]`), "input.tools reasoning.mode"},
		{Responses, saying(Responses, `[{"type":"input_image","file_id":"f"}]`), "file_id"},
		{Messages, with(Messages, `"fallbacks":"default","compaction":{},"container":"c","mcp_servers":[{}]`), "compaction container fallbacks mcp_servers"},
		{Messages, with(Messages, `"context_management":{"edits":[{"type":"compact_20260112"}]}`), "context_management.compact_20260112"},
		{Messages, with(Messages, `"tools":[{"type":"web_search_20250305"}]`), "tools.web_search_20250305"},
		{Messages, saying(Messages, `[{"type":"tool_addition","tool":{"definition":{"type":"advisor_20260301"}}}]`), "tools.advisor_20260301"},
		{Messages, saying(Messages, `[{"type":"document","source":{"content":[{"type":"image","source":{"file_id":"f"}}]}}]`), "file_id"},
	} {
		r, l := mustParse(t, c.api, c.body), testLimits
		if got := strings.Join(r.Bounds(l).Unbounded, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.body, got, c.want)
		}
		if l.AllowFields = strings.Fields(c.want); r.Bounds(l).Unbounded != nil {
			t.Errorf("%s: got %q despite AllowFields", c.body, r.Bounds(l).Unbounded)
		}
	}
}

// codingAgents has requests with the fields that Codex and Claude Code use.
var codingAgents = map[API]string{
	Responses: `{"model":"m","instructions":"Fix it.","store":false,"stream":true,"tool_choice":"auto","parallel_tool_calls":true,
		"reasoning":{"effort":"high","summary":"auto"},"include":["reasoning.encrypted_content"],"prompt_cache_key":"k",
		"text":{"verbosity":"low"},"client_metadata":{"a":"b"},"stream_options":{"reasoning_summary_delivery":"x"},
		"tools":[{"type":"function","name":"shell"},{"type":"custom","name":"apply_patch"},{"type":"tool_search","execution":"client"},
			{"type":"shell","environment":{"type":"local"}}],
		"input":[{"type":"message","role":"user","content":[{"type":"input_text","text":"Go"}]},
			{"type":"reasoning","id":"rs_1~ada","summary":[{"type":"summary_text","text":"Hm"}],"content":null,"encrypted_content":"AA"},
			{"type":"function_call","name":"shell","arguments":"{}","call_id":"c"},{"type":"function_call_output","call_id":"c","output":"ok"},
			{"type":"agent_message","content":[{"type":"encrypted_content","encrypted_content":"AA"}]},
			{"type":"configuration_update","reasoning":{"effort":"low"}},{"type":"context_compaction","encrypted_content":"AA"}]}`,
	Messages: `{"model":"m","max_tokens":32000,"stream":true,"metadata":{"user_id":"u"},"thinking":{"type":"adaptive"},
		"output_config":{"effort":"high"},"safeguards":[{"type":"dangerous_tool_use"}],"diagnostics":{"previous_message_id":null},
		"context_management":{"edits":[{"type":"clear_thinking_20251015","keep":"all"}]},
		"system":[{"type":"text","text":"Fix it.","cache_control":{"type":"ephemeral","ttl":"1h"}}],
		"tools":[{"name":"Bash","input_schema":{"type":"object","properties":{"Type":{}}},"defer_loading":true}],
		"messages":[{"role":"assistant","content":[{"type":"thinking","thinking":"Hm","signature":"AA"},{"type":"tool_use","id":"t","input":{"Content":1}}]},
			{"role":"user","content":[{"type":"tool_result","tool_use_id":"t","content":[{"type":"tool_reference","tool_name":"Bash"}]}]}]}`,
}

func TestCodingAgentsAreBounded(t *testing.T) {
	for api, body := range codingAgents {
		r := mustParse(t, api, body)
		if got := r.Bounds(testLimits).Unbounded; got != nil || !r.Stream || r.Model != "m" || storedIDs(r) != nil {
			t.Errorf("%s: got unbounded %q, stored IDs %q, model %q, stream %t", api, got, storedIDs(r), r.Model, r.Stream)
		}
	}
}

func checkEncode(t *testing.T, api API, body, model string, l Limits, want string) {
	t.Helper()
	r := mustParse(t, api, body)
	for range 2 { // as for a fallback
		if got, err := r.Encode(model, l, ada); string(got) != want || err != nil {
			t.Errorf("%s:\ngot  %s, %v\nwant %s", body, got, err, want)
		}
	}
}

func TestLimitUsesFieldUpstreamHonors(t *testing.T) {
	for _, c := range []struct {
		api                 API
		field, fields, want string
	}{
		{Chat, "", ``, `"max_completion_tokens":500`},
		{Chat, "", `"max_tokens":9000`, `"max_tokens":9000`},
		{Chat, "", `"max_completion_tokens":null`, `"max_completion_tokens":500`},
		{Chat, "max_tokens", ``, `"max_tokens":500`},
		{Chat, "max_tokens", `"max_completion_tokens":9000`, `"max_tokens":9000`},
		{Chat, "max_tokens", `"max_completion_tokens":9,"max_tokens":7`, `"max_tokens":9`},
		{Chat, "max_completion_tokens", `"max_tokens":9,"seed":1`, `"seed":1,"max_completion_tokens":9`},
		{Chat, "n_predict", `"max_tokens":9`, `"max_tokens":9,"n_predict":9`},
		{Responses, "max_tokens", ``, `"max_output_tokens":500`},
		{Messages, "max_completion_tokens", ``, `"max_tokens":500`},
		{Messages, "", `"max_tokens":9`, `"max_tokens":9`},
		{CountTokens, "", ``, ``},
		{Embeddings, "max_tokens", ``, ``},
	} {
		checkEncode(t, c.api, with(c.api, c.fields), "m", Limits{DefaultOutput: 500, LimitField: c.field}, with(c.api, c.want))
	}
}

func TestEncodeKeepsOtherBytes(t *testing.T) {
	checkEncode(t, Chat, ` { "max_completion_tokens" : 5 , "seed":12345678901234567890, "m\u006fdel" : "a", "top_p":1.0e0,"messages":[ {"content":"\u00e9<"} ] } `,
		`b"`, Limits{LimitField: "max_tokens"},
		` { "seed":12345678901234567890, "m\u006fdel" : "b\"", "top_p":1.0e0,"messages":[ {"content":"\u00e9<"} ] ,"max_tokens":5} `)
}

func TestEncodeForcesStreamUsage(t *testing.T) {
	for options, want := range map[string]string{
		``:                        `{"include_usage":true}`,
		`null`:                    `{"include_usage":true}`,
		`{ }`:                     `{ "include_usage":true}`,
		`{"include_usage":false}`: `{"include_usage":true}`,
		`{"include_usage": true}`: `{"include_usage": true}`,
		`{"a":1}`:                 `{"a":1,"include_usage":true}`,
	} {
		if options != "" {
			options = `,"stream_options":` + options
		}
		checkEncode(t, Chat, with(Chat, `"stream":true`+options), "m", Limits{}, with(Chat, `"stream":true,"stream_options":`+want))
	}
}

func TestStoredStateIsBoundToItsAgent(t *testing.T) {
	for _, c := range []struct {
		api    API
		fields string
	}{
		{Responses, `"previous_response_id":"%s"`},
		{Responses, `"conversation":"%s"`},
		{Responses, `"conversation":{"id":"%s"}`},
		{Responses, `"input":[{"id":"%s"}]`},
		{Responses, `"input":[{"type":"item_reference","id":"%s"}]`},
		{Responses, `"input":[{"type":"reasoning","id":"%s","summary":[]}]`},
		{Responses, `"input":[{"type":"image_generation_call","id":"%s"}]`},
		{Responses, `"input":[{"type":"mcp_approval_response","approval_request_id":"%s"}]`},
		{Messages, `"thread":{"type":"continue","previous_message_id":"%s"}`},
	} {
		body := func(id string) string { return with(c.api, fmt.Sprintf(c.fields, id)) }
		checkEncode(t, c.api, body("x~ada"), "m", Limits{}, body("x"))
		for _, id := range []string{"x", "x~bob"} {
			r := mustParse(t, c.api, body(id))
			_, err := r.Encode("m", Limits{}, ada)
			if e, ok := errors.AsType[*Error](err); !ok || e.Status != 404 || !slices.Equal(storedIDs(r), []string{id}) {
				t.Errorf("%s: got %v and stored IDs %q, want 404 and %s", body(id), err, storedIDs(r), id)
			}
		}
	}
}

func TestForeignOptionalIDIsRemoved(t *testing.T) {
	checkEncode(t, Responses, with(Responses, `"input":[{"id":"a~bob","role":"user"},{"role":"user","id":"b"},{"role":"user","id":"c~ada"}]`),
		"m", Limits{}, with(Responses, `"input":[{"role":"user"},{"role":"user"},{"role":"user","id":"c"}]`))
	checkEncode(t, Responses, with(Responses, `"prompt_cache_options":{"comparison_response_id":"a"}`),
		"m", Limits{}, with(Responses, `"prompt_cache_options":{}`))
	checkEncode(t, Messages, with(Messages, `"diagnostics":{"previous_message_id":"a~bob"}`), "m", Limits{}, with(Messages, `"diagnostics":{}`))
}

func TestTokenCountingCannotReadSharedFiles(t *testing.T) {
	body := saying(CountTokens, `[{"type":"document","source":{"type":"file","file_id":"f"}}]`)
	if _, err := mustParse(t, CountTokens, body).Encode("m", Limits{}, ada); err == nil {
		t.Error("got no error")
	}
	checkEncode(t, CountTokens, body, "m", Limits{AllowFields: []string{"file_id"}}, body)
}

// An independent decoder must find the model, the limit and include_usage in every encoded request.
func FuzzRequest(f *testing.F) {
	for _, c := range invalidRequests {
		f.Add(uint8(c.api), c.body)
	}
	for api, body := range codingAgents {
		f.Add(uint8(api), body)
	}
	f.Add(uint8(Chat), with(Chat, `"stream":true,"stream_options":{},"max_completion_tokens":7,"n":2`))
	f.Add(uint8(Embeddings), `{"model":"m","input":[[1,2],"a"]}`)
	f.Fuzz(func(t *testing.T, n uint8, body string) {
		api, l := API(int(n)%len(apis)), testLimits
		l.LimitField = "max_tokens"
		r, err := Parse(api, []byte(body))
		if err != nil {
			return
		}
		l.History, l.MaxOutput, l.ForwardUnknown, l.SearchTokens = countStore{}.history(r, "ada"), uint64(n)*100, true, 1000
		out, err := r.Encode("upstream", l, ada)
		if err != nil || api == Compact {
			return
		}
		var sent struct {
			Model           string         `json:"model"`
			MaxTokens       jsontext.Value `json:"max_tokens"` // an unknown field can hold any value
			MaxOutputTokens jsontext.Value `json:"max_output_tokens"`
			StreamOptions   any            `json:"stream_options"`
		}
		if err := json.Unmarshal(out, &sent); err != nil || sent.Model != "upstream" {
			t.Fatalf("got %s: %v", out, err)
		}
		if options, _ := sent.StreamOptions.(map[string]any); api == Chat && r.Stream && options["include_usage"] != true {
			t.Errorf("got %s, want include_usage", out)
		}
		if api == Responses {
			sent.MaxTokens = sent.MaxOutputTokens
		}
		b := r.Bounds(l)
		if limit, _ := strconv.ParseFloat(string(sent.MaxTokens), 64); b.Prompt > l.ContextWindow || b.OutputMeters != nil && (limit < 1 || uint64(limit) > b.Output) {
			t.Errorf("got %s with bounds %+v", out, b)
		}
	})
}

func BenchmarkRequest(b *testing.B) {
	for _, n := range []int{1, 1000} {
		message := `{"role":"user","content":"` + strings.Repeat(`Rename \"é\" in main.go.\n`, 16) + `%d"}`
		body := []byte(`{"model":"m","stream":true,"messages":[` + numbered(message, n) + `]}`)
		b.Run(fmt.Sprint(n, "Messages"), func(b *testing.B) {
			b.SetBytes(int64(len(body)))
			b.ReportAllocs()
			for b.Loop() {
				r, err := Parse(Chat, body)
				if err != nil {
					b.Fatal(err)
				}
				r.Bounds(testLimits)
				if _, err := r.Encode("upstream", testLimits, ada); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// storedIDs returns the IDs of provider state that a request needs, as the client sent them.
func storedIDs(r *Request) []string {
	var ids []string
	for _, ref := range r.references {
		if ref.parent == nil {
			ids = append(ids, ref.id.text())
		}
	}
	return ids
}
