package launch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
)

const (
	settingsFlag = "--settings"
	bareFlag     = "--bare"
)

// flagSettings is the user's own --settings. Claude Code uses only the last such flag, so the hook
// must be merged into it.
type flagSettings struct {
	claudeSettings
	document map[string]any
	file     string // empty for inline JSON
}

// takeFlagSettings removes every --settings from the arguments. It returns the last one, or nil.
func (c *Command) takeFlagSettings() (*flagSettings, error) {
	var values []string
	for i, end := c.options("claude"); i < end; {
		n := 0
		if value, ok := strings.CutPrefix(c.Args[i], settingsFlag+"="); ok {
			values, n = append(values, value), 1
		} else if c.Args[i] != settingsFlag {
			i++
		} else if i+1 < end {
			values, n = append(values, c.Args[i+1]), 2
		} else {
			return nil, errors.New("--settings needs a file or a JSON object")
		}
		c.Args, end = slices.Delete(c.Args, i, i+n), end-n
	}
	if len(values) == 0 {
		return nil, nil
	}
	value := values[len(values)-1]
	s, data, name := new(flagSettings), []byte(strings.TrimSpace(value)), settingsFlag
	var err error
	if !bytes.HasPrefix(data, []byte("{")) {
		s.file, name = value, value
		if data, err = textfile.Read(value, maxClaudeSettings); err != nil {
			return nil, fmt.Errorf("read --settings: %w", err)
		}
		if len(bytes.TrimSpace(data)) == 0 {
			return nil, nil
		}
	}
	if s.claudeSettings, err = parseClaudeSettings(name, data); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&s.document) != nil || s.document == nil {
		return nil, fmt.Errorf("%s must contain a JSON object", name)
	}
	return s, nil
}

// merge returns the user's settings with the hook's added. The user's own hooks are kept.
func (s *flagSettings) merge(added claudeSettings) ([]byte, error) {
	env, err := s.object("env")
	if err != nil {
		return nil, err
	}
	hooks, err := s.object("hooks")
	if err != nil {
		return nil, err
	}
	s.document["disableAllHooks"] = added.DisableAllHooks
	maps.Copy(env, added.Env)
	if added.Sandbox != nil { // see claudeHookSettings
		child(child(s.document, "sandbox"), "network")["httpProxyPort"] = 0
	}
	for event, groups := range added.Hooks {
		list, ok := hooks[event].([]any)
		if !ok && hooks[event] != nil {
			return nil, fmt.Errorf("hooks.%s in %s must be a list", event, s.path)
		}
		for _, group := range groups {
			list = append(list, group)
		}
		hooks[event] = list
	}
	if err := s.anchorPaths(); err != nil {
		return nil, err
	}
	return json.Marshal(s.document)
}

// object returns a member of the document, and adds it if it is missing.
func (s *flagSettings) object(name string) (map[string]any, error) {
	if s.document[name] == nil {
		s.document[name] = map[string]any{}
	}
	object, ok := s.document[name].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("%s in %s must be an object", name, s.path)
	}
	return object, nil
}

// fileRelativeRule matches a permission rule with a path such as /src. An absolute path starts with //.
var fileRelativeRule = regexp.MustCompile(`^((?:Read|Edit|Write|MultiEdit|NotebookEdit|Glob|Grep|Cd)\()(/(?:[^/].*)?\))$`)

// anchorPaths makes absolute the paths that Claude Code resolves against a settings file's
// directory. Otherwise a deny rule would not match in the merged copy, which is in another directory.
func (s *flagSettings) anchorPaths() error {
	if s.file == "" {
		return nil
	}
	dir, err := filepath.Abs(filepath.Dir(s.file))
	if err != nil {
		return err
	}
	dir = strings.TrimSuffix(dir, "/")
	changed := replaceInLists(s.document["permissions"], func(rule string) string {
		if m := fileRelativeRule.FindStringSubmatch(rule); m != nil {
			return m[1] + "/" + dir + m[2]
		}
		return rule
	})
	sandbox, _ := s.document["sandbox"].(map[string]any)
	changed += replaceInLists(sandbox["filesystem"], func(path string) string {
		if filepath.IsAbs(path) || strings.HasPrefix(path, "~") {
			return path
		}
		return filepath.Join(dir+"/", path)
	})
	if changed > 0 && strings.ContainsAny(dir, `*?[]()\`) {
		return fmt.Errorf("%s has relative paths, and its directory's name is not a literal pattern; move the file", s.path)
	}
	return nil
}

// replaceInLists replaces the strings in those members of an object that are lists, and returns how
// many changed.
func replaceInLists(object any, replace func(string) string) (changed int) {
	members, _ := object.(map[string]any)
	for _, member := range members {
		list, _ := member.([]any)
		for i, element := range list {
			if text, ok := element.(string); ok {
				if list[i] = replace(text); list[i] != text {
					changed++
				}
			}
		}
	}
	return changed
}

// mergedSettingsArg returns the value of --settings that has both the user's settings and the hook.
// Claude Code ignores all of the value if one part is invalid, so it must confirm that it loads the hook.
func (c *Command) mergedSettingsArg(ctx context.Context, user *flagSettings, h handler) (string, error) {
	data, err := user.merge(localHookSettings(h))
	if err != nil {
		return "", err
	}
	arg := string(data)
	if user.file != "" { // a file can contain secrets, and other users can read arguments
		f, err := os.CreateTemp("", "creto-claude-settings-*.json")
		if err != nil {
			return "", err
		}
		c.tempFile = f.Name()
		_, err = f.Write(data)
		if err := errors.Join(err, f.Close()); err != nil {
			return "", err
		}
		arg = f.Name()
	}
	loaded, err := c.loadClaudeSettings(ctx, bareFlag, settingsFlag, arg)
	if err == nil {
		err = loaded.confirmHook(h, user.path)
	}
	if err != nil {
		return "", fmt.Errorf("cannot confirm that Claude Code will run the hook together with --settings: %w", err)
	}
	return arg, nil
}
