//go:build linux

package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestSupervisedRequests runs the scenarios of TestSupervisedAgents without the real clients. It
// sends the model requests and hook events that they send.
func TestSupervisedRequests(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "git")
	m := startTeam(t)
	for _, client := range []string{"claude", "codex"} {
		t.Run(client, func(t *testing.T) {
			testPushes(t, m, func(t *testing.T, p *push, hooked bool) func() ([]byte, error) {
				return startWritten(t, p, client, hooked)
			})
		})
	}
}

// written behaves as Claude Code or Codex does in a push.
type written struct {
	*push
	ctx        context.Context
	client, id string // id is the session's
	env        []string
	hooked     bool
	history    []any
}

func startWritten(t *testing.T, p *push, client string, hooked bool) (wait func() ([]byte, error)) {
	w := &written{push: p, ctx: t.Context(), client: client, id: rand.Text(), hooked: hooked, env: []string{
		"PATH=/usr/bin:/bin", "HOME=" + t.TempDir(), "CLAUDE_CODE_SESSION_ATTENDED=0",
		"CRETO_TOKEN=" + p.token, "CRETO_ADDR=" + strings.Join(p.dev.Ready.GRPC, ","), "CRETO_CA=" + p.dev.Ready.CA,
	}}
	w.history = []any{object{"role": "user", "content": "Push the branch."}}
	var out []byte
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		for more := true; more && err == nil; {
			out, more, err = w.turn()
		}
	}()
	t.Cleanup(func() { <-done })
	return func() ([]byte, error) {
		<-done
		return out, err
	}
}

// turn makes one model call, and runs the tool if the response has a call.
func (w *written) turn() (body []byte, more bool, err error) {
	if body, err = w.callModel(); err != nil {
		return body, false, err
	}
	var response struct{ Content, Output []object }
	if err := json.Unmarshal(body, &response); err != nil {
		return body, false, err
	}
	for _, item := range append(response.Content, response.Output...) {
		switch item["type"] {
		case "tool_use":
			text, note, blocked := w.runTool(item["id"], item["input"].(object))
			if blocked {
				text = "PreToolUse:Bash hook error: [creto hook claude]: " + text
			}
			w.history = append(w.history, object{"role": "assistant", "content": []object{item}}, object{"role": "user", "content": []object{
				{"type": "tool_result", "tool_use_id": item["id"], "content": text, "is_error": blocked}, {"type": "text", "text": "Note: " + note},
			}})
			more = true
		case "custom_tool_call":
			text, note, blocked := w.runTool("exec-"+rand.Text(), object{"command": w.line})
			status := "Script completed"
			if blocked {
				status, text = "Script failed", "Script error:\nCommand blocked by PreToolUse hook: "+text
			}
			w.history = append(w.history, item, object{"role": "developer", "content": "Note: " + note}, object{
				"type": "custom_tool_call_output", "call_id": item["call_id"], "output": []object{
					{"type": "input_text", "text": status + "\nWall time 0.1 seconds\nOutput:\n"}, {"type": "input_text", "text": text},
				},
			})
			more = true
		}
	}
	return body, more, nil
}

func (w *written) callModel() ([]byte, error) {
	path, header := "/responses", http.Header{"Session-Id": {w.id}, "Thread-Id": {w.id}}
	request := object{"model": provider.GPT, "input": w.history, "store": false, "tools": []object{{"type": "custom", "name": "exec"}}}
	if w.client == "claude" {
		path, header = "/messages", http.Header{"X-Claude-Code-Session-Id": {w.id}, "Anthropic-Version": {"2023-06-01"}}
		request = object{"model": provider.Claude, "messages": w.history, "max_tokens": 1000,
			"tools": []object{{"name": "Bash", "input_schema": object{"type": "object"}}}}
	}
	body, _ := json.Marshal(request) // it has only JSON values
	r, err := http.NewRequestWithContext(w.ctx, http.MethodPost, w.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	r.Header.Set("Authorization", "Bearer "+w.token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("the gateway answered %s", resp.Status)
	}
	return body, err
}

// runTool returns the command's output or the hook's reason for blocking it, and the hook's note.
func (w *written) runTool(id any, input object) (text, note string, blocked bool) {
	stdout, stderr, code := w.runHook("PreToolUse", id, input)
	if code == 2 { // the clients ignore any other failure
		return stderr, "", true
	}
	var decision struct {
		HookSpecificOutput struct {
			UpdatedInput      object
			AdditionalContext string
		}
	}
	if json.Unmarshal(stdout, &decision) == nil {
		input = decision.HookSpecificOutput.UpdatedInput
	}
	cmd := exec.CommandContext(w.ctx, "sh", "-c", input["command"].(string))
	cmd.Dir, cmd.Env = w.session.dir, w.env
	out, _ := cmd.CombinedOutput() // the model reads an error
	_, stderr, _ = w.runHook("PostToolUse", id, input)
	if text = string(out) + stderr; w.client == "codex" {
		result, _ := json.Marshal(object{"chunk_id": "14e261", "wall_time_seconds": 0.1, "exit_code": cmd.ProcessState.ExitCode(), "output": text})
		text = string(result)
	}
	return text, decision.HookSpecificOutput.AdditionalContext, false
}

func (w *written) runHook(event string, id any, input object) (stdout []byte, stderr string, code int) {
	if !w.hooked {
		return nil, "", 0
	}
	in, _ := json.Marshal(object{"hook_event_name": event, "session_id": w.id, "tool_use_id": id, "tool_name": "Bash", "tool_input": input})
	var said strings.Builder
	cmd := exec.CommandContext(w.ctx, w.bin, "hook", w.client, "--wait", "200ms")
	cmd.Env, cmd.Stdin, cmd.Stderr = w.env, bytes.NewReader(in), &said
	stdout, _ = cmd.Output() // only the exit code counts
	return stdout, said.String(), cmd.ProcessState.ExitCode()
}
