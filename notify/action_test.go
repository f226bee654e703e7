package notify

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/sandbox/runspec"
)

func TestMailSaysWhatKindOfCall(t *testing.T) {
	push := func(ref, to string, discarded int) []string {
		update := runspec.Update{Ref: "refs/heads/" + ref, Old: strings.Repeat("a", 40), New: strings.Repeat(to, 40)}
		return origin.PushReferences([]origin.Update{{Update: update, Discarded: discarded}})
	}
	for _, c := range []struct {
		command string
		memory  []string
		want    string
	}{
		{"git push -f", push("main", "b", 2), "force-push to main"},
		{"git pf", push("main", "b", 2), "force-push to main"},
		{"git push origin :old", push("old", "0", 0), "delete old from a remote"},
		{"git push -f", push("ghp_x7Kq2mV9bT4nR8wL1cY6x7Kq2mV9bT4nR8wL", "b", 2), "force-push to a ref"},
		{"git push -f", nil, "force-push or change a repository's protection"},
		{"npm publish --otp hunter2", nil, "publish a package, image or release"},
		{"./deploy hunter2", nil, "run a shell command"},
	} {
		parameters, _ := json.Marshal(map[string]string{"command": c.command})
		if got := kindOfCall(display.Request{Operation: "tool.Bash", Parameters: parameters, Memory: c.memory}); got != c.want+" (tool.Bash)" {
			t.Errorf("%s: got %q, want %q", c.command, got, c.want)
		}
	}
	if got := kindOfCall(display.Request{Operation: "tool.Bash"}); got != "run a shell command (tool.Bash)" {
		t.Errorf("erased arguments: got %q", got)
	}
	if got := kindOfCall(display.Request{Operation: "pay", Parameters: []byte(`{"command":"git push -f"}`)}); got != "" {
		t.Errorf("another action: got %q, want nothing", got)
	}
}
