package wire

import "testing"

func TestOwnError(t *testing.T) {
	const own = `{"error":{"message":"Sorry.","type":"server_error"}}`
	for _, c := range []struct {
		status int
		body   string
		want   bool
	}{
		{500, own, true},
		{409, `{"type":"error","error":{"type":"api_error","message":"Sorry."}}`, true},
		{500, `[{"error":{"code":500,"message":"Sorry.","status":"INTERNAL"}}]`, true},
		{500, `{"object":"error","message":"Sorry.","code":500}`, true},
		{408, own, false},
		{502, own, false},
		{504, own, false},
		{524, own, false},
		{500, `<html>Sorry.</html>`, false},
		{500, `{"error":"Internal Server Error"}`, false},
		{500, own[:len(own)-1], false},
		{500, `{"error":{"message":"Sorry.","code":"504"}}`, false},
		{500, `{"error":{"message":"The upstream request timed out."}}`, false},
		{500, `{"error":{"message":"Sorry."},"usage":{"prompt_tokens":3}}`, false},
	} {
		if got := OwnError(c.status, []byte(c.body)); got != c.want {
			t.Errorf("%d %s: got %t", c.status, c.body, got)
		}
	}
}

func TestErrorWithSuccessfulStatus(t *testing.T) {
	const (
		overloaded = `{"type":"error","error":{"type":"overloaded_error","message":"Busy."}}`
		created    = `{"type":"response.created","response":{"status":"in_progress","output":[],"error":null}}`
		failed     = `{"type":"response.failed","response":{"status":"failed","error":{"code":"server_error","message":"Sorry."},"usage":null}}`
	)
	start := messageStart(`{"input_tokens":30,"cache_read_input_tokens":9,"output_tokens":1}`)
	for _, c := range []struct {
		api               API
		text              string
		stopped, rejected bool
		input             uint64
	}{
		{Messages, events(`{"type":"ping"}`, overloaded), true, true, 0},
		{Messages, overloaded, true, true, 0},
		{Messages, events(messageStart(`{"input_tokens":0,"output_tokens":0}`), overloaded), true, true, 0},
		{Messages, events(start, overloaded), true, false, 39},
		{Messages, events(start, textDelta, overloaded), false, false, 39},
		{Messages, events(start, textDelta), false, false, 39},
		{Messages, events(`{"type":"error","error":{"type":"timeout_error"}}`), false, false, 0},
		{Responses, events(created, failed), true, true, 0},
		{Responses, events(created, `{"type":"error","code":"server_error","message":"Sorry."}`), true, true, 0},
		{Responses, events(created, `{"type":"response.output_item.added","item":{"type":"reasoning"}}`, failed), false, false, 0},
		{Responses, events(created), false, false, 0},
		{Chat, events(`{"choices":[{"delta":{"role":"assistant","content":""}}]}`, overloaded), true, true, 0},
		{Chat, events(textChunk, overloaded), false, false, 0},
		{Chat, events(`{"error":{"code":502,"message":"Sorry."}}`), false, false, 0},
	} {
		res, input := read(t, c.api, c.text), uint64(0)
		if res.Partial != nil {
			input = res.Partial.Tokens.Prompt()
		}
		if res.Call != nil || res.Stopped != c.stopped || res.Rejected != c.rejected || input != c.input {
			t.Errorf("%q: got %+v with %d input tokens", c.text, res, input)
		}
	}
}
