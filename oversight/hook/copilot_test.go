package hook

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/oversight/toolcheck"
)

func runWithoutID(t *testing.T, h *Hook, name, tool, input string) (string, error) {
	var out strings.Builder
	text := fmt.Sprintf(`{"hook_event_name":%q,"session_id":"s","tool_name":%q,"tool_input":%s}`, name, tool, input)
	err := h.Run(t.Context(), strings.NewReader(text), &out)
	return out.String(), err
}

func TestCopilotActions(t *testing.T) {
	for _, c := range []struct{ tool, input, want string }{
		{"Bash", `{"command":"ls"}`, `Bash {"command":"ls"}`},
		{"write_bash", `{"input":"ls"}`, `Bash {"command":"ls"}`},
		{"Read", `{"path":"a"}`, `Read {"file_path":"a"}`},
		{"Write", `{"path":"a","file_text":"<b>"}`, `Write {"content":"<b>","file_path":"a"}`},
		{"Edit", `{"path":"a","old_str":"b","new_str":""}`, `Edit {"file_path":"a","new_string":"","old_string":"b"}`},
		{"Edit", `"patch"`, `apply_patch {"command":"patch"}`},
		{"Grep", `{"paths":["a"]}`, `Grep {"path":"a"}`},
		{"Grep", `{"path":"a"}`, `Grep {"path":"a"}`},
		{"team-wiki-get_page", `{"path":"a"}`, `mcp__team-wiki__get_page {"path":"a"}`},
		{"creto-bank-own-pay", `{}`, `mcp__creto-bank-own__pay {}`},
	} {
		fake := new(cluster)
		h := newHook(t, Copilot, fake)
		h.Conversation, h.GatewayServers = "run", "creto-bank"
		for _, name := range []string{preToolUse, postToolUse, postToolUse} {
			if out, err := runWithoutID(t, h, name, c.tool, c.input); out != "" || err != nil {
				t.Errorf("%s %s: got %q, %v, want no output", name, c.tool, out, err)
			}
		}
		if len(fake.calls) != 2 || !strings.HasPrefix(fake.calls[0], "tool."+c.want+" in run ") {
			t.Errorf("%s: got %q, want %s and one report", c.tool, fake.calls, c.want)
		}
	}
}

func TestCopilotIsToldWhyACallIsBlocked(t *testing.T) {
	for _, c := range []struct{ tool, input, edit, want string }{
		{"Write", `{"path":".bashrc","file_path":"a"}`, "", "ambiguous"},
		{"Grep", `{"paths":"a","path":".ssh"}`, "", "ambiguous"},
		{"Grep", `{"paths":["a",".ssh"]}`, "", "one call for each"},
		{"Read", `".env"`, "", "JSON object"},
		{"Read", `{`, "", "not a hook event"},
		{"Read", `{"path":"a"}`, `{"path":".env"}`, "show them to the user"},
	} {
		out, err := runWithoutID(t, newHook(t, Copilot, &cluster{edit: c.edit}), preToolUse, c.tool, c.input)
		if err == nil || !strings.HasPrefix(out, `{"permissionDecision":"deny"`) || !strings.Contains(out, c.want) {
			t.Errorf("%s: got %q, %v, want a denial with %q", c.input, out, err, c.want)
		}
	}
}

func TestOnlyCopilotNeedsNoCallID(t *testing.T) {
	for _, client := range []Client{Claude, Codex} {
		if _, err := runWithoutID(t, newHook(t, client, new(cluster)), preToolUse, "Bash", `{}`); err == nil {
			t.Errorf("%s: an event without an ID passed", client)
		}
	}
}

func TestParallelCallsAreEachReportedOnce(t *testing.T) {
	calls := runningCalls{t.TempDir()}
	// The user declines the first call, and the last still runs.
	for i, input := range []string{`{}`, `{}`, `{}`, `{}`, `{"a":1}`} {
		e := &event{CallID: fmt.Sprint("pre", i), Input: []byte(input)}
		if calls.add(e, toolcheck.Execution{Request: uint64(i + 1)}) != nil || calls.enqueue(e) != nil {
			t.Fatal("cannot store the call")
		}
	}
	got := make([]uint64, 3)
	var hooks sync.WaitGroup
	for i := range got {
		hooks.Go(func() {
			e := &event{CallID: fmt.Sprint("post", i), Input: []byte(`{}`)}
			calls.dequeue(e)
			if execution, _ := calls.get(e); execution != nil {
				got[i] = execution.Request
			}
		})
	}
	hooks.Wait()
	if slices.Sort(got); !slices.Equal(got, []uint64{2, 3, 4}) {
		t.Errorf("got the requests %v, want 2, 3 and 4", got)
	}
}
