package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// How often, and for how long, Claude Code is asked while it fetches the settings of its admin console.
const (
	servedSettingsPoll = 50 * time.Millisecond
	servedSettingsWait = 10 * time.Second
)

// loadedSettings is Claude Code's response to get_settings.
type loadedSettings struct {
	Effective claudeSettings
	Errors    []struct{ Path, Message string }
	// ServedState is "pending" while Effective has only a stored copy of the admin console's settings.
	ServedState string `json:"served_settings_state"`
}

// loadClaudeSettings asks Claude Code for its managed settings, merged with those of the flags. With
// bareFlag, it leaves out those of its admin console.
func (c *Command) loadClaudeSettings(ctx context.Context, flags ...string) (loaded *loadedSettings, err error) {
	err = c.query(ctx, c.settingsQuery(flags...), settingsRequest, func(r io.Reader, w io.Writer) (err error) {
		decoder, deadline := json.NewDecoder(r), time.Now().Add(servedSettingsWait)
		for {
			loaded, err = readLoadedSettings(decoder)
			if err != nil || loaded.ServedState != "pending" || slices.Contains(flags, bareFlag) || time.Now().After(deadline) {
				return err
			}
			if err := ctxtime.Sleep(ctx, servedSettingsPoll); err != nil {
				return err
			}
			_, _ = io.WriteString(w, settingsRequest) // if this fails, the next read does
		}
	})
	return loaded, err
}

const settingsRequest = `{"type":"control_request","request_id":"1","request":{"subtype":"get_settings"}}` + "\n"

// settingsQuery returns the command line that answers settingsRequest.
func (c *Command) settingsQuery(flags ...string) []string {
	// With these flags, Claude Code runs no MCP server or hook of the user, calls no model and saves no session.
	start, _ := c.options("claude")
	args := append(slices.Clone(c.Args[:start]), "--print", "--verbose", "--input-format", "stream-json",
		"--output-format", "stream-json", "--no-session-persistence", "--strict-mcp-config", "--setting-sources", "")
	return append(args, flags...)
}

const errNoSettings = noResponse("it did not report its settings; update it")

func readLoadedSettings(decoder *json.Decoder) (*loadedSettings, error) {
	for {
		var message struct {
			Type     string
			Response struct {
				Subtype  string
				Response loadedSettings
			}
		}
		err := decoder.Decode(&message)
		switch _, otherType := errors.AsType[*json.UnmarshalTypeError](err); {
		case err != nil && !otherType:
			return nil, errNoSettings
		case message.Type != "control_response":
		case message.Response.Subtype != "success":
			return nil, errNoSettings
		default:
			return &message.Response.Response, nil
		}
	}
}

// confirmHook returns an error unless the settings run the hook. source names the user's settings.
func (s *loadedSettings) confirmHook(h handler, source string) error {
	switch {
	case s.Effective.runsForAllTools("PreToolUse", func(command string) bool { return command == h.target() }):
		return nil
	case len(s.Errors) > 0:
		return fmt.Errorf("it rejects %.200s in %s: %.500s", s.Errors[0].Path, source, s.Errors[0].Message)
	}
	return fmt.Errorf("it does not load the hook together with %s; move those settings to .claude/settings.local.json", source)
}
