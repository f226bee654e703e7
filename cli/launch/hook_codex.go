package launch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/hook"
)

var codexRefusedFlags = map[string]string{"--remote": runsElsewhere, "--cloud": runsElsewhere}

// codexHook is an entry in the result of Codex's hooks/list method.
type codexHook struct {
	Key, EventName, Command, Matcher     string
	SourcePath, CurrentHash, TrustStatus string
	Enabled, IsManaged, Async            bool
}

func (h codexHook) runs() bool { return h.Enabled && (h.IsManaged || h.TrustStatus == "trusted") }

func (h codexHook) startsSession() bool { return h.runs() && isStartHook(h.Command) }

// installCodexHook adds the hook as overrides. Codex silently skips a hook whose hash the user has not
// trusted, and its flag that bypasses trust would also run every repository's hooks. So this asks Codex
// for the hashes, trusts exactly those for this run, and has Codex confirm that the hooks will run.
func (c *Command) installCodexHook(ctx context.Context, h handler) error {
	if err := c.checkCodexOptions(); err != nil {
		return err
	}
	overrides := []string{"-c", startHandler.toml(startEvent)}
	for _, event := range hook.Codex.Events() {
		overrides = append(overrides, "-c", h.toml(event))
	}
	hooks, err := c.listCodexHooks(ctx, overrides)
	if err != nil {
		return err
	}
	var states []string
	for _, listed := range hooks {
		switch {
		case (listed.Command == h.Command || listed.Command == startHandler.Command) && !listed.IsManaged:
			states = append(states, fmt.Sprintf("%s={enabled=true,trusted_hash=%s}", tomlString(listed.Key), tomlString(listed.CurrentHash)))
		case listed.EventName != "preToolUse" || !isCretoHook(listed.Command) || !listed.runs() || listed.Async || !matchesAllTools(listed.Matcher):
		case listed.IsManaged:
			c.sendsStart = slices.ContainsFunc(hooks, func(other codexHook) bool { return other.IsManaged && other.startsSession() })
			return nil
		default:
			return fmt.Errorf("%s %s", listed.SourcePath, checksTwice)
		}
	}
	if len(states) == 0 {
		return errors.New("this installation of Codex does not load the hook; remove features.hooks = false from its configuration, " +
			"or ask your administrator to add `creto hook codex` to requirements.toml if that allows only managed hooks")
	}
	// The feature is on, and this keeps a profile from turning it off.
	overrides = append(overrides, "-c", "features.hooks=true", "-c", "hooks.state={"+strings.Join(states, ",")+"}")
	if hooks, err = c.listCodexHooks(ctx, overrides); err != nil {
		return err
	}
	c.sendsStart = slices.ContainsFunc(hooks, codexHook.startsSession)
	hooks = slices.DeleteFunc(hooks, func(listed codexHook) bool { return listed.Command != h.Command || !listed.runs() })
	if len(hooks) < len(hook.Codex.Events()) {
		return errors.New("this version of Codex does not trust the hook and would skip it; update Codex")
	}
	_, end := c.options("codex")
	c.Args = slices.Insert(c.Args, end, overrides...)
	return nil
}

func (c *Command) checkCodexOptions() error {
	start, end := c.options("codex")
	options := c.Args[start:end]
	for _, feature := range flagValues(options, "--disable", "") {
		if feature == "hooks" || feature == "codex_hooks" {
			return fmt.Errorf("--disable %s %s", feature, turnsHooksOff)
		}
	}
	for _, override := range flagValues(options, "--config", "-c") {
		key, _, _ := strings.Cut(override, "=")
		if table, _, _ := strings.Cut(strings.TrimSpace(key), "."); table == "hooks" {
			return fmt.Errorf("-c %s conflicts with the overrides that install the hook; move it to config.toml", key)
		}
	}
	return c.refuseFlags("codex", codexRefusedFlags)
}

// toml returns the setting that makes Codex run h for an event.
func (h handler) toml(event string) string {
	return fmt.Sprintf("hooks.%s=[{hooks=[{type=%s,command=%s,timeout=%d,onFailure=%s}]}]",
		event, tomlString(h.Type), tomlString(h.Command), h.Timeout, tomlString(h.OnFailure))
}

// tomlString quotes a string. JSON's escapes are also TOML's.
func tomlString(s string) string {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // cannot fail for a string
	return strings.TrimSpace(b.String())
}

// listCodexHooks starts Codex's app server with the command's overrides and more, and returns its hooks.
func (c *Command) listCodexHooks(ctx context.Context, overrides []string) ([]codexHook, error) {
	start, end := c.options("codex")
	args := append(slices.Clone(c.Args[:start]), "app-server")
	for _, override := range flagValues(c.Args[start:end], "--config", "-c") {
		args = append(args, "-c", override)
	}
	dir, err := filepath.Abs(cmp.Or(flagValues(c.Args[start:end], "--cd", "-C")...))
	if err != nil {
		return nil, err
	}
	request := fmt.Sprintf(`{"id":1,"method":"initialize","params":{"clientInfo":{"name":"creto","version":"1"}}}
{"method":"initialized"}
{"id":2,"method":"hooks/list","params":{"cwds":[%s]}}
`, tomlString(dir))
	var hooks []codexHook
	err = c.query(ctx, append(args, overrides...), request, func(r io.Reader, _ io.Writer) (err error) {
		hooks, err = readCodexHooks(r)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot confirm that Codex will run the hook: %w", err)
	}
	return hooks, nil
}

const errNoHookList = noResponse("`codex app-server` did not list its hooks")

// readCodexHooks reads JSON-RPC messages up to the response with ID 2.
func readCodexHooks(r io.Reader) ([]codexHook, error) {
	for decoder := json.NewDecoder(r); ; {
		var message struct {
			ID     json.RawMessage
			Error  *struct{ Message string }
			Result struct {
				Data []struct {
					Hooks  []codexHook
					Errors []struct{ Message string }
				}
			}
		}
		switch err := decoder.Decode(&message); {
		case err != nil:
			return nil, errNoHookList
		case message.Error != nil:
			return nil, fmt.Errorf("%.500s; update Codex", message.Error.Message)
		case string(message.ID) != "2":
		case len(message.Result.Data) != 1:
			return nil, errNoHookList
		case len(message.Result.Data[0].Errors) > 0:
			return nil, fmt.Errorf("%.500s", message.Result.Data[0].Errors[0].Message)
		default:
			return message.Result.Data[0].Hooks, nil
		}
	}
}
