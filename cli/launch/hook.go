package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/hook"
)

// ShortLived lets the command hook end before its first garbage collection, without idle threads.
const ShortLived = "/usr/bin/env GOGC=400 GOMAXPROCS=1 "

// Hook says how a client runs `creto hook`, which takes its other settings from the environment.
type Hook struct {
	Program string         // the shell words that start creto
	Wait    *time.Duration // nil means the client's default
	// Served, if set, handles events in this process where that is as safe as the command.
	Served *hook.Hook
	// InstallGit, if set, is called once the client is known to take the hook. It returns the session of git's hook.
	InstallGit func() githook.Session
}

// handler is a command hook in the format of both clients, or an HTTP hook of Claude Code.
type handler struct {
	Type      string `json:"type"`
	Command   string `json:"command,omitempty"`
	URL       string `json:"url,omitempty"`
	Timeout   int64  `json:"timeout"` // seconds
	OnFailure string `json:"onFailure"`

	Headers   map[string]string `json:"headers,omitempty"`
	Variables []string          `json:"allowedEnvVars,omitempty"`
}

func (h handler) target() string { return cmp.Or(h.Command, h.URL) }

func (h Hook) handler(client hook.Client) handler {
	wait := client.DefaultWait()
	if h.Wait != nil {
		wait = *h.Wait
	}
	// "exit 2" blocks the call after a crash, also in a client that is too old for onFailure.
	return handler{
		Type: "command", Command: fmt.Sprintf("%s hook %s --wait %s || exit 2", h.Program, client, wait),
		Timeout: int64((wait + hook.Overhead).Seconds()), OnFailure: "block",
	}
}

// isCretoHook reports whether a shell command runs `creto hook`.
var isCretoHook = regexp.MustCompile(`creto[^\s/]*\s(.*\s)?hook\s+(claude|codex|copilot)\b`).MatchString

// InstallHook makes the client check every tool call with the hook, unless its managed settings do
// that already. It returns an error if the client would skip the hook. client is as in [Prepare].
// [Command.Supervise] then ends a session that turns out to lack the hook.
func (c *Command) InstallHook(ctx context.Context, client string, h Hook) error {
	client, d, err := describe(client, c.Args[0])
	switch {
	case err != nil:
		return err
	case d.noHook != "":
		return errors.New(d.noHook)
	case d.installHook == nil:
		return fmt.Errorf("only Claude Code, Codex and Copilot CLI can run Creto's hook; if %s starts one of them, pass --client claude, codex or copilot", c.Args[0])
	case runtime.GOOS == "windows":
		return errors.New("the hook cannot be installed on Windows; use WSL")
	}
	c.servedHook = h.Served
	if err := d.installHook(ctx, c, h.handler(hook.Client(client))); err != nil {
		c.removeTempFile()
		return err
	}
	if h.InstallGit != nil {
		if session := h.InstallGit(); h.Served != nil {
			h.Served.GitSession = session
		}
	}
	c.watchHook(client, d.transcripts)
	return nil
}

// refuseFlags returns an error if the client's options have one of the flags, which map to the reason.
func (c *Command) refuseFlags(client string, flags map[string]string) error {
	start, end := c.options(client)
	for _, arg := range c.Args[start:end] {
		if name, _, _ := strings.Cut(arg, "="); flags[name] != "" {
			return fmt.Errorf("%s %s", name, flags[name])
		}
	}
	return nil
}

// flagValues returns the values of a flag with a long and an optional short name.
func flagValues(args []string, long, short string) (values []string) {
	for i, arg := range args {
		switch {
		case slices.Contains([]string{long, cmp.Or(short, long)}, arg):
			if i+1 < len(args) {
				values = append(values, args[i+1])
			}
		case strings.HasPrefix(arg, long+"="):
			values = append(values, arg[len(long)+1:])
		case short != "" && strings.HasPrefix(arg, short):
			values = append(values, strings.TrimPrefix(arg[len(short):], "="))
		}
	}
	return values
}

// Reasons for refusing a flag or a setting.
const (
	turnsHooksOff = "turns hooks off; remove it"
	runsElsewhere = "runs the session in another process, which would not have the hook; remove it"
	checksTwice   = "already runs `creto hook`, so each call would be checked twice; remove that hook"
)
