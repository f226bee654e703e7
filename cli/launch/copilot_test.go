//go:build unix

package launch

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/hook"
)

func TestCopilotProvider(t *testing.T) {
	const id = "0cb916db-26aa-40f2-86b5-1ba81b225fd2"
	g := Gateway{URL: "https://g.test/v1", Token: "token", Repository: "git.test/a"}
	for line, want := range map[string]string{
		"copilot --model claude-opus-5-5":      "COPILOT_PROVIDER_BASE_URL=https://g.test\n",
		"copilot --model=gpt-5.4":              "COPILOT_PROVIDER_WIRE_API=responses\n",
		"copilot --model m --session-id=" + id: "Creto-Session: " + id + "\nCreto-Repository: git.test/a\nX-Team: a\n",
		"copilot svc deploy":                   "OPENAI_API_KEY=token\n",
	} {
		c, err := Prepare(g, "", strings.Fields(line), []string{
			"COPILOT_PROVIDER_API_KEY_COMMAND=secret", `COPILOT_PROVIDER_HEADERS=X-Team: a\nAuthorization: secret`,
		})
		if err != nil {
			t.Fatal(err)
		}
		if env := strings.Join(c.environ(), "\n"); !strings.Contains(env, want) || strings.Contains(env, "secret") || strings.Join(c.Args, " ") != line {
			t.Errorf("%s: got %q with\n%s\nwant %q", line, c.Args, env, want)
		}
	}
	if _, err := Prepare(g, "", []string{"copilot"}, nil); !errors.Is(err, ErrNoModel) {
		t.Errorf("got %v without a model", err)
	}
	if TakesMCP("", []string{"copilot", "svc", "deploy"}) {
		t.Error("AWS Copilot would get a flag")
	}
}

func TestCopilotHook(t *testing.T) {
	h := Hook{Program: "creto"}.handler(hook.Copilot)
	policy := h.copilotFile()
	const off, plugin, skipped = `{"disableAllHooks": true}`, "copilot --plugin-dir=", "may be skipped"
	managed := skipped
	if os.Geteuid() == 0 {
		managed = "copilot -s"
	}
	for _, c := range []struct{ flag, file, text, want string }{
		{"-s", "home/settings.json", "// " + off, plugin},
		{"-s", ".github/hooks/a.json", off, plugin},
		{"--cloud", "a", "", "another process"},
		{"-s", "home/settings.json", off, "turns hooks off"},
		{"-s", ".claude/settings.json", off, "turns hooks off"},
		{"-Csub", "sub/.github/copilot/settings.local.json", off, "turns hooks off"},
		{"-s", "etc/managed-settings.json", `{"allowManagedHooksOnly":true}`, "administrator"},
		{"-s", "home/hooks/a.json", policy, "checked twice"},
		{"-s", "etc/policy.d/a.json", policy, managed},
		{"-s", "etc/policy.d/a.json", `{"other": 1,` + policy[1:], skipped},
		{"-s", "etc/policy.d/a.json", strings.ReplaceAll(policy, "240", "30"), skipped},
	} {
		t.Chdir(t.TempDir())
		if err := errors.Join(os.MkdirAll(filepath.Dir(c.file), 0o700), os.WriteFile(c.file, []byte(c.text), 0o600)); err != nil {
			t.Fatal(err)
		}
		command := &Command{Args: []string{"copilot", c.flag}, Env: map[string]string{"COPILOT_HOME": "home"}}
		err := command.installCopilotHook(t.Context(), h, "etc")
		command.removeTempFile()
		got := strings.Join(command.Args, " ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: got %q, want %q", c.flag, c.file, got, c.want)
		}
	}
}
