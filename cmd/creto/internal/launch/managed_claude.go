package launch

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// A mod is a plugin with code, which can approve a call that a hook blocked unless that hook is managed.
// The flag noUserMods keeps the user's mods from loading. Only managed settings can have this option.
const (
	modGuard   = "cc-plugin-sec-default@builtin"
	noUserMods = `--managed-settings={"pluginConfigs":{"` + modGuard + `":{"options":{"allowManagedModsOnly":true}}}}`
)

type pluginConfig struct {
	Options struct{ AllowManagedModsOnly bool }
}

// deviceProfiles matches the macOS profiles of the machine and of its users.
var deviceProfiles = []string{
	"/Library/Managed Preferences/com.anthropic.claudecode.plist", "/Library/Managed Preferences/*/com.anthropic.claudecode.plist",
}

// managedClaudeSettings returns the managed settings in force. Another source, such as a device profile,
// silently replaces the files in dir. So Claude Code is asked if there is a profile, or if the hook
// depends on those files.
func (c *Command) managedClaudeSettings(ctx context.Context, dir string) ([]claudeSettings, error) {
	files, err := readClaudeSettings(append([]string{filepath.Join(dir, "managed-settings.json")}, glob(filepath.Join(dir, "managed-settings.d", "*.json"))...)...)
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

// managedGaps returns a warning for each way around the hook that only an administrator can close.
func managedGaps(managed []claudeSettings) []string {
	has := func(f func(claudeSettings) bool) bool { return slices.ContainsFunc(managed, f) }
	checksSkills := func(s claudeSettings) bool {
		return s.DisableSkillShellExecution || s.runsForAllTools("PreSkillShellCommand", isCretoHook)
	}
	stopsMods := func(s claudeSettings) bool { return s.PluginConfigs[modGuard].Options.AllowManagedModsOnly }
	switch hooked := has(claudeSettings.runsHook); {
	case hooked && !has(checksSkills):
		return []string{"the shell commands in skills run unchecked; ask your administrator to add `creto hook claude` for PreSkillShellCommand to Claude Code's managed settings"}
	case !hooked && len(managed) > 0 && !has(stopsMods): // they take the place of noUserMods
		return []string{"a plugin's mod can run a call that Creto blocks; ask your administrator to add `creto hook claude` or allowManagedModsOnly to Claude Code's managed settings"}
	}
	return nil
}

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // the patterns are valid
	return paths
}
