package genai

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestParse(t *testing.T) {
	for name, c := range map[string]struct {
		usage string
		want  Tokens
	}{
		"OpenAI: cached and reasoning tokens are parts": {
			`{"prompt_tokens":2006,"completion_tokens":300,"total_tokens":2306,"prompt_tokens_details":{"cached_tokens":1920,"audio_tokens":0},
			  "completion_tokens_details":{"reasoning_tokens":120,"audio_tokens":0,"accepted_prediction_tokens":0}}`,
			Tokens{Input: 86, CacheRead: 1920, Output: 180, Reasoning: 120},
		},
		"OpenAI: audio": {
			`{"prompt_tokens":100,"completion_tokens":50,"total_tokens":150,"prompt_tokens_details":{"cached_tokens":30,"audio_tokens":60,"cached_tokens_details":{"audio_tokens":20}},
			  "completion_tokens_details":{"audio_tokens":45}}`,
			Tokens{Input: 30, CacheRead: 30, AudioInput: 40, Output: 5, AudioOutput: 45},
		},
		"OpenAI responses": {
			`{"input_tokens":328,"input_tokens_details":{"cached_tokens":100,"cache_write_tokens":28},"output_tokens":52,"output_tokens_details":{"reasoning_tokens":12},"total_tokens":380}`,
			Tokens{Input: 200, CacheRead: 100, CacheWrite: 28, Output: 40, Reasoning: 12},
		},
		"xAI: the total says that reasoning comes on top": {
			`{"prompt_tokens":10120,"completion_tokens":1499,"total_tokens":14428,"prompt_tokens_details":{"cached_tokens":128},"completion_tokens_details":{"reasoning_tokens":2809}}`,
			Tokens{Input: 9992, CacheRead: 128, Output: 1499, Reasoning: 2809},
		},
		"without a total, more reasoning than output is on top": {
			`{"prompt_tokens":12,"completion_tokens":2,"completion_tokens_details":{"reasoning_tokens":317}}`,
			Tokens{Input: 12, Output: 2, Reasoning: 317},
		},
		"DeepSeek": {
			`{"prompt_tokens":100,"completion_tokens":10,"total_tokens":110,"prompt_cache_hit_tokens":64,"prompt_cache_miss_tokens":36}`,
			Tokens{Input: 36, CacheRead: 64, Output: 10},
		},
		"Anthropic: the cache's tokens come on top": {
			`{"input_tokens":50,"cache_read_input_tokens":100000,"cache_creation_input_tokens":248,"output_tokens":503,"service_tier":"standard"}`,
			Tokens{Input: 50, CacheRead: 100000, CacheWrite: 248, Output: 503},
		},
		"Anthropic: written for an hour": {
			`{"input_tokens":2048,"cache_read_input_tokens":1800,"cache_creation_input_tokens":248,"output_tokens":503,
			  "cache_creation":{"ephemeral_5m_input_tokens":148,"ephemeral_1h_input_tokens":100}}`,
			Tokens{Input: 2048, CacheRead: 1800, CacheWrite: 148, CacheWriteHour: 100, Output: 503},
		},
		"Anthropic's counts with a total of somebody else": {
			`{"input_tokens":5,"cache_read_input_tokens":7,"output_tokens":1,"total_tokens":6}`,
			Tokens{Input: 5, CacheRead: 7, Output: 1},
		},
		"Gemini: cached is part of the prompt, thoughts come on top": {
			`{"promptTokenCount":1000,"cachedContentTokenCount":600,"candidatesTokenCount":70,"thoughtsTokenCount":30,"toolUsePromptTokenCount":10,"totalTokenCount":1110,
			  "promptTokensDetails":[{"modality":"TEXT","tokenCount":900},{"modality":"AUDIO","tokenCount":100}]}`,
			Tokens{Input: 310, CacheRead: 600, AudioInput: 100, Output: 70, Reasoning: 30},
		},
		"Bedrock": {
			`{"inputTokens":30,"outputTokens":628,"totalTokens":658,"cacheReadInputTokens":1000,"cacheWriteInputTokens":0}`,
			Tokens{Input: 30, CacheRead: 1000, Output: 628},
		},
		"embeddings have no output": {`{"prompt_tokens":8,"total_tokens":8}`, Tokens{Input: 8}},
		"null is none":              {`{"prompt_tokens":8,"completion_tokens":null,"prompt_tokens_details":null}`, Tokens{Input: 8}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Parse([]byte(c.usage))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("tokens (-want +got):\n%s", diff)
			}
		})
	}
}

func TestParseRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		usage        string
		inconsistent bool
	}{
		"more cached than all":        {`{"prompt_tokens":10,"completion_tokens":1,"prompt_tokens_details":{"cached_tokens":11}}`, true},
		"a total that does not fit":   {`{"prompt_tokens":10,"completion_tokens":1,"total_tokens":99}`, true},
		"Gemini with tokens unknown":  {`{"promptTokenCount":10,"candidatesTokenCount":1,"totalTokenCount":50}`, true},
		"more reasoning in the total": {`{"input_tokens":10,"output_tokens":1,"output_tokens_details":{"reasoning_tokens":2},"total_tokens":11}`, true},
		"a negative number":           {`{"prompt_tokens":-1}`, false},
		"a fraction":                  {`{"prompt_tokens":1.5}`, false},
		"a number beyond reason":      {`{"prompt_tokens":18446744073709551615}`, false},
		"nothing known":               {`{"tokens":5}`, false},
		"no object":                   {`[]`, false},
		"too long":                    {`{"prompt_tokens":1,"x":"` + string(make([]byte, MaxUsage)) + `"}`, false},
	} {
		_, err := Parse([]byte(c.usage))
		if _, bad := errors.AsType[*InconsistentError](err); err == nil || bad != c.inconsistent {
			t.Errorf("%s: got %v, want an error, inconsistent %t", name, err, c.inconsistent)
		}
	}
	if _, err := Parse([]byte(`{}`)); !errors.Is(err, ErrUnknown) {
		t.Errorf("empty object: got %v, want %v", err, ErrUnknown)
	}
}

func TestFromAttributes(t *testing.T) {
	got, err := FromAttributes(map[string]any{
		"gen_ai.operation.name": "chat", "gen_ai.provider.name": "anthropic", "gen_ai.request.model": "a", "gen_ai.response.model": "a-1",
		"gen_ai.usage.input_tokens": int64(1000), "gen_ai.usage.cache_read.input_tokens": json.Number("700"), "gen_ai.usage.cache_creation.input_tokens": "50",
		"gen_ai.usage.output_tokens": 90, "gen_ai.usage.reasoning.output_tokens": uint64(40),
	})
	want := &Call{Provider: "anthropic", Model: "a-1", Tokens: Tokens{Input: 250, CacheRead: 700, CacheWrite: 50, Output: 50, Reasoning: 40}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("call (-want +got): %v\n%s", err, diff)
	}
	// What a usage event says is in the order that bodies want, and adds up.
	wantQ := []verify.Quantity{
		{Meter: kind.TokensCacheRead, N: 700}, {Meter: kind.TokensCacheWrite, N: 50}, {Meter: kind.TokensInput, N: 250},
		{Meter: kind.TokensOutput, N: 50}, {Meter: kind.TokensReasoning, N: 40},
	}
	if diff := cmp.Diff(wantQ, got.Tokens.Quantities()); diff != "" || got.Tokens.Sum() != 1090 {
		t.Errorf("sum %d, want 1090; quantities (-want +got):\n%s", got.Tokens.Sum(), diff)
	}
	if _, err := (kind.UsageBody{Quantities: got.Tokens.Quantities(), Dims: got.Dims()}).Encode(); err != nil {
		t.Errorf("usage of the call: %v", err)
	}
	for name, a := range map[string]map[string]any{
		"no counts":              {"gen_ai.request.model": "a"},
		"a negative count":       {"gen_ai.usage.input_tokens": int64(-5)},
		"a float":                {"gen_ai.usage.input_tokens": 5.0},
		"more cached than input": {"gen_ai.usage.input_tokens": 5, "gen_ai.usage.cache_read.input_tokens": 6},
		"a model that is none":   {"gen_ai.usage.input_tokens": 5, "gen_ai.request.model": 7},
	} {
		if c, err := FromAttributes(a); err == nil {
			t.Errorf("%s: got %+v, want an error", name, c)
		}
	}
}

// Whatever a provider answers: no panic, and what is accepted can be recorded.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"prompt_tokens":10,"completion_tokens":4,"total_tokens":14,"completion_tokens_details":{"reasoning_tokens":2}}`))
	f.Add([]byte(`{"input_tokens":1,"cache_creation":{"ephemeral_1h_input_tokens":3},"output_tokens":2}`))
	f.Add([]byte(`{"promptTokenCount":1,"promptTokensDetails":[{"modality":"AUDIO","tokenCount":1}],"totalTokenCount":1}`))
	f.Fuzz(func(t *testing.T, usage []byte) {
		tokens, err := Parse(usage)
		if err != nil || tokens.Sum() == 0 {
			return
		}
		if _, err := (kind.UsageBody{Quantities: tokens.Quantities()}).Encode(); err != nil {
			t.Errorf("record %+v: %v", tokens, err)
		}
	})
}

func TestParseResponse(t *testing.T) {
	for name, c := range map[string]struct {
		answer string
		want   *Call
	}{
		"Anthropic": {
			`{"id":"msg_1","type":"message","model":"m-4","content":[{"type":"text","text":"hi"}],"usage":{"input_tokens":12,"output_tokens":6}}`,
			&Call{Model: "m-4", Tokens: Tokens{Input: 12, Output: 6}},
		},
		"Gemini": {
			`{"candidates":[],"modelVersion":"g-3","usageMetadata":{"promptTokenCount":4,"candidatesTokenCount":2,"totalTokenCount":6}}`,
			&Call{Model: "g-3", Tokens: Tokens{Input: 4, Output: 2}},
		},
	} {
		got, err := ParseResponse([]byte(c.answer))
		if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
			t.Errorf("%s (-want +got): %v\n%s", name, err, diff)
		}
	}
	if _, err := ParseResponse([]byte(`{"model":"m"}`)); !errors.Is(err, ErrUnknown) {
		t.Errorf("without usage: got %v, want %v", err, ErrUnknown)
	}
}

func TestAttributesInPlaceOfAnAnswer(t *testing.T) {
	c, err := ParseResponse([]byte(`{"gen_ai.provider.name": "p", "gen_ai.usage.output_tokens": 9, "gen_ai.usage.reasoning.output_tokens": 4}`))
	if want := (Call{Provider: "p", Tokens: Tokens{Output: 5, Reasoning: 4}}); err != nil || *c != want {
		t.Errorf("got %+v, %v, want %+v", c, err, want)
	}
}

// Parse reads the tokens in the usage object of a provider's response: OpenAI's and compatible
// ones, Anthropic's, Gemini's or Bedrock's. Use [ParseResponse] to get everything that affects the
// price. An error is ErrUnknown, an *InconsistentError, an *UnknownCountError, or about the JSON.
func Parse(usage []byte) (Tokens, error) {
	c, err := oneCall(parseUsage(usage, new(response)))
	if err != nil {
		return Tokens{}, err
	}
	return c.Tokens, nil
}
