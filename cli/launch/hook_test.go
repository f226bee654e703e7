//go:build unix

package launch

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/oversight/hook"
)

var testHook = Hook{Program: "'/opt/my tools/creto'"}

func TestClaudeHook(t *testing.T) {
	const (
		hooks   = `"hooks": {"PreToolUse": [{"hooks": [{"type": "command", "command": "/usr/bin/creto hook claude"}]}]}`
		managed = "etc/managed-settings.json"
		user    = ".claude/settings.json"
		local   = "project/.claude/settings.local.json"
	)
	type files = map[string]string
	for _, c := range []struct {
		args, env string
		files     files
		want      string // the arguments, with S for the settings, or part of an error
	}{
		{args: "claude mcp list", want: "claude --settings S mcp list"},
		{args: "npx -- @anthropic-ai/claude-code -p -- --bare", want: "npx -- @anthropic-ai/claude-code -p --settings S -- --bare"},
		{args: "claude -p --safe-mode", want: "--safe-mode turns hooks off"},
		{args: "claude --settings=x.json", want: "read --settings"},
		{args: "claude --settings", want: "--settings needs a file"},
		{args: `claude --settings {"disableAllHooks":true}`, want: "disableAllHooks in --settings turns hooks off"},
		{args: `claude --settings {"env":{"CLAUDE_CODE_SIMPLE":"1"}}`, want: "CLAUDE_CODE_SIMPLE in --settings"},
		{args: `claude --settings {"hooks":[]}`, want: "hooks in --settings must be an object"},
		{args: `claude --settings {"hooks":{"PreToolUse":1}}`, want: "must be a list"},
		{args: `claude --settings {}x`, want: "--settings is not valid JSON"},
		{args: "claude --settings=x.json", files: files{managed: "{" + hooks + "}"}, want: "claude --settings=x.json"},
		{args: "claude --bg", want: "--bg runs the session in another process"},
		{env: "CLAUDE_CODE_SIMPLE=true", want: "CLAUDE_CODE_SIMPLE turns hooks off"},
		{env: "CLAUDE_CODE_SIMPLE=0", want: "claude --settings S"},
		{files: files{user: `{"disableAllHooks": true}`}, want: "settings.json turns hooks off"},
		{files: files{user: `{"disableAllHooks": true}`, local: `{"disableAllHooks": false}`}, want: "claude --settings S"},
		{files: files{user: `{"env": {"CLAUDE_CODE_SAFE_MODE": 1}}`}, want: "CLAUDE_CODE_SAFE_MODE in"},
		{files: files{user: `{"hooks": {"Stop": [{"hooks": [{"timeout": 1.5}]}]}}`, local: ""}, want: "claude --settings S"},
		{files: files{local: `{`}, want: "settings.local.json is not valid JSON"},
		{files: files{local: "{" + hooks + "}"}, want: "checked twice"},
		{files: files{"etc/managed-settings.d/a.json": `{"allowManagedHooksOnly": true}`}, want: "a.json allows only managed hooks"},
		{files: files{managed: `{"disableAllHooks": true, ` + hooks + "}"}, want: "turns hooks off; ask your administrator"},
		{files: files{managed: `{"allowManagedHooksOnly": true, ` + hooks + "}", user: `{"disableAllHooks": true}`}, want: "claude"},
	} {
		home := t.TempDir()
		for name, text := range c.files {
			writeFile(t, filepath.Join(home, name), text)
		}
		if c.args == "" {
			c.args = "claude"
		}
		command := prepare(t, "claude", strings.Fields(c.args), "HOME="+home, c.env)
		t.Setenv("PATH", home) // an installed Claude Code must not be asked for its settings
		if err := command.installClaudeHook(t.Context(), testHook.handler(hook.Claude), filepath.Join(home, "etc"), filepath.Join(home, "project")); err != nil {
			if strings.HasPrefix(c.want, "claude") || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: got the error %q", c, err)
			}
			continue
		}
		if i := slices.Index(command.Args, "--settings"); i >= 0 {
			for _, want := range []string{
				`"disableAllHooks":false`, `"CLAUDE_CODE_SIMPLE":"0"`, `"PostToolUseFailure"`,
				`"PreToolUse":[{"hooks":[{"type":"command","command":"'/opt/my tools/creto' hook claude --wait 2m0s || exit 2","timeout":240,"onFailure":"block"}]}]`,
			} {
				if !strings.Contains(command.Args[i+1], want) {
					t.Errorf("got the settings %s, want %s in them", command.Args[i+1], want)
				}
			}
			if command.Args[i+2] != noUserMods {
				t.Errorf("got the arguments %q, want %s after the settings", command.Args, noUserMods)
			}
			command.Args = slices.Replace(command.Args, i+1, i+3, "S")
		}
		if got := strings.Join(command.Args, " "); got != c.want {
			t.Errorf("%+v: got the arguments %q", c, got)
		}
	}
}

func TestClaudeSettingsAreMerged(t *testing.T) {
	const (
		ours = `{"hooks":[{"type":"command","command":"'/opt/my tools/creto' hook claude --wait 2m0s || exit 2","timeout":240,"onFailure":"block"}]}`
		user = `{"cleanupPeriodDays":9007199254740993,"env":{"SECRET":"s3cret"},"hooks":{"PreToolUse":[{"matcher":"Bash"}]},
			"permissions":{"deny":["Read(/keys/**)","Read(//etc/**)","Bash(/bin/rm *)"]},"sandbox":{"filesystem":{"denyRead":["./keys","~/.ssh"]}}}`
		success = `{"type":"system"} {"type":"control_response","response":{"subtype":"success","response":`
		loaded  = success + `{"effective":{"hooks":{"PreToolUse":[` + ours + `]}}}}}`
	)
	dir := t.TempDir()
	claude, file := filepath.Join(dir, "claude"), filepath.Join(dir, "mine.json")
	writeFile(t, claude, `printf %s "$RESPONSE"`)
	writeFile(t, file, user)
	install := func(settings, response string) (*Command, error) {
		c := &Command{
			Args: []string{"/bin/sh", claude, "--settings=ignored.json", "-p", "--settings", settings, "--", "--settings"},
			Env:  map[string]string{"HOME": dir, "RESPONSE": response},
		}
		t.Cleanup(c.removeTempFile)
		return c, c.installClaudeHook(t.Context(), testHook.handler(hook.Claude), dir, dir)
	}
	for settings, paths := range map[string][2]string{user: {"/keys", "./keys"}, file: {"/" + dir + "/keys", dir + "/keys"}} {
		c, err := install(settings, loaded)
		if err != nil {
			t.Fatal(err)
		}
		got := c.Args[4]
		if diff := cmp.Diff([]string{"/bin/sh", claude, "-p", "--settings", got, noUserMods, "--", "--settings"}, c.Args); diff != "" {
			t.Fatalf("arguments (-want +got):\n%s", diff)
		}
		if settings == file { // its secret must stay out of the arguments
			data, err := os.ReadFile(got)
			if err != nil {
				t.Fatal(err)
			}
			got = string(data)
		}
		start, _ := json.Marshal(startHandler)
		want := `{"cleanupPeriodDays":9007199254740993,"disableAllHooks":false,` +
			`"env":{"CLAUDE_CODE_SAFE_MODE":"0","CLAUDE_CODE_SIMPLE":"0","SECRET":"s3cret"},` +
			`"hooks":{"PermissionDenied":[` + ours + `],"PostToolUse":[` + ours + `],"PostToolUseFailure":[` + ours + `],"PreSkillShellCommand":[` + ours + `],"PreToolUse":[{"matcher":"Bash"},` + ours + `],"SessionStart":[{"hooks":[` + string(start) + `]}]},` +
			`"permissions":{"deny":["Read(` + paths[0] + `/**)","Read(//etc/**)","Bash(/bin/rm *)"]},"sandbox":{"filesystem":{"denyRead":["` + paths[1] + `","~/.ssh"]}}}`
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("settings (-want +got):\n%s", diff)
		}
	}
	for response, want := range map[string]string{
		"": "did not report its settings",
		`{"type":"control_response","response":{"subtype":"error"}}`:                           "did not report its settings",
		success + `{"effective":{}}}}`:                                                         "does not load the hook",
		success + `{"effective":{},"errors":[{"path":"model","message":"Expected string"}]}}}`: "rejects model in " + file + ": Expected string",
	} {
		if _, err := install(file, response); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", response, err, want)
		}
	}
}

func TestManagedSettingsInForce(t *testing.T) {
	const (
		handlers = `[{"hooks": [{"command": "/usr/bin/creto hook claude"}]}]`
		released = `{"hooks": {"PreToolUse": ` + handlers + `}}`
		current  = `{"hooks": {"PreToolUse": ` + handlers + `, "PreSkillShellCommand": ` + handlers + `}}`
	)
	for name, c := range map[string]struct {
		file, profile, loaded string
		added                 bool
		want                  string // in the warnings or the error
	}{
		"file":                {file: current, loaded: current},
		"file without skills": {file: released, loaded: released, want: "commands in skills run unchecked"},
		"no answer":           {file: current, want: "cannot confirm"},
		"replaced":            {file: current, loaded: `{"model": "m"}`, added: true, want: "replaces the managed file"},
		"profile":             {profile: "x", loaded: current},
		"strict profile":      {profile: "x", loaded: `{"allowManagedHooksOnly": true}`, want: "allows only managed hooks"},
		"none":                {added: true},
	} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "managed-settings.json"), c.file)
		writeFile(t, filepath.Join(dir, "claude"), `printf '{"type":"control_response","response":{"subtype":"success","response":{"effective":%s}}}' "$LOADED"`)
		profiles := deviceProfiles
		if deviceProfiles = nil; c.profile != "" {
			deviceProfiles = []string{dir}
		}
		command := &Command{Args: []string{"/bin/sh", filepath.Join(dir, "claude")}, Env: map[string]string{"HOME": dir, "LOADED": c.loaded}}
		if err := command.installClaudeHook(t.Context(), testHook.handler(hook.Claude), dir, dir); err != nil {
			command.Warnings = []string{err.Error()}
		}
		deviceProfiles = profiles
		got := strings.Join(command.Warnings, "; ")
		if slices.Contains(command.Args, settingsFlag) != c.added || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got the arguments %q and %q, want an added hook %t and %q", name, command.Args, got, c.added, c.want)
		}
	}
}

func FuzzConfirmClaudeHook(f *testing.F) {
	f.Add(`1 {"type":"control_response","response":{"subtype":"success","response":{"effective":{"hooks":{"PreToolUse":[{"hooks":[{"command":"c"}]}]}}}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		loaded, err := readLoadedSettings(json.NewDecoder(strings.NewReader(text)))
		if err == nil && loaded.confirmHook(handler{Command: "c"}, "f") == nil && !strings.ContainsAny(text, `c\`) {
			t.Error("got a confirmation without the hook's command")
		}
	})
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestCodexHook(t *testing.T) {
	const command = `'/opt/my tools/creto' hook codex --wait 25s || exit 2`
	ours := func(trust string) string {
		entry := `{"key":"KEY","command":"` + command + `","enabled":true,"currentHash":"sha256:1","trustStatus":"` + trust + `"}`
		return strings.Replace(entry, "KEY", "pre", 1) + "," + strings.Replace(entry, "KEY", "post", 1)
	}
	const other = `{"eventName":"preToolUse","command":"creto hook codex","enabled":true,"sourcePath":"hooks.json",`
	handler := `=[{hooks=[{type="command",command="` + command + `",timeout=145,onFailure="block"}]}]`
	installed := []string{
		"-c", startHandler.toml(startEvent),
		"-c", "hooks.PreToolUse" + handler, "-c", "hooks.PostToolUse" + handler, "-c", "features.hooks=true",
		"-c", `hooks.state={"pre"={enabled=true,trusted_hash="sha256:1"},"post"={enabled=true,trusted_hash="sha256:1"}}`,
	}
	for _, c := range []struct {
		args, before, after string // the hooks that Codex lists before and after it is given the hashes
		added               []string
		err                 string
	}{
		{before: ours("untrusted"), after: ours("trusted"), added: installed},
		{before: other + `"isManaged":true}`},
		{before: ours("untrusted"), after: ours("modified"), err: "does not trust the hook"},
		{before: ours("untrusted") + "," + other + `"trustStatus":"trusted"}`, err: "hooks.json already runs"},
		{err: "does not load the hook"},
		{before: "}", err: "did not list its hooks"},
		{args: "--disable=hooks", err: "turns hooks off"},
		{args: "-chooks.state={}", err: "conflicts"},
		{args: "--remote unix://", err: "another process"},
	} {
		codex := filepath.Join(t.TempDir(), "codex")
		writeFile(t, codex, `case $* in *trusted_hash*) hooks=$AFTER ;; *) hooks=$BEFORE ;; esac
echo '{"id":1,"result":{}} {"method":"configWarning"} {"id":2,"result":{"data":[{"hooks":['"$hooks"']}]}}'`)
		args := append([]string{"/bin/sh", codex, "exec"}, strings.Fields(c.args)...)
		got := &Command{Args: append(slices.Clone(args), "--", "task"), Env: map[string]string{"BEFORE": c.before, "AFTER": c.after}}
		if err := got.InstallHook(t.Context(), "codex", testHook); (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("got the error %v, want %q", err, c.err)
		}
		if diff := cmp.Diff(slices.Concat(args, c.added, []string{"--", "task"}), got.Args); diff != "" {
			t.Errorf("arguments (-want +got):\n%s", diff)
		}
	}
}

func FuzzReadCodexHooks(f *testing.F) {
	f.Add(`{"id":1,"result":{}}{"id":2,"result":{"data":[{"hooks":[{"key":"k"}],"errors":[]}]}}`)
	f.Add(`{"id":2,"error":{"message":"unknown method"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if hooks, err := readCodexHooks(strings.NewReader(text)); err != nil && hooks != nil {
			t.Errorf("got the hooks %v with the error %v", hooks, err)
		}
	})
}
