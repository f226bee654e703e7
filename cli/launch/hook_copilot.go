package launch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/oversight/hook"
)

const (
	copilotManagedDir = "/etc/github-copilot"
	servesSessions    = "serves the sessions of other programs, which may not load the hook; remove it"
)

var copilotRefusedFlags = map[string]string{
	"--cloud": runsElsewhere, "--connect": runsElsewhere,
	"--acp": servesSessions, "--server": servesSessions, "--headless": servesSessions, "--ahp-host": servesSessions,
	"--environment-host": servesSessions, "--embedded-host": servesSessions, "--managed-server": servesSessions,
}

// Copilot CLI's settings can have comments, so they are searched instead of parsed.
var (
	copilotComment  = regexp.MustCompile(`(?m)^\s*//.*`)
	copilotHooksOff = regexp.MustCompile(`"(disableAllHooks|allowManagedHooksOnly)"\s*:\s*true`)
)

// copilotHooks is the hook file of a plugin or of the machine's policy.
type copilotHooks struct {
	Version int                         `json:"version"`
	Hooks   map[string][]copilotHandler `json:"hooks"`
}

type copilotHandler struct {
	Type    string `json:"type"`
	Bash    string `json:"bash"` // a policy file does not accept "command"
	Timeout int64  `json:"timeoutSec"`
}

func (h handler) copilotFile() string {
	file := copilotHooks{Version: 1, Hooks: map[string][]copilotHandler{}}
	for _, event := range hook.Copilot.Events() {
		file.Hooks[event] = []copilotHandler{{h.Type, h.Command, h.Timeout}}
	}
	file.Hooks[startEvent] = []copilotHandler{{startHandler.Type, startHandler.Command, startHandler.Timeout}}
	text, _ := indentJSON(file) // cannot fail for these types
	return text
}

// installCopilotHook adds the hook as a plugin for this run.
func (c *Command) installCopilotHook(ctx context.Context, h handler, managedDir string) (err error) {
	if err := c.refuseFlags("copilot", copilotRefusedFlags); err != nil {
		return err
	}
	start, end := c.options("copilot")
	switch {
	case c.Env["COPILOT_AHP_URL"] != "":
		return errors.New("the variable COPILOT_AHP_URL " + runsElsewhere)
	case start < end && c.Args[start] == "app":
		return errors.New("the subcommand app " + runsElsewhere)
	}
	for _, path := range glob(filepath.Join(managedDir, "policy.d", "*.json")) {
		if file, ok := readCopilotPolicy(path); ok {
			c.sendsStart = slices.ContainsFunc(file.Hooks[startEvent], func(h copilotHandler) bool { return isStartHook(h.Bash) })
			return nil
		}
	}
	if err := c.checkCopilotSettings(ctx, managedDir); err != nil {
		return err
	}
	// Package toolinput protects directories with this name.
	if c.hookDir, err = os.MkdirTemp("", "creto-copilot-"); err != nil {
		return err
	}
	for name, text := range map[string]string{"plugin.json": `{"name": "creto-run"}`, "hooks.json": h.copilotFile()} {
		if err := os.WriteFile(filepath.Join(c.hookDir, name), []byte(text), 0o400); err != nil {
			c.removeTempFile()
			return err
		}
	}
	c.sendsStart = true
	if !c.isWrapped("copilot") {
		end = start // before a subcommand
	}
	dir, err := filepath.Abs(c.hookDir)
	c.Args = slices.Insert(c.Args, end, "--plugin-dir="+dir)
	return err
}

// readCopilotPolicy reports whether a policy file certainly runs the hook for all tools. Copilot CLI
// silently skips a file that has an unknown key, or that anybody but root can write.
func readCopilotPolicy(path string) (file copilotHooks, runsHook bool) {
	data, err := textfile.Read(path, maxClaudeSettings)
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err != nil || decoder.Decode(&file) != nil || file.Version != 1 || !onlyRootWrites(path) {
		return file, false
	}
	return file, slices.ContainsFunc(file.Hooks["PreToolUse"], func(h copilotHandler) bool {
		return isCretoHook(h.Bash) && h.Timeout >= int64(hook.Overhead.Seconds())
	})
}

func (c *Command) copilotHome() string {
	return cmp.Or(c.copilotFlag("--config-dir", ""), c.Env["COPILOT_HOME"], filepath.Join(c.Env["HOME"], ".copilot"))
}

// checkCopilotSettings returns an error if a file turns a plugin's hooks off, or has Creto's hook too.
func (c *Command) checkCopilotSettings(ctx context.Context, managedDir string) error {
	home := c.copilotHome()
	settings := []string{managedDir + "/managed-settings.json", home + "/settings.json", home + "/config.json"}
	hooks, policies := glob(home+"/hooks/*.json"), glob(managedDir+"/policy.d/*.json")
	dir := cmp.Or(c.copilotFlag("-C", "-C"), ".")
	for _, root := range []string{dir, cmp.Or(output(ctx, nil, "git", "-C", dir, "rev-parse", "--show-toplevel"), dir)} {
		for _, name := range []string{"settings.json", "settings.local.json"} {
			settings = append(settings, root+"/.github/copilot/"+name, root+"/.claude/"+name)
		}
		hooks = append(hooks, glob(root+"/.github/hooks/*.json")...)
	}
	for _, path := range slices.Concat(policies, settings, hooks) {
		data, err := textfile.Read(path, maxClaudeSettings)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read Copilot CLI's settings: %w", err)
		}
		text := copilotComment.ReplaceAllString(string(data), "")
		switch off := copilotHooksOff.FindStringSubmatch(text); {
		case off != nil && slices.Contains(settings, path):
			return fmt.Errorf("%s in %s %s, or ask your administrator to install `creto hook settings copilot`", off[1], path, turnsHooksOff)
		case isCretoHook(text) && slices.Contains(policies, path):
			return fmt.Errorf("the hook in %s may be skipped; ask your administrator to install `creto hook settings copilot` there, writable only by root", path)
		case isCretoHook(text):
			return fmt.Errorf("%s %s", path, checksTwice)
		}
	}
	return nil
}
