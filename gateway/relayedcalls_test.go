package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
)

func sse(events ...string) string { return "data: " + strings.Join(events, "\n\ndata: ") + "\n\n" }

// messagesCall is a stream with one tool call, whose input comes in parts.
func messagesCall(name string, parts ...string) string {
	events := []string{
		`{"type":"message_start","message":{"id":"m","usage":{"input_tokens":5,"output_tokens":1}}}`,
		`{"type":"content_block_start","index":0,"content_block":{"type":"tool_use","id":"call","name":"` + name + `","input":{}}}`,
	}
	for _, part := range parts {
		events = append(events, `{"type":"content_block_delta","index":0,"delta":{"type":"input_json_delta","partial_json":`+strconv.Quote(part)+`}}`)
	}
	return sse(append(events, `{"type":"content_block_stop","index":0}`,
		`{"type":"message_delta","delta":{"stop_reason":"tool_use"},"usage":{"output_tokens":9}}`, `{"type":"message_stop"}`)...)
}

func responsesCall(members string) string {
	item := `{"call_id":"call",` + members + `}`
	return sse(`{"type":"response.output_item.done","item":`+item+`}`,
		`{"type":"response.completed","response":{"id":"r","status":"completed","output":[`+item+`],"usage":{"input_tokens":5,"output_tokens":9}}}`)
}

func TestRelayedCallsWaitForTheirResults(t *testing.T) {
	const (
		messages  = `{"model":"m","stream":true,"max_tokens":100,"messages":[{"role":"user","content":"Go."}]}`
		responses = `{"model":"m","stream":true,"max_output_tokens":100,"input":"Go."}`
	)
	var stream string
	h := newHarness(t, "deployments:\n  - {name: m, ENDPOINT, model: small, fit_output: false}\n", []string{"small"}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, stream)
	})
	kept := func() (text string) {
		for _, r := range h.relayed.take(func(*relayedResponse) bool { return true }) {
			for _, call := range r.calls {
				tool, arguments := asHookReports(call, r.client)
				text += fmt.Sprintf("%s %s", tool, arguments)
			}
		}
		return text
	}
	stream = messagesCall("Bash", `{"command":"ls"}`)
	if h.call("/v1/messages", messages); kept() != "" {
		t.Error("the gateway keeps the calls of an agent without supervision")
	}

	h.supervise("call")
	for _, c := range []struct{ name, path, request, stream, want string }{
		{"Claude Code", "/v1/messages", messages, messagesCall("Bash", "", `{"command":"git pu`, `sh -f \"a\""}`), `Bash {"command":"git push -f \"a\""}`},
		{"structured output", "/v1/messages", messages, messagesCall("explain_command", `{"command":"rm -rf /"}`), ""},
		{"the MCP gateway", "/v1/messages", messages, messagesCall("mcp__creto-wiki__read", `{}`), ""},
		{"another MCP server", "/v1/messages", messages, messagesCall("mcp__git__push", `{"force":true}`), `mcp__git__push {"force":true}`},
		{
			"Codex", "/v1/responses", responses, responsesCall(`"type":"function_call","name":"exec_command","arguments":"{\"cmd\":\"git push -f\"}"`),
			`Bash {"cmd":"git push -f","command":"git push -f"}`,
		},
		{
			"a built-in shell", "/v1/responses", responses, responsesCall(`"type":"local_shell_call","action":{"command":["sh","-c","git push -f"]}`),
			`Bash {"command":"'sh' '-c' 'git push -f'"}`,
		},
		{
			"a Codex script", "/v1/responses", responses, responsesCall(`"type":"custom_tool_call","name":"exec","input":"await tools.exec_command({cmd: 'git push -f'})"`),
			`Bash {"command":"git push -f","input":"await tools.exec_command({cmd: 'git push -f'})"}`,
		},
		{"a script without tools", "/v1/responses", responses, responsesCall(`"type":"custom_tool_call","name":"exec","input":"text(1+1)"`), ""},
		{
			"Chat", "/v1/chat/completions", messages, sse(
				`{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"a","function":{"name":"bash","arguments":""}},{"index":1,"id":"b","function":{"name":"view","arguments":"{\"path\":"}}]}}]}`,
				`{"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"{\"command\":\"ls\"}"}},{"index":1,"function":{"arguments":"\"x\"}"}}]},"finish_reason":"tool_calls"}]}`,
				`{"choices":[],"usage":{"prompt_tokens":5,"completion_tokens":9}}`, "[DONE]"),
			`Bash {"command":"ls"}Read {"file_path":"x","path":"x"}`,
		},
	} {
		stream = c.stream
		w := h.call(c.path, c.request, "Thread-Id", "thread", "Creto-Gateway-Tools", "mcp__creto-wiki__")
		if got := kept(); got != c.want || w.Code != http.StatusOK {
			t.Errorf("%s: got %q after %d %s, want %q", c.name, got, w.Code, w.Body, c.want)
		}
	}

	for _, result := range []string{`"content":"Done."`, `"is_error":true,"content":"The user declined."`} {
		stream = messagesCall("Bash", `{"command":"ls"}`)
		h.call("/v1/messages", messages)
		stream = messagesCall("done")
		h.call("/v1/messages", `{"model":"m","stream":true,"max_tokens":100,"messages":[{"role":"user","content":[{"type":"tool_result","tool_use_id":"call",`+result+`}]}]}`)
		if got := kept(); got != "" || h.relayed.size != 0 || len(h.relayed.byCall) != 0 {
			t.Errorf("after the result %s: the gateway keeps %q in %d bytes", result, got, h.relayed.size)
		}
	}
}

// BenchmarkToolTurn relays a tool call in 40 parts, with and without keeping it until its result.
func BenchmarkToolTurn(b *testing.B) {
	stream := messagesCall("Bash", strings.SplitAfter(`{"command":"`+strings.Repeat("go test ./... ", 13)+`"}`, " ")...)
	for _, keep := range []bool{false, true} {
		b.Run(fmt.Sprint("keep=", keep), func(b *testing.B) {
			var relayed relayedCalls
			for b.Loop() {
				request, e := wire.Parse(wire.Messages, []byte(`{"model":"m","stream":true,"max_tokens":100,"messages":[{"role":"user","content":"Go."}]}`))
				if e != nil {
					b.Fatal(e)
				}
				request.KeepToolCalls = keep
				result, _ := request.RelayStream(wire.Source{}, io.Discard, func() {}, strings.NewReader(stream), sealedIDs{})
				if keep && actsOnMachine(result.Calls[0], claudeCodeClient, nil) {
					r := &relayedResponse{calls: result.Calls}
					relayed.add(r)
					relayed.forget(r.agent, "call")
				}
			}
		})
	}
}
