package githook

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/oversight/toolinput"
)

const (
	maxScript = 256 << 10
	// maxScripts limits the scripts that are read for one command.
	maxScripts = 16
)

var (
	shells      = strings.Fields("sh bash dash zsh ksh . source")
	switchUsers = strings.Fields("sudo doas su runuser")
	// prefixes run the command in their later words.
	prefixes = slices.Concat(switchUsers, strings.Fields("env exec command nohup nice time timeout xargs"))
)

// HidesPush reports whether a shell command, or a shell script that it runs, has a "git push" without the
// session's variables, as under "env -i" or sudo. Such a push can leave no trace at all. A script's path is
// tried relative to each of dirs.
func HidesPush(command string, dirs ...string) bool {
	s := &scriptSearch{dirs: dirs}
	return s.script(command, false)
}

// clearsVariables is HidesPush, except that "env -i" or "unset" counts before any program, because that
// program can push.
func clearsVariables(command string, dirs []string) bool {
	s := &scriptSearch{dirs: dirs}
	return s.script(command, false) || s.cleared
}

type scriptSearch struct {
	dirs    []string
	scripts int
	cleared bool // a script has removed the variables without changing the user
}

// script searches a script's text. hidden is true if it already runs without the variables.
func (s *scriptSearch) script(text string, hidden bool) (found bool) {
	if s.scripts++; s.scripts > maxScripts {
		return false
	}
	file, err := toolinput.ParseScript(text)
	if err != nil {
		return false
	}
	dropsVariables := func(assign *syntax.Assign) bool { return assign.Name != nil && isSessionVariable(assign.Name.Value) }
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.DeclClause:
			drops := slices.ContainsFunc(n.Args, dropsVariables)
			hidden, s.cleared = hidden || drops, s.cleared || drops
		case *syntax.CallExpr:
			words, _ := callWords(n)
			drops := slices.ContainsFunc(n.Assigns, dropsVariables)
			unsets := len(words) > 0 && words[0] == "unset" && slices.ContainsFunc(words, isSessionVariable)
			hidden, s.cleared = hidden || len(words) == 0 && drops || unsets, s.cleared || drops || unsets
			found = found || s.call(words, hidden || drops)
		}
		return !found
	})
	return found
}

func isSessionVariable(word string) bool {
	name, _, _ := strings.Cut(word, "=")
	return name == traceVariable || name == ParametersVariable
}

// call searches a simple command. After a prefix such as sudo, any word can be the program.
func (s *scriptSearch) call(words []string, hidden bool) bool {
	var afterPrefix, afterEnv, afterShell bool
	for i, word := range words {
		switch program := path.Base(word); {
		case program == "git":
			return hidden && slices.Contains(words[i:], "push") && !slices.Contains(words[i:], "stash")
		case slices.Contains(prefixes, program):
			afterPrefix, afterEnv, hidden = true, program == "env", hidden || slices.Contains(switchUsers, program)
			afterShell = program == "su" || program == "runuser"
		case slices.Contains(shells, program):
			afterPrefix, afterEnv, afterShell = true, false, true
		case afterEnv && (word == "-" || word == "--ignore-environment" || strings.HasPrefix(word, "-i") || isSessionVariable(word)):
			hidden, s.cleared = true, true
		case !afterPrefix:
			return strings.Contains(word, "/") && s.file(word, false, hidden)
		case afterShell && strings.HasPrefix(words[i-1], "-") && strings.HasSuffix(words[i-1], "c"):
			return s.script(word, hidden)
		case (afterShell || strings.Contains(word, "/")) && s.file(word, afterShell, hidden):
			return true
		}
	}
	return false
}

// file searches a file if a shell reads it, or if its first line names a shell.
func (s *scriptSearch) file(name string, isScript, hidden bool) bool {
	for _, dir := range s.dirs {
		file := name
		if !filepath.IsAbs(name) {
			file = filepath.Join(dir, name)
		}
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || info.Size() > maxScript {
			continue
		}
		text, _ := boundedfile.Read(file, maxScript) // the shell cannot read it either
		first, _, _ := bytes.Cut(text, []byte("\n"))
		return (isScript || bytes.HasPrefix(first, []byte("#!")) && bytes.Contains(first, []byte("sh"))) && s.script(string(text), hidden)
	}
	return false
}
