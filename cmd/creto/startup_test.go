package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// TestHookStartUp limits the work that precedes every command, because the hook starts twice for each
// tool call.
func TestHookStartUp(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector changes allocations")
	}
	const maxBytes = 3 << 20
	cmd := exec.CommandContext(t.Context(), "creto", "hook", "claude") // see TestMain
	cmd.Env = []string{"GODEBUG=inittrace=1,gctrace=1", "GOGC=400", "HOME=" + t.TempDir(), "CRETO_DISCOVERY=off"}
	cmd.Stdin = strings.NewReader(`{"hook_event_name":"PostToolUse","session_id":"s","tool_use_id":"c","tool_name":"Bash","tool_input":{}}`)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	total := 0
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "gc ") {
			t.Errorf("the hook collected garbage: %s", line)
		}
		var name, start, clock string
		var size int
		_, err := fmt.Sscanf(line, "init github.com/creto-systems/creto/%s %s ms, %s ms clock, %d bytes", &name, &start, &clock, &size)
		if err != nil || strings.HasPrefix(name, "test/") {
			continue
		}
		if total += size; size > 50_000 {
			t.Logf("%s allocates %d bytes", name, size)
		}
	}
	if total == 0 || total > maxBytes {
		t.Errorf("Creto's initializers allocate %d bytes, want 1 to %d; use internal/lazy/regexp or sync.OnceValue", total, maxBytes)
	}
}
