package hook

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestOnlyTheGatewaysToolsSkipTheHook(t *testing.T) {
	for _, c := range []struct {
		client               Client
		tool, server, source string
		skipped              bool
	}{
		{Claude, "mcp__creto-my-bank__pay", "creto-my-bank", "dynamic", true},
		{Claude, "mcp__creto-my-bank__pay", "creto-my-bank", "project", false},
		{Claude, "mcp__creto-my-bank__x__pay", "creto-my-bank__x", "dynamic", false},
		{Claude, "mcp__creto-my-bank__pay", "", "", false},
		{Claude, "mcp__my-bank__pay", "my-bank", "dynamic", false},
		{Codex, "mcp__creto_my_bank__send_it", "", "", true},
		{Codex, "mcp__creto_my_bank__x__pay", "", "", false},
		{Codex, "mcp__creto_my_bank___pay", "", "", false},
		{Codex, "mcp__creto_my_bank_4988d16952d1__pay", "", "", false}, // two names collide
		{Codex, "mcp__own__pay", "", "", false},
		{Codex, "Bash", "", "", false},
	} {
		fake := new(cluster)
		h := newHook(t, c.client, fake)
		h.GatewayServers = "own,creto-my-bank,"
		for _, name := range []string{preToolUse, postToolUse} {
			text := fmt.Sprintf(`{"hook_event_name":%q,"session_id":"s","tool_use_id":"c","tool_input":{},"tool_name":%q,"mcp_server":{"name":%q,"source":%q}}`,
				name, c.tool, c.server, c.source)
			if err := h.Run(t.Context(), strings.NewReader(text), io.Discard); err != nil {
				t.Fatal(err)
			}
		}
		if want := map[bool]int{false: 2}[c.skipped]; len(fake.calls) != want {
			t.Errorf("%+v: got the RPCs %q, want %d", c, fake.calls, want)
		}
	}
}
