package launch

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// noUserMods is a flag that keeps the user's mods from loading. A mod is a plugin with code. On a machine
// without managed settings, it can approve a call that a hook blocked.
const noUserMods = `--managed-settings={"pluginConfigs":{"cc-plugin-sec-default@builtin":{"options":{"allowManagedModsOnly":true}}}}`

// deviceProfiles matches the macOS profiles of the machine and of its users.
var deviceProfiles = []string{
	"/Library/Managed Preferences/com.anthropic.claudecode.plist", "/Library/Managed Preferences/*/com.anthropic.claudecode.plist",
}

// managedClaudeSettings returns the managed settings in force. Another source, such as a device profile,
// silently replaces the files in dir. So Claude Code is asked if there is a profile, or if the hook
// depends on those files.
func (c *Command) managedClaudeSettings(ctx context.Context, dir string) ([]claudeSettings, error) {
	files, err := readManagedFiles(dir)
	hasProfile := slices.ContainsFunc(deviceProfiles, func(pattern string) bool { return len(glob(pattern)) > 0 })
	if err != nil || !hasProfile && !slices.ContainsFunc(files, claudeSettings.runsHook) {
		return files, err
	}
	loaded, err := c.loadClaudeSettings(ctx)
	if err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("cannot confirm that Claude Code will run the hook, which a device profile can prevent: %v", err))
		return files, ctx.Err()
	}
	loaded.Effective.path = "Claude Code's managed policy"
	return []claudeSettings{loaded.Effective}, nil
}

func readManagedFiles(dir string) ([]claudeSettings, error) {
	return readClaudeSettings(claudeManagedFiles(dir)...)
}

func claudeManagedFiles(dir string) []string {
	return append([]string{filepath.Join(dir, "managed-settings.json")}, glob(filepath.Join(dir, "managed-settings.d", "*.json"))...)
}

// checksSkills reports whether the settings keep the shell commands in skills from running unchecked.
func (s claudeSettings) checksSkills() bool {
	return s.DisableSkillShellExecution || s.runsForAllTools("PreSkillShellCommand", isCretoHook)
}

const skillsUnchecked = "the shell commands in skills run unchecked; " +
	"ask your administrator to add `creto hook claude` for PreSkillShellCommand to Claude Code's managed settings"

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // the patterns are valid
	return paths
}
