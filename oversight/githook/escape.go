package githook

import (
	"slices"
	"strings"
)

// A remoteSetting makes a plain push to a remote force or delete.
type remoteSetting struct {
	key, remote string
	argument    string // of "git push", with the same effect
}

// addSetting keeps a setting of git if it is a remoteSetting.
func (t *Trace) addSetting(key, value string) {
	s, name := remoteSetting{key: key}, strings.TrimPrefix(key, "remote.")
	if remote, ok := strings.CutSuffix(name, ".mirror"); ok && value != "false" {
		s.remote, s.argument = remote, "--mirror"
	} else if remote, ok := strings.CutSuffix(name, ".push"); ok && isDestructiveRefspec(value) {
		s.remote, s.argument = remote, value
	}
	if s.argument != "" && !slices.Contains(t.forcingSettings, s) {
		t.forcingSettings = append(t.forcingSettings, s)
	}
}

// EscapeCommand returns the command that an escape shows, and from which the ledger derives its effects.
// A shell comment names its source if it is not the command that ran, and has the optional note.
func (t *Trace) EscapeCommand(note string) string {
	command, source := t.equivalentCommand()
	comments := slices.DeleteFunc([]string{source, note}, func(text string) bool { return text == "" })
	if len(comments) == 0 {
		return command
	}
	return command + " # " + strings.ReplaceAll(strings.Join(comments, "; "), "\n", " ")
}

func (t *Trace) equivalentCommand() (command, source string) {
	if t.isLogged() {
		return t.Command(), "derived from the reflog, which shows a push from this repository during the agent's call; the command cleared its environment, or git did not have the owner's identity"
	}
	a := t.arguments()
	var commands, keys []string
	for _, s := range t.forcingSettings {
		if a.remote == "" || a.remote == s.remote {
			commands = append(commands, joinWords([]string{"git", "push", withoutCredentials(s.remote), s.argument}))
			keys = append(keys, withoutCredentials(s.key))
		}
	}
	if len(commands) == 0 || a.force || a.deletes || slices.ContainsFunc(a.refspecs, isDestructiveRefspec) {
		return t.Command(), ""
	}
	return strings.Join(commands, "; "), "derived from " + strings.Join(slices.Compact(keys), ", ") + ", which may have applied to: " + t.Command()
}
