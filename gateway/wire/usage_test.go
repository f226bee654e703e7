package wire

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/creto-systems/creto/meter/genai"
)

func TestCompatibleServers(t *testing.T) {
	const counts = `"prompt_tokens":30,"completion_tokens":7`
	whole := func(usage string) string { return `{"choices":[{"finish_reason":"stop"}],"usage":{` + usage + `}}` }
	start := messageStart(`{"input_tokens":30,"cache_read_input_tokens":9,"cache_creation_input_tokens":4,"cache_creation":{"ephemeral_1h_input_tokens":4},"output_tokens":1}`)
	simple, cached := genai.Tokens{Input: 30, Output: 7}, genai.Tokens{Input: 30, CacheRead: 9, CacheWriteHour: 4, Output: 7}
	for name, c := range map[string]struct {
		api  API
		text string
		want genai.Tokens
	}{
		"no DONE":               {Chat, events(textChunk, stopChunk, usageChunk), wantTokens},
		"no message_stop":       {Messages, events(start, textDelta, messageDelta(`{"output_tokens":7}`)), cached},
		"usage with content":    {Chat, events(`{"choices":[{"delta":{"content":"a"}}],"usage":{`+counts+`}}`, stopChunk, done), simple},
		"usage in the choice":   {Chat, events(textChunk, `{"choices":[{"finish_reason":"stop","usage":{`+counts+`}}]}`, done), simple},
		"usage in x_groq":       {Chat, events(textChunk, `{"choices":[{"finish_reason":"stop"}],"x_groq":{"usage":{`+counts+`}}}`, done), simple},
		"zeros after the usage": {Chat, events(usageChunk, whole(`"prompt_tokens":0,"completion_tokens":0`), done), wantTokens},
		"thinking in the total": {Chat, whole(counts + `,"total_tokens":50`), genai.Tokens{Input: 30, Output: 7, Reasoning: 13}},
		"only thinking":         {Chat, whole(`"prompt_tokens":30,"total_tokens":50`), genai.Tokens{Input: 30, Reasoning: 20}},
		"total of zero":         {Chat, whole(counts + `,"total_tokens":0`), simple},
		"informative counts":    {Chat, whole(counts + `,"new_tokens":0,"prompt_tps":81.5,"cache_hit_rate":0.2,"timing_prompt_processing":3,"prompt_eval_count":30`), simple},
		"compaction":            {Compact, `{"object":"response.compaction","output":[{"type":"compaction"}],"usage":{"input_tokens":30,"output_tokens":7}}`, simple},
		"only a total":          {Embeddings, `{"usage":{"total_tokens":30}}`, genai.Tokens{Input: 30}},
		"zeros in the last delta": {Messages, events(start, messageDelta(`{"input_tokens":0,"cache_read_input_tokens":0,"cache_creation_input_tokens":0,`+
			`"cache_creation":{"ephemeral_1h_input_tokens":0},"output_tokens":7}`), messageStop), cached},
		"input that was cached after all": {Messages, events(messageStart(`{"input_tokens":30,"output_tokens":0}`),
			messageDelta(`{"input_tokens":0,"cache_read_input_tokens":30,"output_tokens":7}`), messageStop), genai.Tokens{CacheRead: 30, Output: 7}},
	} {
		if res := read(t, c.api, c.text); res.Call == nil || res.Call.Tokens != c.want || !res.Complete {
			t.Errorf("%s: got %+v with call %+v, want %+v", name, res, res.Call, c.want)
		}
	}
}

func TestTotalAboveTheLimitIsNotThinking(t *testing.T) {
	r := mustParse(t, Chat, with(Chat, `"max_tokens":19`))
	if _, res := r.ReadResponse(Source{}, []byte(`{"usage":{"prompt_tokens":30,"completion_tokens":7,"total_tokens":50}}`), ada); res.Problem != problemInconsistent {
		t.Errorf("got %+v, want inconsistent usage", res)
	}
}

func TestStreamWithoutLastEvent(t *testing.T) {
	for _, c := range []struct {
		fields, stream string
		end            error
		problem        string
	}{
		{"", events(textChunk, stopChunk), io.EOF, problemMissing},
		{"", events(textChunk, stopChunk), io.ErrUnexpectedEOF, problemTruncated},
		{"", events(textChunk, stopChunk) + `data: {"usa`, io.EOF, problemTruncated},
		{"", events(textChunk, stopChunk, usageChunk), io.ErrUnexpectedEOF, ""},
		{"", events(textChunk, usageChunk), io.EOF, problemTruncated},
		{`"n":2`, events(stopChunk, stopChunk, usageChunk), io.EOF, problemTruncated},
	} {
		src := io.MultiReader(strings.NewReader(c.stream), iotest.ErrReader(c.end))
		res, _ := mustParse(t, Chat, with(Chat, c.fields)).RelayStream(Source{}, io.Discard, func() {}, src, ada)
		if res.Problem != c.problem || res.Complete == (c.problem == problemTruncated) {
			t.Errorf("%q and %v: got %+v, want problem %q", c.stream, c.end, res, c.problem)
		}
	}
}
