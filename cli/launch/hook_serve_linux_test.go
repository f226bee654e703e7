package launch

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/hook"
)

func TestHookIsServedOnlyWhereItFailsClosed(t *testing.T) {
	for _, c := range []struct {
		program, version, settings, variable string
		served                               bool
	}{
		{served: true},
		{version: "2.10.0", settings: `{"sandbox": {"enabled": false}}`, served: true},
		{version: "2.1.99"},
		{version: "unknown"},
		{program: "wrapper"},
		{settings: `{"allowedHttpHookUrls": []}`},
		{settings: `{"httpHookAllowedEnvVars": []}`},
		{settings: `{"sandbox": {"enabled": true}}`},
		{settings: `{"env": {"NODE_EXTRA_CA_CERTS": "ca.pem"}}`},
		{variable: "NODE_TLS_REJECT_UNAUTHORIZED"},
		{variable: extraRoots}, // names a missing file
	} {
		dir := t.TempDir()
		t.Chdir(dir)
		program := filepath.Join(dir, cmp.Or(c.program, "claude"))
		script := "#!/bin/sh\necho '" + cmp.Or(c.version, "2.1.358") + " (Claude Code)'"
		if err := errors.Join(os.WriteFile(program, []byte(script), 0o700), os.WriteFile("settings.json", []byte(c.settings), 0o600)); err != nil {
			t.Fatal(err)
		}
		command := &Command{
			Args: []string{program}, Env: map[string]string{"CLAUDE_CONFIG_DIR": dir, cmp.Or(c.variable, "OTHER"): "0"},
			servedHook: &hook.Hook{StateDir: dir},
		}
		err := command.installClaudeHook(t.Context(), testHook.handler(hook.Claude), dir, dir)
		args := strings.Join(command.Args, " ")
		if err != nil || strings.Contains(args, "https://") != c.served || strings.Contains(args, "hook claude") == c.served {
			t.Errorf("%+v: got %s, %v", c, args, err)
		}
		if c.served && strings.Contains(args, command.Env["CRETO_HOOK_KEY"]) {
			t.Errorf("the arguments have the key: %s", args)
		}
		command.removeTempFile()
		if left := glob("run-*"); len(left) > 0 {
			t.Errorf("%+v: %q is left", c, left)
		}
	}
}
