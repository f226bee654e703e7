package hook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// cluster allows every action. If edit is set, an approver first replaces its arguments.
type cluster struct {
	grpc.ClientConnInterface
	edit  string
	calls []string
}

func (c *cluster) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	switch r := request.(type) {
	case *cretov1.RequestApprovalRequest:
		c.calls = append(c.calls, fmt.Sprintf("%s %s in %s as %s", r.GetAction().GetOperation(), r.GetAction().GetParameters(), r.GetConversation(), r.GetCallId()))
		resp := reply.(*cretov1.RequestApprovalResponse)
		resp.Detail = &cretov1.ApprovalDetail{Approval: &cretov1.Approval{RequestId: 7}, Action: r.GetAction()}
		if c.edit != "" && r.GetSupersedes() == 0 {
			resp.Detail.Outcome, resp.Detail.SuggestedParameters = "edited", c.edit
		} else {
			resp.Allowed, resp.Claim = true, &cretov1.ClaimApprovalResponse{FencingToken: "fence"}
		}
	case *cretov1.ReportApprovalRequest:
		c.calls = append(c.calls, fmt.Sprintf("report %d %s %s", r.GetRequestId(), r.GetFencingToken(), r.GetResult()))
	}
	return nil
}

func newHook(t *testing.T, client Client, c *cluster) *Hook {
	dir := t.TempDir()
	return &Hook{Client: client, StateDir: dir, Connect: func(context.Context) (*toolcheck.Checker, error) {
		return &toolcheck.Checker{Cluster: c, StateDir: dir, Timeout: time.Minute}, nil
	}}
}

func eventText(name, input string) string {
	return fmt.Sprintf(`{"hook_event_name":%q,"session_id":"s","agent_id":"sub","tool_use_id":"c1","tool_name":"Bash","tool_input":%s}`, name, input)
}

func run(t *testing.T, h *Hook, name, input string) (string, error) {
	var out strings.Builder
	err := h.Run(t.Context(), strings.NewReader(eventText(name, input)), &out)
	return out.String(), err
}

func TestAllowedCallIsReportedOnce(t *testing.T) {
	for _, c := range []struct {
		client            Client
		input, end        string
		requested, result string
	}{
		{Claude, `{"command":"ls"}`, postToolUse, `{"command":"ls"} in s`, "executed"},
		{Claude, `{}`, postToolUseFailure, `{} in s`, "failed"},
		{Claude, `{}`, permissionDenied, `{} in s`, "failed"},
		{Codex, `"text"`, postToolUse, `{"input":"text"} in sub`, "executed"},
	} {
		fake := new(cluster)
		h := newHook(t, c.client, fake)
		for _, name := range []string{preToolUse, c.end, c.end} {
			// Any output could override the client's own permission settings.
			if out, err := run(t, h, name, c.input); out != "" || err != nil {
				t.Errorf("%s %s: got %q, %v, want no output", c.client, name, out, err)
			}
		}
		if diff := cmp.Diff([]string{"tool.Bash " + c.requested + " as c1", "report 7 fence " + c.result}, fake.calls); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", c.client, c.end, diff)
		}
	}
}

func TestEditNeedsTheUsersConsent(t *testing.T) {
	const edit = `{"command":"ls secret"}`
	h := newHook(t, Claude, &cluster{edit: edit})
	out, err := run(t, h, preToolUse, `{"command":"rm"}`)
	var got struct {
		HookSpecificOutput struct {
			PermissionDecision, PermissionDecisionReason, AdditionalContext string
			UpdatedInput                                                    json.RawMessage
		}
	}
	if err := errors.Join(err, json.Unmarshal([]byte(out), &got)); err != nil {
		t.Fatal(err)
	}
	o := got.HookSpecificOutput
	if o.PermissionDecision != "ask" || !strings.Contains(o.PermissionDecisionReason, "An approver wrote") {
		t.Errorf("got %s, want a prompt that says who wrote the call", out)
	}
	if string(o.UpdatedInput) != edit || !strings.Contains(o.AdditionalContext, edit) {
		t.Errorf("got %s, want the new arguments", out)
	}
	files, _ := filepath.Glob(filepath.Join(h.StateDir, "running", "*"))
	if len(files) != 1 {
		t.Fatalf("got the files %q, want one", files)
	}
	if data, err := os.ReadFile(files[0]); err != nil || bytes.Contains(data, []byte("secret")) {
		t.Errorf("got the state %s, %v, want no arguments", data, err)
	}
}

func TestEditIsBlockedWithoutAPrompt(t *testing.T) {
	for _, client := range []Client{Claude, Codex} {
		fake := &cluster{edit: `{"command":"ls"}`}
		h := newHook(t, client, fake)
		h.Attended = "0"
		out, err := run(t, h, preToolUse, `{"command":"rm"}`)
		if out != "" || err == nil || !strings.Contains(err.Error(), fake.edit) || len(fake.calls) != 1 {
			t.Errorf("%s: got %q, %v and the calls %q, want the suggestion shown, and not requested", client, out, err, fake.calls)
		}
	}
}

func TestUnusableEditBlocks(t *testing.T) {
	fake := &cluster{edit: `{"cmd":"ls"}`}
	out, err := run(t, newHook(t, Claude, fake), preToolUse, `{"command":"rm"}`)
	if out != "" || err == nil || !strings.Contains(err.Error(), fake.edit) || fake.calls[len(fake.calls)-1] != "report 7 fence failed" {
		t.Errorf("got %q, %v and the calls %q, want a blocked call that is reported as failed", out, err, fake.calls)
	}
}

func TestOwnFailuresBlock(t *testing.T) {
	fake := new(cluster)
	for want, change := range map[string]func(*Hook){
		"internal error: bug": func(h *Hook) { h.Connect = func(context.Context) (*toolcheck.Checker, error) { panic("bug") } },
		"no token": func(h *Hook) {
			h.Connect = func(context.Context) (*toolcheck.Checker, error) { return nil, errors.New("no token") }
		},
		"create the state directory": func(h *Hook) { h.StateDir = os.DevNull },
	} {
		h := newHook(t, Claude, fake)
		change(h)
		if _, err := run(t, h, preToolUse, `{}`); err == nil || !strings.HasPrefix(err.Error(), "Creto did not run this call: its hook failed: "+want) {
			t.Errorf("got %v, want the failure %q", err, want)
		}
	}
	for _, text := range []string{"", "null", "[]", `{"hook_event_name":"PreToolUse"}`, eventText("Stop", "{}"), eventText(preToolUse, `{"a":1,"a":2}`)} {
		if newHook(t, Claude, fake).Run(t.Context(), strings.NewReader(text), new(bytes.Buffer)) == nil {
			t.Errorf("%q: got no error", text)
		}
	}
	if len(fake.calls) > 0 {
		t.Errorf("got the calls %q, want none", fake.calls)
	}
}

func TestPrune(t *testing.T) {
	calls, e := runningCalls{t.TempDir()}, &event{Session: "s", CallID: "c"}
	if err := calls.add(e, toolcheck.Execution{Request: 1}); err != nil {
		t.Fatal(err)
	}
	for _, age := range []time.Duration{time.Hour, runningRetention + time.Hour} {
		calls.prune(time.Now().Add(age))
		if got, err := calls.get(e); err != nil || (got != nil) != (age < runningRetention) {
			t.Errorf("after %v: got %v, %v", age, got, err)
		}
	}
}

func FuzzReadEvent(f *testing.F) {
	for _, input := range []string{`{"command":"ls"}`, ` "text"`, `null`, "\n{}"} {
		f.Add(eventText(preToolUse, input))
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, err := readEvent(strings.NewReader(text), maxEvent, Claude)
		if err != nil {
			return
		}
		var arguments map[string]json.RawMessage
		if err := json.Unmarshal(e.arguments(), &arguments); err != nil || arguments == nil {
			t.Errorf("got the arguments %s, want an object: %v", e.arguments(), err)
		}
	})
}
