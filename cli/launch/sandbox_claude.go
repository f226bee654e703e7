package launch

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Claude Code's files, below the sandbox's home directory.
const (
	guestSettings = "/.claude/creto.json"
	guestState    = "/.claude.json"
	guestRules    = "/.claude/rules/creto.md"
)

const runRules = `You are in a sandbox that is deleted when you exit. Git needs no credentials from you.
To deliver commits, push a new branch whose name starts with agent/. Other pushes can need a
person's approval. If git says that a push waits or is denied, report its message and link.
`

// nodeHook is the hook that the sandbox node serves.
var nodeHook = handler{
	Type: "http", URL: "http://" + runspec.HookHost + "/claude",
	Timeout: int64((hook.Claude.DefaultWait() + hook.Overhead).Seconds()), OnFailure: "block",
}

func (p *Sandboxed) configureClaude() error {
	p.HookClient = string(hook.Claude)
	c := &p.command
	if err := c.refuseHooklessClaude(); err != nil {
		return err
	}
	user, err := p.takeUserSettings()
	if err != nil {
		return err
	}
	if err := c.skipPermissionPrompts(user); err != nil {
		return err
	}
	// Claude Code asks the user to confirm a key from the environment, but not one from a helper. The
	// node puts the same placeholder in both variables.
	user.document["apiKeyHelper"] = `echo "$OPENAI_API_KEY"`
	c.Env["ANTHROPIC_API_KEY"] = ""
	c.Env["CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC"] = "1"
	user.document["skipWebFetchPreflight"] = true // it would ask api.anthropic.com; egress policy decides instead

	// These lists are merged, so a repository's list cannot exclude the hook.
	urls, _ := user.document["allowedHttpHookUrls"].([]any)
	user.document["allowedHttpHookUrls"] = append(urls, nodeHook.URL)
	settings, err := user.merge(p.pinnedSettings())
	if err != nil {
		return err
	}
	state, err := json.Marshal(map[string]any{
		"hasCompletedOnboarding": true,
		"projects":               map[string]any{p.guest.Dir: map[string]bool{"hasTrustDialogAccepted": true}},
	})
	if err != nil {
		return err
	}
	// The user's settings can contain secrets, and the node records arguments.
	p.files = map[string]string{guestSettings: string(settings), guestState: string(state), guestRules: runRules}
	c.addClaudeSettings(p.guest.Home + guestSettings)
	return nil
}

// pinnedSettings returns the hook, and the variables with which a repository's settings could
// otherwise send hook events or model calls elsewhere.
func (p *Sandboxed) pinnedSettings() claudeSettings {
	s := claudeHookSettings(nodeHook)
	s.Env["ANTHROPIC_BASE_URL"] = "http://" + p.guest.InferenceHost
	s.Env["NO_PROXY"], s.Env["no_proxy"] = "*", "*"
	for _, name := range append([]string{"ANTHROPIC_API_KEY", "ANTHROPIC_AUTH_TOKEN"}, claudeRoutes...) {
		s.Env[name] = ""
	}
	return s
}

// takeUserSettings returns the user's --settings, or empty ones. A file is read on this machine. Its
// rules apply as if the current directory were the sandbox's working directory.
func (p *Sandboxed) takeUserSettings() (*flagSettings, error) {
	user, err := p.command.takeFlagSettings()
	if err != nil {
		return nil, err
	}
	if user == nil {
		return &flagSettings{document: map[string]any{}}, nil
	}
	if !filepath.IsLocal(user.file) {
		user.file = "settings.json"
	}
	p.userSettings, user.file = user.path, path.Join(p.guest.Dir, filepath.ToSlash(user.file))
	return user, checkClaudeSettings(nil, []claudeSettings{user.claudeSettings})
}

// permissionFlags show that the user relies on Claude Code's own permission checks.
var permissionFlags = []string{"--permission-mode", "--permission-prompt-tool", "--allowedTools", "--allowed-tools"}

// skipPermissionPrompts leaves decisions to the hook, unless the user has chosen otherwise.
func (c *Command) skipPermissionPrompts(s *flagSettings) error {
	permissions, err := s.object("permissions")
	if err != nil {
		return err
	}
	start, end := c.options("claude")
	chosen := slices.ContainsFunc(permissionFlags, func(flag string) bool {
		return len(flagValues(c.Args[start:end], flag, "")) > 0
	})
	if !chosen && permissions["defaultMode"] == nil {
		permissions["defaultMode"] = "bypassPermissions"
	}
	s.document["skipDangerousModePermissionPrompt"] = true
	return nil
}

// confirmClaudeHook asks the sandbox's Claude Code, which ignores a settings file with an invalid part.
func (p *Sandboxed) confirmClaudeHook(ctx context.Context, s *creto.Sandbox) error {
	result, err := s.Run(ctx, creto.Command{
		Args: p.command.settingsQuery(bareFlag, settingsFlag, p.guest.Home+guestSettings), Env: p.command.Env,
		Stdin: strings.NewReader(settingsRequest), Timeout: queryTimeout,
	})
	if err != nil {
		return err
	}
	loaded, err := readLoadedSettings(json.NewDecoder(bytes.NewReader(result.Stdout)))
	if err != nil {
		return fmt.Errorf("%w: %.500q", err, result.Stderr)
	}
	return loaded.confirmHook(nodeHook, p.userSettings)
}
