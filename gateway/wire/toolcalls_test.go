package wire

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
)

func describeCalls(calls []ToolCall) (text string) {
	for _, c := range calls {
		arguments, ok := c.Arguments()
		text += fmt.Sprintf("%s %s %t;", c.Name, arguments, ok)
	}
	return text
}

func TestCloudCallsHaveTheirArguments(t *testing.T) {
	const (
		arguments = `{"command":"git push -f"}`
		want      = "bash " + arguments + " true;"
		toolUse   = `{"toolUse":{"toolUseId":"t1","name":"bash","input":` + arguments + `}}`
		function  = `{"functionCall":{"name":"bash","args":` + arguments + `}}`
	)
	converse := parseConverse(t, `{"messages":[{"role":"assistant","content":[`+toolUse+`]},
		{"role":"user","content":[{"toolResult":{"toolUseId":"t1","content":[{"text":"Done."}]}}]}]}`)
	gemini := parseGemini(t, GenerateContent, `{"contents":[{"role":"model","parts":[`+function+`]},
		{"role":"user","parts":[{"functionResponse":{"name":"bash","id":"the client's","response":{"output":"Done."}}}]}]}`)
	converse.KeepToolCalls, gemini.KeepToolCalls = true, true
	whole := func(r *Request, response string) []ToolCall {
		_, result := r.ReadResponse(Source{}, []byte(response), ada)
		return result.Calls
	}
	candidate := func(part string) []ToolCall {
		return whole(gemini, `{"candidates":[{"content":{"parts":[`+part+`]},"finishReason":"STOP"}]}`)
	}
	withResult := func(r *Request) (calls []ToolCall) {
		for _, result := range r.ToolResults() {
			calls = append(calls, ToolCall{ID: result.CallID, Name: result.Name})
		}
		r.CompleteToolCalls(calls)
		return calls
	}
	streamed, _ := converse.RelayStream(Source{}, io.Discard, func() {}, bytes.NewReader(converseFrames(
		`contentBlockStart {"start":{"toolUse":{"toolUseId":"t1","name":"bash"}}}`,
		`contentBlockDelta {"delta":{"toolUse":{"input":"{\"command\":\"git "}}}`,
		`contentBlockDelta {"delta":{"toolUse":{"input":"push -f\"}"}}}`,
		`contentBlockStop {}`,
	)), ada)
	for name, calls := range map[string][]ToolCall{
		"Converse":              whole(converse, `{"output":{"message":{"content":[`+toolUse+`]}},"stopReason":"tool_use"}`),
		"a Converse stream":     streamed.Calls,
		"a result for Converse": withResult(converse),
		"Gemini":                candidate(function),
		"a result for Gemini":   withResult(gemini),
	} {
		if got := describeCalls(calls); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if got := describeCalls(candidate(`{"functionCall":{"name":"bash","willContinue":true}}`)); !strings.HasSuffix(got, "false;") {
		t.Errorf("got %q for partial arguments, want unreadable ones", got)
	}
}
