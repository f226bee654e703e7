package launch

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/hook"
	creto "github.com/creto-systems/creto/sdk/go"
)

var testGuest = Guest{Home: "/home", Dir: "/work", InferenceHost: "gateway.test"}

func TestSandboxedClaudeSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	const own = `{"env":{"KEY":"private","ANTHROPIC_BASE_URL":"elsewhere"},"permissions":{"deny":["Edit(/src)"]}}`
	if err := os.WriteFile("own.json", []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ args, want, without string }{
		{"-p hi", "bypassPermissions", `"command"`},
		{"-p fetch", `"skipWebFetchPreflight":true`, "api.anthropic.com"},
		{"--permission-mode=plan", "http://gateway.test", "bypassPermissions"},
		{"--allowedTools Read", "http://gateway.test", "bypassPermissions"},
		{`--settings {"permissions":{"defaultMode":"plan"}}`, `"plan"`, "bypassPermissions"},
		{"--settings own.json", "Edit(//work/src)", "elsewhere"},
	} {
		command := creto.Command{Args: strings.Fields("claude " + c.args)}
		p, err := PrepareSandboxed(testGuest, "", &command)
		if err != nil {
			t.Fatal(err)
		}
		text := p.files[guestSettings]
		if !strings.Contains(text, c.want) || strings.Contains(text, c.without) {
			t.Errorf("%s: got %s, want %s and no %s", c.args, text, c.want, c.without)
		}
		if args := strings.Join(command.Args, " "); p.HookClient != "claude" || strings.Contains(args, "private") {
			t.Errorf("got client %q and %s, want claude and no settings in the arguments", p.HookClient, args)
		}
		settings, err := parseClaudeSettings("", []byte(text))
		for _, event := range hook.Claude.Events() {
			if err != nil || !settings.runsForAllTools(event, func(url string) bool { return url == "http://hook.creto.internal/claude" }) {
				t.Errorf("%s: got %s, %v, want a hook for %s", c.args, text, err, event)
			}
		}
	}
}

func TestSandboxedCodexModeIsOnlyADefault(t *testing.T) {
	c := creto.Command{Args: []string{"codex", "exec", "hi"}}
	p, err := PrepareSandboxed(testGuest, "", &c)
	if err != nil {
		t.Fatal(err)
	}
	config, args := p.files["/.codex/config.toml"], strings.Join(c.Args, " ")
	if !strings.Contains(config, `sandbox_mode = "danger-full-access"`) || strings.Contains(args, "danger") || !strings.Contains(args, "gateway.test") {
		t.Errorf("got %q and %s, want the mode in the file and the gateway in the arguments", config, args)
	}
}

func TestSandboxedClaudeNeedsHooks(t *testing.T) {
	for _, c := range []creto.Command{
		{Args: []string{"claude", "--bare"}},
		{Args: []string{"claude", "--settings", `{"disableAllHooks":true}`}},
		{Args: []string{"claude"}, Env: map[string]string{"CLAUDE_CODE_SIMPLE": "1"}},
	} {
		if _, err := PrepareSandboxed(testGuest, "", &c); err == nil || !strings.Contains(err.Error(), turnsHooksOff) {
			t.Errorf("%v: got %v, want a refusal", c.Args, err)
		}
	}
}
