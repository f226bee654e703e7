package launch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/oversight/hook"
)

const maxClaudeSettings = 16 << 20

var claudeRefusedFlags = map[string]string{
	bareFlag: turnsHooksOff, "--safe-mode": turnsHooksOff,
	"--managed-settings": "can turn hooks off; remove it",
	"--cloud":            runsElsewhere, "--remote": runsElsewhere, "--environment": runsElsewhere, "--desktop": runsElsewhere,
	"--bg": runsElsewhere, "--background": runsElsewhere,
}

// claudeHooklessModes are the variables that make Claude Code skip hooks.
var claudeHooklessModes = []string{"CLAUDE_CODE_SAFE_MODE", "CLAUDE_CODE_SIMPLE"}

// claudeSettings is the part of a settings file that affects hooks and MCP servers.
type claudeSettings struct {
	DisableAllHooks       *bool                  `json:"disableAllHooks,omitempty"`
	AllowManagedHooksOnly *bool                  `json:"allowManagedHooksOnly,omitempty"`
	DisableSideloadFlags  *bool                  `json:"disableSideloadFlags,omitempty"`
	Env                   map[string]any         `json:"env,omitempty"`
	Hooks                 map[string][]hookGroup `json:"hooks,omitempty"`

	DisableSkillShellExecution bool `json:"disableSkillShellExecution,omitempty"`

	HookURLs      any            `json:"allowedHttpHookUrls,omitempty"`
	HookVariables any            `json:"httpHookAllowedEnvVars,omitempty"`
	Sandbox       map[string]any `json:"sandbox,omitempty"`

	path string
}

type hookGroup struct {
	Matcher string    `json:"matcher,omitempty"`
	Hooks   []handler `json:"hooks"`
}

func claudeManagedDir() string {
	if runtime.GOOS == "darwin" {
		return "/Library/Application Support/ClaudeCode"
	}
	return "/etc/claude-code"
}

func (c *Command) installClaudeHook(ctx context.Context, h handler, managedDir, projectDir string) error {
	if err := c.refuseHooklessClaude(); err != nil {
		return err
	}
	managed, err := c.managedClaudeSettings(ctx, managedDir)
	if err != nil {
		return err
	}
	needed, err := needsClaudeHook(managed)
	if c.ownLogin { // only then does Claude Code load settings from its admin console, also while it runs
		c.recheckClaudeSettings(managedDir, needed)
	}
	if !needed {
		c.sendsStart = slices.ContainsFunc(managed, func(s claudeSettings) bool { return s.runsForAllTools(startEvent, isStartHook) })
		if !slices.ContainsFunc(managed, claudeSettings.checksSkills) {
			c.Warnings = append(c.Warnings, skillsUnchecked)
		}
		return err
	}
	own, err := readClaudeSettings(
		filepath.Join(c.claudeHome(), "settings.json"),
		filepath.Join(projectDir, ".claude", "settings.json"), filepath.Join(projectDir, ".claude", "settings.local.json"))
	if err != nil {
		return err
	}
	user, err := c.takeFlagSettings()
	if err != nil {
		return err
	}
	if user != nil {
		own = append(own, user.claudeSettings)
	}
	if err := checkClaudeSettings(managed, own); err != nil {
		return err
	}
	if c.servedHook != nil && c.canServeHook(ctx, slices.Concat(managed, own)) {
		if err := c.serveHook(ctx, &h); err != nil {
			c.Warnings = append(c.Warnings, fmt.Sprintf("using the slower command hook: %v", err))
		}
	}
	text, err := json.Marshal(localHookSettings(h))
	arg := string(text)
	if user != nil {
		arg, err = c.mergedSettingsArg(ctx, user, h)
	}
	if err != nil {
		return err
	}
	c.addClaudeSettings(arg)
	c.sendsStart = true
	return nil
}

func (c *Command) claudeHome() string {
	return cmp.Or(c.Env["CLAUDE_CONFIG_DIR"], filepath.Join(c.Env["HOME"], ".claude"))
}

// refuseHooklessClaude returns an error if a flag or a variable makes Claude Code skip hooks.
func (c *Command) refuseHooklessClaude() error {
	for _, name := range claudeHooklessModes {
		if isOn(c.Env[name]) {
			return fmt.Errorf("the variable %s %s", name, turnsHooksOff)
		}
	}
	return c.refuseFlags("claude", claudeRefusedFlags)
}

func (c *Command) addClaudeSettings(arg string) {
	at := 1 // before a subcommand
	if c.isWrapped("claude") {
		_, at = c.options("claude")
	}
	c.Args = slices.Insert(c.Args, at, settingsFlag, arg, noUserMods)
}

// claudeHookSettings returns the settings that install the hook. As --settings they outrank the
// user's and the project's files, so an edit of those during the session has no effect.
func claudeHookSettings(h handler) claudeSettings {
	settings := claudeSettings{DisableAllHooks: new(bool), Env: map[string]any{}, Hooks: map[string][]hookGroup{}}
	for _, name := range claudeHooklessModes {
		settings.Env[name] = "0"
	}
	for _, event := range hook.Claude.Events() {
		settings.Hooks[event] = []hookGroup{{Hooks: []handler{h}}}
	}
	if h.Headers[hook.KeyHeader] != "" {
		settings.Hooks["UserPromptSubmit"] = []hookGroup{{Hooks: []handler{recordAttended}}}
	}
	if h.Type == "http" {
		// Claude Code's own sandbox would send events to this proxy without TLS. 0 means none.
		settings.Sandbox = map[string]any{"network": map[string]int{"httpProxyPort": 0}}
	}
	return settings
}

// localHookSettings is claudeHookSettings with the start event, for a client on its user's machine.
func localHookSettings(h handler) claudeSettings {
	settings := claudeHookSettings(h)
	settings.Hooks[startEvent] = []hookGroup{{Hooks: []handler{startHandler}}}
	return settings
}

func disablesHooks(s claudeSettings) *bool { return s.DisableAllHooks }

// needsClaudeHook returns false if managed settings install the hook, and an error if they forbid it.
func needsClaudeHook(managed []claudeSettings) (bool, error) {
	if path := setBy(managed, disablesHooks); path != "" {
		return false, fmt.Errorf("disableAllHooks in %s turns hooks off; ask your administrator", path)
	}
	if slices.ContainsFunc(managed, claudeSettings.runsHook) {
		return false, nil
	}
	if path := setBy(managed, func(s claudeSettings) *bool { return s.AllowManagedHooksOnly }); path != "" {
		return false, fmt.Errorf("%s allows only managed hooks; ask your administrator to add `creto hook claude` there for all tools", path)
	}
	return true, nil
}

// checkClaudeSettings returns an error if settings conflict with the hook. Each list is in ascending
// order of precedence.
func checkClaudeSettings(managed, own []claudeSettings) error {
	// Overriding these would also turn on hooks that the user does not want.
	if path := setBy(own, disablesHooks); path != "" {
		return fmt.Errorf("disableAllHooks in %s %s", path, turnsHooksOff)
	}
	for _, s := range slices.Concat(managed, own) {
		for _, name := range claudeHooklessModes {
			if value, ok := s.Env[name]; ok && isOn(fmt.Sprint(value)) {
				return fmt.Errorf("%s in %s %s", name, s.path, turnsHooksOff)
			}
		}
		if s.runsHook() {
			return fmt.Errorf("%s %s", s.path, checksTwice)
		}
	}
	return nil
}

// setBy returns the file that makes a setting true, or "" if the setting is not true.
func setBy(files []claudeSettings, setting func(claudeSettings) *bool) string {
	for _, s := range slices.Backward(files) {
		if value := setting(s); value != nil && *value {
			return s.path
		} else if value != nil {
			break
		}
	}
	return ""
}

// runsHook reports whether the settings run `creto hook` before every tool.
func (s claudeSettings) runsHook() bool { return s.runsForAllTools("PreToolUse", isCretoHook) }

func (s claudeSettings) runsForAllTools(event string, matches func(command string) bool) bool {
	return slices.ContainsFunc(s.Hooks[event], func(g hookGroup) bool {
		return matchesAllTools(g.Matcher) && slices.ContainsFunc(g.Hooks, func(h handler) bool { return matches(h.target()) })
	})
}

func matchesAllTools(matcher string) bool { return matcher == "" || matcher == "*" || matcher == ".*" }

func isOn(value string) bool {
	return !slices.Contains([]string{"", "0", "false", "no", "off"}, strings.ToLower(strings.TrimSpace(value)))
}

// readClaudeSettings reads those of the files that exist.
func readClaudeSettings(paths ...string) (files []claudeSettings, _ error) {
	for _, path := range paths {
		data, err := textfile.Read(path, maxClaudeSettings)
		if errors.Is(err, fs.ErrNotExist) || err == nil && strings.TrimSpace(string(data)) == "" {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read Claude Code's settings: %w", err)
		}
		s, err := parseClaudeSettings(path, data)
		if err != nil {
			return nil, err
		}
		files = append(files, s)
	}
	return files, nil
}

func parseClaudeSettings(path string, data []byte) (claudeSettings, error) {
	s := claudeSettings{path: path}
	// A value of another type is left out. Claude Code accepts more than this struct does.
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, &s)); ok {
		return s, fmt.Errorf("%s is not valid JSON (%w), so its effect on hooks is unknown; fix it", path, syntax)
	}
	return s, nil
}
