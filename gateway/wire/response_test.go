package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/genai"
)

const (
	chatUsage = `{"prompt_tokens":100,"completion_tokens":20,"total_tokens":120,` +
		`"prompt_tokens_details":{"cached_tokens":60},"completion_tokens_details":{"reasoning_tokens":5}}`
	responsesUsage = `{"input_tokens":100,"output_tokens":20,"total_tokens":120,` +
		`"input_tokens_details":{"cached_tokens":60},"output_tokens_details":{"reasoning_tokens":5}}`
	messagesUsage = `{"input_tokens":40,"cache_read_input_tokens":60,"output_tokens":20,"output_tokens_details":{"thinking_tokens":5}}`

	textChunk   = `{"id":"c1","model":"v1","choices":[{"index":0,"delta":{"content":"a \"usage\":{} b"},"finish_reason":null}],"usage":null}`
	stopChunk   = `{"id":"c1","model":"v1","choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}`
	usageChunk  = `{"id":"c1","model":"v1","choices":[],"usage":` + chatUsage + `}`
	filterChunk = `{"id":"","model":"","choices":[],"prompt_filter_results":[{"prompt_index":0}]}`
	done        = "[DONE]"

	textDelta   = `{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"a"}}`
	messageStop = `{"type":"message_stop"}`
)

// wantTokens are the counts of chatUsage, responsesUsage and messagesUsage.
var wantTokens = genai.Tokens{Input: 40, CacheRead: 60, Output: 15, Reasoning: 5}

func messageStart(usage string) string {
	return `{"type":"message_start","message":{"id":"c1","model":"v1","stop_reason":null,"usage":` + usage + `}}`
}

func messageDelta(usage string) string {
	return `{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":` + usage + `}`
}

func responseEnd(status, usage string) string {
	return `{"type":"response.` + status + `","response":{"id":"c1","model":"v1","status":"` + status + `","usage":` + usage + `}}`
}

func events(data ...string) string {
	var out strings.Builder
	for _, d := range data {
		if name := value(d).get("type").text(); name != "" {
			out.WriteString("event: " + name + "\n")
		}
		out.WriteString("data: " + d + "\n\n")
	}
	return out.String()
}

var streams = map[API]string{
	Chat: events(filterChunk, textChunk, stopChunk, usageChunk, done),
	Responses: events(`{"type":"response.created","response":{"id":"c1","status":"in_progress","usage":null}}`,
		`{"type":"response.output_text.delta","item_id":"msg_1","delta":"a"}`, responseEnd("completed", responsesUsage)),
	Messages: events(messageStart(`{"input_tokens":40,"cache_read_input_tokens":60,"output_tokens":1}`), `{"type":"ping"}`, textDelta,
		messageDelta(`{"output_tokens":20,"output_tokens_details":{"thinking_tokens":5}}`), messageStop),
}

// relay checks that the result does not depend on how the stream is cut into reads.
func relay(t *testing.T, r *Request, stream string) (string, Result) {
	t.Helper()
	var whole, bytewise bytes.Buffer
	res, err := r.RelayStream(Source{}, &whole, func() {}, iotest.DataErrReader(strings.NewReader(stream)), ada)
	again, err2 := r.RelayStream(Source{}, &bytewise, func() {}, iotest.OneByteReader(strings.NewReader(stream)), ada)
	if err != nil || err2 != nil {
		t.Fatalf("got errors %v and %v", err, err2)
	}
	// The LF of a CRLF can arrive after its event was hidden or rewritten.
	lines := func(b bytes.Buffer) []string {
		return strings.FieldsFunc(b.String(), func(c rune) bool { return c == '\r' || c == '\n' })
	}
	if !cmp.Equal(res, again) || !slices.Equal(lines(whole), lines(bytewise)) {
		t.Fatalf("%q: got %+v and %q in one read, but %+v and %q byte by byte", stream, res, &whole, again, &bytewise)
	}
	return whole.String(), res
}

func plain(t testing.TB, api API) *Request { return mustParse(t, api, with(api, "")) }

func TestCachedStreamCostsSameAsPlainCall(t *testing.T) {
	for api, c := range map[API]struct{ body, reason string }{
		Chat:      {`{"id":"c1","model":"v1","choices":[{"finish_reason":"stop"}],"usage":` + chatUsage + `}`, "stop"},
		Responses: {`{"id":"c1","model":"v1","status":"completed","error":null,"usage":` + responsesUsage + `}`, "completed"},
		Messages:  {`{"id":"c1","model":"v1","stop_reason":"end_turn","usage":` + messagesUsage + `}`, "end_turn"},
	} {
		want := Result{Call: &genai.Call{Model: "v1", Tokens: wantTokens}, ID: "c1", FinishReasons: []string{c.reason}, Complete: true}
		_, whole := plain(t, api).ReadResponse(Source{}, []byte(c.body), ada)
		_, streamed := relay(t, plain(t, api), streams[api])
		if api != Chat {
			want.SealedID = map[API]string{Responses: "c1~ada", Messages: "c1"}[api]
		}
		if diff := cmp.Diff([]Result{want, want}, []Result{whole, streamed}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", api, diff)
		}
	}
}

func checkTokens(t *testing.T, api API, stream string, want genai.Tokens) {
	t.Helper()
	if _, res := relay(t, plain(t, api), stream); res.Call == nil || res.Call.Tokens != want || !res.Complete {
		t.Errorf("%q: got %+v with call %+v, want %+v", stream, res, res.Call, want)
	}
}

func TestInputInFinalDeltaCounts(t *testing.T) {
	checkTokens(t, Messages, events(messageStart(`{"input_tokens":0,"output_tokens":0}`), messageDelta(messagesUsage), messageStop), wantTokens)
	checkTokens(t, Messages, events(
		messageStart(`{"input_tokens":3,"cache_creation_input_tokens":9,"cache_creation":{"ephemeral_1h_input_tokens":9},"output_tokens":1}`),
		messageDelta(`{"input_tokens":null,"cache_creation_input_tokens":null,"output_tokens":2}`), messageStop),
		genai.Tokens{Input: 3, CacheWriteHour: 9, Output: 2})
}

func TestCumulativeUsageIsNotSummed(t *testing.T) {
	checkTokens(t, Messages, events(messageStart(`{"input_tokens":40,"output_tokens":1}`),
		messageDelta(`{"input_tokens":40,"output_tokens":10}`), textDelta, messageDelta(messagesUsage), messageStop), wantTokens)
	checkTokens(t, Chat, events(`{"choices":[{"delta":{"content":"a"}}],"usage":{"prompt_tokens":100,"completion_tokens":1}}`,
		usageChunk, `{"choices":[{"delta":{"role":"assistant","content":""},"content_filter_results":{}}]}`, done), wantTokens)
}

func TestUnfinishedResponseIsCharged(t *testing.T) {
	checkTokens(t, Responses, events(responseEnd("incomplete", responsesUsage)), wantTokens)
	checkTokens(t, Responses, events(`{"type":"error"}`, responseEnd("failed", responsesUsage)), wantTokens)
	checkTokens(t, Responses, events(responseEnd("failed", `{"input_tokens":0,"output_tokens":0}`)), genai.Tokens{})
}

func TestUsageChunkIsHiddenUnlessRequested(t *testing.T) {
	if got, _ := relay(t, plain(t, Chat), streams[Chat]); got != events(filterChunk, textChunk, stopChunk, done) {
		t.Errorf("got %q, want all chunks but the usage", got)
	}
	if got, _ := relay(t, mustParse(t, Chat, with(Chat, `"stream_options":{"include_usage":true}`)), streams[Chat]); got != streams[Chat] {
		t.Errorf("got %q, want the whole stream", got)
	}
	stream := events(`{"choices":[{"delta":{"content":"a"},"finish_reason":"stop"}],"usage":`+chatUsage+`}`, done)
	if got, res := relay(t, plain(t, Chat), stream); got != stream || res.Call == nil {
		t.Errorf("got %q and %+v, want the chunk that also has content", got, res)
	}
}

func TestStreamWithUnknownUsage(t *testing.T) {
	start := messageStart(`{"input_tokens":40,"output_tokens":5}`)
	usage := func(u string) string { return events(`{"choices":[],"usage":`+u+`}`, done) }
	for _, c := range []struct {
		api             API
		stream, problem string
	}{
		{Chat, events(textChunk, stopChunk, done), problemMissing},
		{Chat, events(usageChunk, textChunk, done), problemMissing},
		{Chat, usage(`{"prompt_tokens":5}`), problemMissing},
		{Chat, usage(`{"prompt_tokens":0,"completion_tokens":0}`), problemInconsistent},
		{Chat, usage(`{"prompt_tokens":5,"completion_tokens":-1}`), problemInconsistent},
		{Chat, usage(`{"prompt_tokens":5,"completion_tokens":5,"total_tokens":9}`), problemInconsistent},
		{Chat, usage(`{"prompt_tokens":5,"completion_tokens":5,"completion_tokens":1}`), problemInconsistent},
		{Chat, usage(`{"prompt_tokens":5,"completion_tokens":5,"secret_tokens":1}`), problemUnknownCount},
		{Chat, events(textChunk, `{"error":{"message":"secret"}}`), problemFailed},
		{Responses, events(responseEnd("completed", "null")), problemMissing},
		{Responses, events(responseEnd("failed", "null")), problemFailed},
		{Responses, events(`{"type":"error","message":"secret"}`), problemFailed},
		{Responses, events(responseEnd("completed", responsesUsage+`,"usage":{}`)), problemMalformed},
		{Responses, events(responseEnd("completed", responsesUsage+`,"output":[{"type":"image_generation_call"}]`)), problemUnmetered},
		{Messages, events(start, textDelta, messageStop), problemMissing},
		{Messages, events(start, messageDelta("null"), messageStop), problemMissing},
		{Messages, events(start, messageDelta(`{"output_tokens":9}`), textDelta, messageStop), problemMissing},
		{Messages, events(start, messageDelta(`{"output_tokens":4}`), messageStop), problemInconsistent},
		{Messages, events(start, start, messageDelta(`{"output_tokens":9}`), messageStop), problemInconsistent},
		{Messages, events(start, textDelta, `{"type":"error","error":{"type":"overloaded_error"}}`), problemFailed},
	} {
		if _, res := relay(t, plain(t, c.api), c.stream); res.Call != nil || res.Problem != c.problem || !res.Complete {
			t.Errorf("%q: got %+v, want a complete stream with problem %q", c.stream, res, c.problem)
		}
	}
}

func TestTruncatedStreamHasNoUsage(t *testing.T) {
	for api, stream := range streams {
		r := plain(t, api)
		whole, _ := relay(t, r, stream)
		// The model has finished at this event, which TestCompatibleServers covers.
		last := map[API]string{Chat: stopChunk, Responses: responseEnd("completed", responsesUsage), Messages: `{"thinking_tokens":5}}}`}[api]
		for n := range strings.Index(stream, last) + len(last) {
			var out bytes.Buffer
			res, err := r.RelayStream(Source{}, &out, func() {}, strings.NewReader(stream[:n]), ada)
			if res.Call != nil || res.Complete || res.Problem != problemTruncated || err != nil {
				t.Fatalf("%q: got %+v and %v, want a truncated stream", stream[:n], res, err)
			}
			if got := out.String(); !strings.HasPrefix(whole, got) || got != "" && !strings.HasSuffix(got, "\n\n") {
				t.Fatalf("%q: got %q, want whole events", stream[:n], got)
			}
		}
	}
}

func TestReadErrorMattersOnlyBeforeTheEnd(t *testing.T) {
	for stream, want := range map[string]error{events(textChunk): io.ErrUnexpectedEOF, streams[Chat]: nil} {
		src := io.MultiReader(strings.NewReader(stream), iotest.ErrReader(io.ErrUnexpectedEOF))
		if res, err := plain(t, Chat).RelayStream(Source{}, io.Discard, func() {}, src, ada); err != want || (res.Call == nil) != (want != nil) {
			t.Errorf("%q: got %+v and %v, want error %v", stream, res, err, want)
		}
	}
}

func TestEventFraming(t *testing.T) {
	for _, stream := range []string{
		strings.ReplaceAll(streams[Messages], "\n", "\r\n"),
		strings.ReplaceAll(streams[Messages], "\n", "\r"),
		strings.ReplaceAll(streams[Messages], "data: ", "data:"),
		strings.ReplaceAll(streams[Messages], "data: ", ": data: {}\nid: 7\ndata: "),
		strings.ReplaceAll(streams[Messages], `,"usage":`, ",\r\ndata: \"usage\":\ndata:"),
		": keep-alive\n\n\n" + streams[Messages],
		"\ufeff" + strings.TrimPrefix(streams[Messages], "event: message_start\n"),
		strings.Replace(streams[Messages], `"text":"a"`, `"text":"`+strings.Repeat("a", 70_000)+`"`, 1),
	} {
		if got, res := relay(t, plain(t, Messages), stream); got != stream || res.Call == nil || res.Call.Tokens != wantTokens {
			t.Errorf("%.300q: got %.300q and %+v", stream, got, res)
		}
	}
	for _, end := range []string{"\n", "\n\n"} {
		if got, res := relay(t, plain(t, Messages), strings.TrimSuffix(streams[Messages], end)); got != streams[Messages] || res.Call == nil {
			t.Errorf("without the final %q: got %q and %+v", end, got, res)
		}
	}
}

func TestOversizedEventEndsTheStream(t *testing.T) {
	var out bytes.Buffer
	src := io.MultiReader(strings.NewReader("data: "), bytes.NewReader(make([]byte, MaxEventSize)), strings.NewReader("\n\n"+streams[Chat]))
	res, err := plain(t, Chat).RelayStream(Source{}, &out, func() {}, src, ada)
	if !errors.Is(err, ErrEventTooLarge) || res.Call != nil || res.Problem != problemTooLarge || out.Len() > 0 {
		t.Errorf("got %+v, %v and %d bytes", res, err, out.Len())
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestEventsAreFlushedBeforeTheNextRead(t *testing.T) {
	text := events(textChunk)
	reads := []string{text + text + text[:9], text[9:], ": ping\n", "data: {}\r\n\r", "\n"}
	want := []string{"", text + text, text, ": ping\n", "data: {}\r\n\r", "\n"}
	var pending bytes.Buffer
	var flushed string
	var got []string
	src := readerFunc(func(p []byte) (int, error) {
		if got, flushed = append(got, flushed), ""; len(got) > len(reads) {
			return 0, io.EOF
		}
		return copy(p, reads[len(got)-1]), nil
	})
	flush := func() { flushed = pending.String(); pending.Reset() }
	if _, err := plain(t, Chat).RelayStream(Source{}, &pending, flush, src, ada); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestResponseIDsAreSealed(t *testing.T) {
	// Each @ marks an ID that must be sealed.
	const response = `{"id":"resp_2@","previous_response_id":"resp_1@","metadata":{"id":"x"},"status":"completed",` +
		`"output":[{"id":"rs_1@"},{"id":"fc_1@","call_id":"call_1","arguments":"{\"id\":\"y\"}"}]}`
	for _, c := range []struct {
		api          API
		fields, text string
	}{
		{Responses, "", response},
		{Responses, "", events(`{"type":"response.created","response":`+response+`}`, `{"type":"response.output_item.added","item":{"id":"rs_1@"}}`,
			`{"type":"response.output_text.delta","item_id":"msg_1@","delta":"\"item_id\":\"z\""}`, `{"type":"response.completed","response":`+response+`}`)},
		{Messages, `"thread":{"type":"create"}`, `{"id":"msg_1@","content":[{"id":"toolu_1"}]}`},
		{Messages, `"diagnostics":{}`, events(`{"type":"message_start","message":{"id":"msg_1@"}}`)},
		{Messages, "", `{"id":"msg_1"}`},
		{Chat, "", `{"id":"chatcmpl-1"}`},
	} {
		r, upstream := mustParse(t, c.api, with(c.api, c.fields)), strings.ReplaceAll(c.text, "@", "")
		out, res := r.ReadResponse(Source{}, []byte(upstream), ada)
		got := string(out)
		if c.text[0] != '{' {
			got, res = relay(t, r, upstream)
		}
		if want := strings.ReplaceAll(c.text, "@", "~ada"); got != want || res.ID == "" || strings.Contains(res.ID, "~") {
			t.Errorf("got ID %q and\n%s\nwant\n%s", res.ID, got, want)
		}
	}
	got, _ := relay(t, plain(t, Responses), "event: e\r\ndata: {\"item_id\":\r\ndata: \"i\"}\r\n\r\n")
	if want := "event: e\ndata: {\"item_id\":  \"i~ada\"}\n\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadResponse(t *testing.T) {
	const usage = `"usage":{"prompt_tokens":9,"completion_tokens":8}`
	const twoChoices = `"choices":[{"finish_reason":"length"},{"finish_reason":"stop"}],`
	tokens := genai.Tokens{Input: 9, Output: 8}
	for _, c := range []struct {
		api          API
		fields, body string
		want         *genai.Call
		problem      string
	}{
		{Embeddings, "", `{"data":[{"embedding":[0.5]}],"usage":{"prompt_tokens":9,"total_tokens":9}}`, &genai.Call{Tokens: genai.Tokens{Input: 9}}, ""},
		{CountTokens, "", `{"input_tokens":9}`, nil, ""},
		{Chat, "", `{"service_tier":"priority","model":"` + strings.Repeat("m", 200) + `",` + usage + `}`, &genai.Call{Tokens: tokens, ServiceTier: "priority"}, ""},
		{Chat, "", "{\"choices\":[{\"message\":{\"content\":\"\xe2\x82\"}}]," + usage + `}`, &genai.Call{Tokens: tokens}, ""},
		{Chat, `"web_search_options":{"search_context_size":"high"}`, `{` + usage + `}`, &genai.Call{Tokens: tokens, WebSearches: 1, SearchContext: "high"}, ""},
		{Responses, "", `{"output":[{"type":"web_search_call"},{"type":"message"}],"usage":{"input_tokens":9,"output_tokens":8}}`, &genai.Call{Tokens: tokens, WebSearches: 1}, ""},
		{Messages, "", `{"usage":{"input_tokens":9,"output_tokens":8,"speed":"fast","inference_geo":"us","service_tier":"standard"}}`,
			&genai.Call{Tokens: tokens, Speed: "fast", InferenceGeo: "us"}, ""},
		{Chat, `"n":2,"max_tokens":5`, `{` + twoChoices + usage + `}`, &genai.Call{Tokens: tokens}, ""},
		{Chat, `"n":2,"max_tokens":8`, `{` + twoChoices + usage + `}`, nil, problemOneChoice},
		{Chat, `"n":2`, `{` + twoChoices + usage + `,"timings":{"predicted_n":8}}`, nil, problemOneChoice},
		{Chat, `"max_tokens":8`, `{"choices":[{"finish_reason":"length"}],` + usage + `,"timings":{"predicted_n":8}}`, &genai.Call{Tokens: tokens}, ""},
		{Responses, "", `{"status":"queued","usage":{"input_tokens":9,"output_tokens":0}}`, nil, problemMissing},
		{Chat, "", `{"usage":null}`, nil, problemMissing},
		{Chat, "", `{"error":{"message":"secret"}}`, nil, problemFailed},
		{Chat, "", `{` + usage, nil, problemMalformed},
		{Chat, "", `{` + usage + `,` + usage + `}`, nil, problemMalformed},
		{Chat, "", `<html>`, nil, problemMalformed},
	} {
		out, res := mustParse(t, c.api, with(c.api, c.fields)).ReadResponse(Source{}, []byte(c.body), ada)
		if !cmp.Equal(res.Call, c.want) || res.Problem != c.problem || res.Complete != (c.problem != problemMalformed) || string(out) != c.body {
			t.Errorf("%s: got %+v with call %+v, want call %+v and problem %q", c.body, res, res.Call, c.want, c.problem)
		}
	}
}

func FuzzResponse(f *testing.F) {
	for api, stream := range streams {
		f.Add(uint8(api), stream)
		f.Add(uint8(api), strings.ReplaceAll(stream, "\n", "\r\n"))
	}
	f.Add(uint8(Responses), `{"id":"r","output":[{"id":"i","type":"web_search_call"}],"usage":`+responsesUsage+`}`)
	f.Add(uint8(Chat), usageChunk)
	f.Fuzz(func(t *testing.T, n uint8, text string) {
		r := plain(t, API(int(n)%int(CountTokens)))
		out, whole := r.ReadResponse(Source{}, []byte(text), ada)
		if wellFormed(value(text)) && !wellFormed(out) {
			t.Errorf("got malformed %q", out)
		}
		_, streamed := relay(t, r, text)
		for _, res := range []Result{whole, streamed} {
			if (res.Call == nil) == (res.Problem == "") || res.Call != nil && !res.Complete {
				t.Errorf("got %+v", res)
			}
		}
	})
}

func BenchmarkStreamOf100Events(b *testing.B) {
	for api, delta := range map[API]string{
		Chat: textChunk, Messages: textDelta,
		Responses: `{"type":"response.output_text.delta","sequence_number":7,"item_id":"msg_1","output_index":0,"delta":"a"}`,
	} {
		r, stream := plain(b, api), strings.Repeat(events(delta), 100)+streams[api]
		b.Run(fmt.Sprint(api), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if res, err := r.RelayStream(Source{}, io.Discard, func() {}, strings.NewReader(stream), ada); res.Call == nil {
					b.Fatal(res, err)
				}
			}
		})
	}
}
