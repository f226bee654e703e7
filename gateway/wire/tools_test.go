package wire

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestToolResultsFollowTheLastReply(t *testing.T) {
	for _, c := range []struct {
		api  API
		body string
		want []ToolResult
	}{
		{Chat, `"messages":[{"role":"tool","tool_call_id":"old","content":"x"},{"role":"assistant","content":"x"},
			{"role":"tool","tool_call_id":"a","content":"1"},{"role":"tool","tool_call_id":"b","content":[{"type":"text","text":"2"}]},{"role":"user","content":"go on"}]`,
			[]ToolResult{{CallID: "a", Start: "1"}, {CallID: "b", Start: "2"}}},
		{Messages, `"max_tokens":9,"messages":[{"role":"user","content":[{"type":"tool_result","tool_use_id":"old"}]},{"role":"assistant","content":"x"},
			{"role":"user","content":[{"type":"tool_result","tool_use_id":"a","content":"1"},{"type":"tool_result","tool_use_id":"b","is_error":true,"content":"2"}]},
			{"role":"user","content":"go on"}]`,
			[]ToolResult{{CallID: "a", Start: "1"}, {CallID: "b", Start: "2", IsError: true}}},
		{Responses, `"input":[{"type":"function_call_output","call_id":"old","output":"x"},{"type":"reasoning","summary":[]},
			{"type":"custom_tool_call","call_id":"a","name":"exec","input":"f()"},{"type":"custom_tool_call_output","call_id":"a","output":[{"type":"input_text","text":"1"},{"type":"input_text","text":"2"}]},
			{"type":"function_call_output","call_id":"b","output":"3"}]`,
			[]ToolResult{{CallID: "a", Name: "exec", Input: "f()", Start: "12"}, {CallID: "b", Start: "3"}}},
		{Responses, `"input":"hello"`, nil},
	} {
		r, err := Parse(c.api, []byte(`{"model":"m",`+c.body+`}`))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, r.ToolResults()); diff != "" {
			t.Errorf("%s: %s", c.api, diff)
		}
	}
}
