package launch

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/oversight/gap"
)

// noUserMods is a flag that keeps the user's mods from loading. A mod is a plugin with code. On a machine
// without managed settings, it can approve a call that a hook blocked.
const noUserMods = `--managed-settings={"pluginConfigs":{"cc-plugin-sec-default@builtin":{"options":{"allowManagedModsOnly":true}}}}`

// deviceProfiles matches the macOS profiles of the machine and of its users.
var deviceProfiles = []string{
	"/Library/Managed Preferences/com.anthropic.claudecode.plist", "/Library/Managed Preferences/*/com.anthropic.claudecode.plist",
}

const managedPolicy = "Claude Code's managed policy (from its admin console or this machine)"

// managedClaudeSettings returns the managed settings in force. Another source, such as a device profile
// or the admin console of a subscription, silently replaces the files in dir. So Claude Code is asked if
// there can be such a source, or if the hook depends on those files.
func (c *Command) managedClaudeSettings(ctx context.Context, dir string) ([]claudeSettings, error) {
	files, err := readManagedFiles(dir)
	hasProfile := slices.ContainsFunc(deviceProfiles, func(pattern string) bool { return len(glob(pattern)) > 0 })
	filesRunHook := slices.ContainsFunc(files, claudeSettings.runsHook)
	if err != nil || !c.ownLogin && !hasProfile && !filesRunHook {
		return files, err
	}
	effective, err := c.loadManagedSettings(ctx)
	if err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("cannot confirm that Claude Code will run the hook, which its admin console or a device profile can prevent: %v", err))
		return files, ctx.Err()
	}
	if filesRunHook && !effective.runsHook() {
		c.Warnings = append(c.Warnings, "Claude Code's admin console or a device profile replaces the managed file that has the hook, "+
			"so sessions that start without `creto run` are not supervised; tell your administrator")
		c.Gaps = append(c.Gaps, gap.SettingsReplaced)
	}
	return []claudeSettings{effective}, nil
}

func (c *Command) loadManagedSettings(ctx context.Context) (claudeSettings, error) {
	var flags []string
	if !c.ownLogin { // on the gateway, Claude Code loads nothing from its admin console
		flags = append(flags, bareFlag)
	}
	loaded, err := c.loadClaudeSettings(ctx, flags...)
	if err != nil {
		return claudeSettings{}, err
	}
	loaded.Effective.path = managedPolicy
	return loaded.Effective, nil
}

// recheckClaudeSettings has the session end if a change of the managed settings removes its hook. added
// says whether the hook is in the session's arguments.
func (c *Command) recheckClaudeSettings(dir string, added bool) {
	c.settingsFiles = func() []string {
		return append(claudeManagedFiles(dir), filepath.Join(c.claudeHome(), "remote-settings.json"))
	}
	c.recheck = func(ctx context.Context) error {
		effective, err := c.loadManagedSettings(ctx)
		if err != nil {
			return fmt.Errorf("its managed settings changed, and the hook cannot be confirmed: %w", err)
		}
		needed, err := needsClaudeHook([]claudeSettings{effective})
		if needed && !added {
			return fmt.Errorf("%s no longer installs the hook; start again, and `creto run` adds it", managedPolicy)
		}
		return err
	}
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
